import { afterEach, describe, expect, test } from 'vitest';
import type { Chains } from '../../../../src/core/restate/values.ts';
import { raceSeals } from '../../../support/restate/racedSeal.ts';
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
 * Creates several segments with payments, an empty segment, and a segment whose log-servers hold records beyond
 * its end. Returns the chains.
 */
async function fill(cluster: RestateSandbox): Promise<Chains> {
  await cluster.settled();
  await cluster.until(cluster.startLoad(), 30);
  await cluster.applied();
  await cluster.reconfigureAll();
  await cluster.until(cluster.startLoad(), 30);
  await cluster.applied();
  // Nothing is written between these two reconfigurations, so the empty segment has the same base as its
  // successor.
  for (const logId of [0, 0]) await cluster.reconfigure(logId);
  await cluster.reconfigure(1);
  const [, second] = (await cluster.chains()).logs.get(1) ?? [];
  await raceSeals(cluster);
  await cluster.restart();
  // Trim the first segment of log 1, and part of the second.
  await cluster.trim(1, (second?.base ?? 1n) + 10n);
  return await cluster.chains();
}

const REBUILD = ['rebuild-metastore', '--from-loglets', '--apply', '--yes'] as const;
// Restarted log-servers know of no final tail for the sealed loglets that they hold. The ends are therefore
// unproven.
const ACCEPT = ['0', '1', '2', 'cluster'].flatMap((what) => ['--accept-unproven', what]);

describe('when the metadata is lost, all nodes have restarted, and there is no cache or backup', () => {
  test('the chains are rebuilt from the log-servers alone, and the bank passes its check', async () => {
    sandbox = await RestateSandbox.up('builtin');
    const truth = await fill(sandbox);
    await sandbox.cli.must(0, 'sandbox', 'lose-metastore');
    // No consent can replace `--replication`, so the plan asks for none and suggests no command that would be
    // refused.
    const unsure = await sandbox.cli.run(['rebuild-metastore', '--from-loglets']);
    expect(unsure.stdout).toContain('Give `--replication`');
    expect(unsure.stdout).not.toContain('Next:');
    const plan = await sandbox.cli.json<Plan>(3, ...REBUILD, ...ACCEPT, '--replication', '{node: 2}');
    expect(plan.applied).toBe(true);
    expectContinued(await sandbox.chains(), truth);
    // The jobs that wait on the first deployment continue, because the deployments keep their ids.
    expect(plan).toMatchObject({ services: [{ outcome: 'recovered' }, {}], stuckInvocations: [] });
    await sandbox.check();
    expect(await sandbox.panics()).toEqual([]);
  });
});
