import { rm } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { makeLogletId } from '../../../../src/core/restate/logs/loglets.ts';
import type { Chains, Segment } from '../../../../src/core/restate/values.ts';
import { shareSandbox } from '../../../support/restate/sharedSandbox.ts';
import { expectContinued, type RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox;
shareSandbox(['builtin'], (begun) => {
  sandbox = begun;
});

interface Plan {
  readonly verdict: string;
  readonly logs: readonly {
    readonly logId: string;
    readonly verdict: string;
    readonly dropped: readonly { readonly because: string }[];
  }[];
}

/**
 * Adds payments and waits until none is in flight. If the test and Restate sealed at the same time, the loser
 * would complete the records in flight.
 */
async function add(more: number): Promise<void> {
  await sandbox.until(sandbox.startLoad(), more);
  await sandbox.applied();
}

/**
 * Creates chains with an empty segment, and with a loglet whose end the node `down` has never learned. That
 * node stays down, because it would learn the end if it restarted.
 */
async function fill(down: string): Promise<{ truth: Chains; leftOpen: Segment | undefined }> {
  await add(30);
  const leftOpen = (await sandbox.chains()).logs.get(0)?.at(-1);
  await sandbox.cli.must(0, 'sandbox', 'kill', down);
  await add(20);
  await sandbox.reconfigureAll();
  await add(20);
  for (const logId of [0, ...sandbox.logIds]) await sandbox.reconfigure(logId);
  await add(20);
  return { truth: await sandbox.chains(), leftOpen };
}

test('the chains are rebuilt despite a lost log-server, an empty segment and a loglet left open on a survivor', async () => {
  const ids = await sandbox.idsByName();
  await sandbox.settled();
  // This node leads no partition, so no leader moves when it goes down.
  const down = await sandbox.followerOnly();
  const [kept = '', lost = ''] = [...ids.keys()].filter((name) => name !== down);
  const { truth, leftOpen } = await fill(down);
  await sandbox.cli.must(0, 'sandbox', 'kill', kept, lost);
  await sandbox.deleteMetadata(kept, down);
  await rm(sandbox.cli.file('data', lost), { recursive: true });
  await sandbox.cli.must(0, 'sandbox', 'start', kept, down);
  await sandbox.answers(2);
  // Records that were acknowledged after that node went down now exist on only one of the survivors.
  const [left] = await sandbox.cluster.copies(sandbox.address(down), [makeLogletId(0, leftOpen?.index ?? 0)]);
  expect(left?.sealed).toBe(false);

  const rebuild = ['rebuild-metastore', '--from-loglets', '--replication', '{node: 2}', '--apply', '--yes'];
  const unknown = await sandbox.cli.run(rebuild);
  expect(unknown.code).toBe(4);
  expect(unknown.stderr).toContain(`The node id of ${lost}`);

  const accepted = [...sandbox.state.logs, lost, 'cluster'].flatMap((what) => ['--accept-unproven', what]);
  const known = [...rebuild, '--node', `${lost}=${ids.get(lost)}`, ...accepted];
  const plan = await sandbox.cli.json<Plan>(3, ...known);
  // A log-server persists the last reported tail only every ten seconds, so timing decides whether the ends
  // can be proven.
  expect(plan.verdict).not.toBe('contradiction');
  expect(plan.logs.flatMap(({ dropped }) => dropped.map(({ because }) => because))).toContain('empty');
  expectContinued(await sandbox.chains(), truth);
  await sandbox.check();
  expect(await sandbox.panics()).toEqual([]);
});
