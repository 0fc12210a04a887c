import { afterEach, describe, expect, test } from 'vitest';
import { largest } from '../../../../src/core/compare.ts';
import { makeLogletId } from '../../../../src/core/restate/logs/loglets.ts';
import type { Chains, Segment } from '../../../../src/core/restate/values.ts';
import { expectContinued, RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox | undefined;
afterEach(async () => {
  await sandbox?.down();
  sandbox = undefined;
});

interface Plan {
  readonly applied: boolean;
  readonly verdict: string;
  readonly logs: readonly { readonly logId: string; readonly verdict: string }[];
  readonly unknown?: readonly { readonly what: string }[];
}

/**
 * Counts the records that the log-servers hold beyond the ends of a log's segments. A seal that loses the race
 * for the chain leaves such records, and only the chain shows that they are not part of the log.
 */
async function countStrays(
  cluster: RestateSandbox,
  logId: number,
  chain: readonly Segment[],
): Promise<bigint> {
  const { index: last, base } = chain.at(-1) as Segment;
  let held = 0n;
  for (let index = 0; index < last; index += 1) {
    const ids = [makeLogletId(logId, index)];
    const copies = await Promise.all(
      cluster.names.map((name) => cluster.cluster.copies(cluster.address(name), ids)),
    );
    held +=
      copies
        .flat()
        .map(({ localTail }) => localTail)
        .reduce(largest, 1n) - 1n;
  }
  return held - (base - 1n);
}

/**
 * Creates several segments with payments, and one empty segment. Returns the chains, and the number of stray
 * records of each log.
 *
 * The test seals only while no payment is in flight, and moves the sequencers before Restate would do so under
 * load. There are therefore no stray records, unless a partition changes its leader.
 */
async function fill(cluster: RestateSandbox): Promise<{ truth: Chains; strays: Map<number, bigint> }> {
  await cluster.settled();
  for (let turn = 0; turn < 3; turn += 1) {
    await cluster.until(cluster.startLoad(), 30);
    await cluster.applied();
    await cluster.reconfigureAll();
  }
  await cluster.until(cluster.startLoad(), 30);
  await cluster.applied();
  // Nothing is written between these two reconfigurations, so the empty segment has the same base as its
  // successor.
  for (const logId of [0, 0]) await cluster.reconfigure(logId);
  await cluster.restart();
  const { logs } = await cluster.chains();
  const strays = new Map<number, bigint>();
  for (const [logId, chain] of logs) strays.set(logId, await countStrays(cluster, logId, chain));
  // Trim the first segment of log 1, and part of the second.
  const [, second] = logs.get(1) ?? [];
  await cluster.trim(1, (second?.base ?? 1n) + 10n);
  return { truth: await cluster.chains(), strays };
}

/**
 * A log without stray records must be rebuilt exactly. In any other log, the plan must call the ends unproven,
 * and the segments may start later by at most the number of those records.
 */
function expectRebuilt(
  plan: Plan,
  rebuilt: Chains,
  truth: Chains,
  strays: ReadonlyMap<number, bigint>,
): void {
  const exact = [...truth.logs].filter(([logId]) => strays.get(logId) === 0n);
  expectContinued(rebuilt, { ...truth, logs: new Map(exact) });
  for (const [logId, count] of [...strays].filter(([, count]) => count !== 0n)) {
    expect(plan.logs.find((log) => log.logId === `${logId}`)?.verdict).toBe('unproven');
    for (const { index, base } of truth.logs.get(logId) ?? []) {
      const found = rebuilt.logs.get(logId)?.find((segment) => segment.index >= index);
      expect(found?.base, `segment ${index} of log ${logId}`).toBeGreaterThanOrEqual(base);
      expect(found?.base, `segment ${index} of log ${logId}`).toBeLessThanOrEqual(base + count);
    }
  }
}

const REBUILD = ['rebuild-metastore', '--from-loglets', '--apply', '--yes'] as const;
// Restarted log-servers know of no final tail for the sealed loglets that they hold. The ends are therefore
// unproven, and include every record that may have been acknowledged.
const ACCEPT = ['0', '1', '2', 'cluster'].flatMap((what) => ['--accept-unproven', what]);

describe('when the metadata is lost, all nodes have restarted, and there is no cache or backup', () => {
  test('the chains are rebuilt from the log-servers alone, and the bank passes its check', async () => {
    sandbox = await RestateSandbox.up('builtin');
    const { truth, strays } = await fill(sandbox);
    await sandbox.cli.must(0, 'sandbox', 'lose-metastore');
    // No consent can replace `--replication`, so the plan asks for none and suggests no command that would be
    // refused.
    const unsure = await sandbox.cli.run(['rebuild-metastore', '--from-loglets']);
    expect(unsure.stdout).toContain('Give `--replication`');
    expect(unsure.stdout).not.toContain('Next:');
    const plan = await sandbox.cli.json<Plan>(3, ...REBUILD, ...ACCEPT, '--replication', '{node: 2}');
    expect(plan.applied).toBe(true);
    expectRebuilt(plan, await sandbox.chains(), truth, strays);
    // The jobs that wait on the first deployment continue, because the deployments keep their ids.
    expect(plan).toMatchObject({ services: [{ outcome: 'recovered' }, {}], stuckInvocations: [] });
    await sandbox.check();
    expect(await sandbox.panics()).toEqual([]);
  });
});
