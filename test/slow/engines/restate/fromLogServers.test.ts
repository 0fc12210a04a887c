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
  readonly needs: readonly string[];
  readonly problems: readonly string[];
  readonly guessedFeatures?: readonly string[];
  readonly verdict: string;
  readonly logs: readonly { readonly logId: string; readonly verdict: string }[];
}

/**
 * Creates several segments with payments, an empty segment, and a segment whose log-servers hold records beyond
 * its end. The nodes then restart, and take no further call. Returns the chains.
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

const REBUILD = ['rebuild-metastore', '--from-loglets'] as const;
const APPLY = ['--apply', '--yes'] as const;
const NO_BACKUP = ['--replication', '{node: 2}', '--accept-unproven', 'cluster'] as const;

describe('when the metadata is lost, all nodes have restarted, and there is no cache or backup', () => {
  test('the records of a busy cluster prove its chains', async () => {
    sandbox = await RestateSandbox.up('builtin');
    await sandbox.settled();
    await raceSeals(sandbox);
    const truth = await sandbox.chains();
    await sandbox.cli.must(0, 'sandbox', 'lose-metastore');
    const plan = await sandbox.cli.run([...REBUILD, ...NO_BACKUP]);
    expect(plan.stdout).toContain('UNPROVEN SO FAR');
    expect(plan.stdout).not.toContain('Requires:');
    const result = await sandbox.cli.json<Plan>(3, ...REBUILD, ...NO_BACKUP, ...APPLY);
    expect([result.verdict, ...result.logs.map(({ verdict }) => verdict)]).toEqual(Array(4).fill('proven'));
    expectContinued(await sandbox.chains(), truth);
    await sandbox.check();
    expect(await sandbox.panics()).toEqual([]);
  });

  test('an end that no call follows stops the rebuild, and a consent continues it', async () => {
    sandbox = await RestateSandbox.up('builtin');
    const truth = await fill(sandbox);
    await sandbox.cli.must(0, 'sandbox', 'lose-metastore');
    // No consent can replace `--replication`, so the plan asks for none and suggests no command that would be
    // refused.
    const unsure = await sandbox.cli.run(REBUILD);
    expect(unsure.stdout).toContain('Give `--replication`');
    expect(unsure.stdout).not.toContain('Next:');

    const stopped = await sandbox.cli.run([...REBUILD, ...NO_BACKUP, ...APPLY]);
    expect(stopped.code, stopped.stderr).toBe(4);
    expect(stopped.stderr).toContain('stopped before any partition started');
    expect(await sandbox.cluster.replicas()).toEqual([]);

    // The new plan knows the replication and the guessed features only from the placeholders.
    const plan = await sandbox.cli.json<Plan>(3, ...REBUILD);
    expect(plan.problems.join(' ')).toContain('nodes may crash');
    expect(plan.guessedFeatures).toBeDefined();
    const consents = plan.needs.flatMap((flag) => flag.split(' '));
    const result = await sandbox.cli.json<Plan>(3, ...REBUILD, ...consents, ...APPLY);
    expectContinued(await sandbox.chains(), truth);
    // The jobs that wait on the first deployment continue, because the deployments keep their ids.
    expect(result).toMatchObject({
      verdict: 'unproven',
      services: [{ outcome: 'recovered' }, {}],
      stuckInvocations: [],
    });
    await sandbox.check();
    expect(await sandbox.panics()).toEqual([]);
  });
});
