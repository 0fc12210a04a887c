import { expect, test } from 'vitest';
import { CHAINS } from '../../../../src/core/restate/values.ts';
import { shareSandbox } from '../../../support/restate/sharedSandbox.ts';
import { expectContinued, type RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox;
shareSandbox(['etcd'], (begun) => {
  sandbox = begun;
});

interface Plan {
  readonly applied: boolean;
  readonly verdict: string;
  readonly registers: readonly { readonly key: string; readonly action: string; readonly version: number }[];
  readonly newEtcd: {
    readonly start: string;
    readonly survivors: readonly { readonly origin: string; readonly registers: Record<string, number> }[];
  };
}

/**
 * The long timeout keeps a slow node from counting as unreachable, which would make the plan need consents.
 */
const FORCE = ['force-new-cluster', '--request-timeout', '20000', '--apply', '--yes'] as const;

async function expectThreeMembers(): Promise<void> {
  const { health, members } = await sandbox.cluster.registers.health();
  expect([health, members.length]).toEqual(['ok', 3]);
}

/**
 * The surviving member is down while the chains change, so its data is older than the caches of the nodes.
 */
test('force-new-cluster rebuilds three members from a stale survivor and newer caches, and no call fails', async () => {
  const load = sandbox.startLoad();
  await sandbox.until(load, 30);
  await sandbox.cli.must(0, 'sandbox', 'kill', 'm1');
  await sandbox.reconfigure(0);
  await sandbox.settled();
  const before = await sandbox.chains();
  await sandbox.startJobs();
  await sandbox.cli.must(0, 'sandbox', 'wipe', 'm2', 'm3');

  const plan = await sandbox.cli.json<Plan>(0, ...FORCE);
  expect(plan).toMatchObject({ applied: true, verdict: 'proven', newEtcd: { start: 'survivor' } });
  const [survivor] = plan.newEtcd.survivors;
  expect(survivor?.registers[CHAINS]).toBeLessThan(before.version);
  expect(plan.registers.find(({ key }) => key === CHAINS)).toMatchObject({ action: 'write' });
  const after = await sandbox.chains();
  expect(after.version).toBeGreaterThanOrEqual(before.version);
  expectContinued(after, before);
  await expectThreeMembers();
  await sandbox.reconfigureAll();
  await sandbox.until(load, 30);
  await sandbox.stopLoad();
  expect(load.unknown, load.whyUnknown).toBe(0);
  await sandbox.check();
});
