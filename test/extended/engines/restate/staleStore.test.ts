import { expect, test } from 'vitest';
import type { RegisterSet } from '../../../../src/core/registerSet.ts';
import { CHAINS, EPOCH_PREFIX, NODES } from '../../../../src/core/restate/values.ts';
import { decodeEpoch, decodeNodes } from '../../../../src/engines/restate/format/decode.ts';
import { encodeEpoch, encodeNodes } from '../../../../src/engines/restate/format/encode.ts';
import { openFileRepository } from '../../../../src/repository/backends/file.ts';
import { SetBackups } from '../../../../src/repository/restate/registerSets.ts';
import { realClock } from '../../../support/realClock.ts';
import { shareSandbox } from '../../../support/restate/sharedSandbox.ts';
import { eventually, expectContinued, type RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox;
shareSandbox(['etcd', '--repo', 'file:///REPO'], async (begun) => {
  sandbox = begun;
  await sandbox.cli.must(0, 'backup', '--no-data');
});

interface Plan {
  readonly decision: string;
  readonly verdict: string;
  readonly registers: readonly { key: string; action: string; version: number; from: string }[];
  readonly logs: readonly { readonly completed: number }[];
}

const REBUILD = ['rebuild-metastore', '--from-loglets'] as const;

async function add(more: number): Promise<void> {
  await sandbox.until(sandbox.startLoad(), more);
  await sandbox.stopLoad();
}

async function take(key: string) {
  const value = await sandbox.cluster.registers.get(key);
  if (value === undefined) throw new Error(`no ${key}`);
  return value;
}

test('a store that was rolled back is brought up to date from the caches of the nodes', async () => {
  await add(20);
  const old = await take(CHAINS);
  await sandbox.reconfigure(0);
  const current = await take(CHAINS);
  await sandbox.cluster.registers.compareAndSet(CHAINS, current.version, old);
  const plan = await sandbox.cli.json<Plan>(0, ...REBUILD, '--apply', '--yes');
  expect(plan.verdict).toBe('proven');
  expect((await take(CHAINS)).version).toBeGreaterThanOrEqual(current.version);
  await sandbox.reconfigure(0);
  await sandbox.check();
});

test('a rebuild of a half-restored store keeps the correct registers and writes the missing ones', async () => {
  const nodes = await take(NODES);
  await sandbox.cli.must(0, 'sandbox', 'lose-metastore');
  await sandbox.cluster.registers.compareAndSet(NODES, undefined, nodes);
  const plan = await sandbox.cli.json<Plan>(0, ...REBUILD, '--apply', '--yes');
  expect(plan.registers.find(({ key }) => key === NODES)).toMatchObject({ action: 'keep' });
  expect(plan.registers.find(({ key }) => key === CHAINS)).toMatchObject({ action: 'write' });
  await sandbox.reconfigure(1);
  await sandbox.check();
});

test('a saved plan still applies after a running node has written an epoch to the emptied store', async () => {
  await sandbox.settled();
  const key = `${EPOCH_PREFIX}0`;
  const decoded = decodeEpoch(0, (await take(key)).bytes);
  if (!decoded.ok) throw new Error(decoded.problem);
  const { leader: _, ...before } = decoded.value;
  await sandbox.cli.must(0, 'sandbox', 'lose-metastore');
  const file = `${sandbox.cli.dir}/plan.json`;
  await sandbox.cli.must(0, ...REBUILD, '--plan-out', file);
  // Simulate a node that has just become the controller and finds no epoch register for a partition that it
  // knows.
  const first = { ...before, version: 1, epoch: 0n, currentVersion: 1 };
  await sandbox.cluster.registers.compareAndSet(key, undefined, {
    version: 1,
    bytes: encodeEpoch(first, BigInt(realClock.now())),
  });
  await sandbox.cli.must(0, 'apply', file, '--yes');
  expect((await take(key)).version).toBeGreaterThan(before.version);
  await sandbox.reconfigure(0);
  await sandbox.check();
});

test('a backup of another cluster is refused with an error that says so', async () => {
  const register = await take(NODES);
  const decoded = decodeNodes(register.bytes);
  if (!decoded.ok) throw new Error(decoded.problem);
  const other = { ...decoded.value, fingerprint: 4711n };
  const set: RegisterSet = new Map([
    [NODES, { version: register.version, bytes: encodeNodes(other, 1n) }],
    [CHAINS, await take(CHAINS)],
  ]);
  const repository = await openFileRepository(`file://${sandbox.cli.dir}.repo`, { create: true });
  const backups = new SetBackups({ repository, clock: realClock, writtenBy: 'a test' });
  const { ref } = await backups.write({ name: 'sandbox', fingerprint: 4711n }, set, 'store');
  const id = String(ref.takenAt);
  const refused = await sandbox.cli.run([...REBUILD, '--from-backup', id, '--apply', '--yes']);
  expect(refused.code).toBe(4);
  expect(refused.stderr).toContain('belongs to another cluster');
});

test('a rebuild uses the backup when it is newer than every cache', async () => {
  await add(20);
  await sandbox.settled();
  await sandbox.startJobs();
  const behind = await sandbox.followerOnly();
  const others = ['n1', 'n2', 'n3'].filter((name) => name !== behind);
  await sandbox.cli.must(0, 'sandbox', 'pause', behind);
  await sandbox.reconfigure(0);
  await sandbox.cli.must(0, 'backup', '--no-data');
  const truth = await sandbox.chains();
  await sandbox.cli.must(0, 'sandbox', 'kill', ...others);
  await sandbox.cli.must(0, 'sandbox', 'lose-metastore');
  await sandbox.cli.must(0, 'sandbox', 'resume', behind);
  await sandbox.cli.must(0, 'sandbox', 'start', ...others);
  await sandbox.answers(3);
  const plan = await sandbox.cli.json<Plan>(0, ...REBUILD, '--apply', '--yes');
  const chains = plan.registers.find(({ key }) => key === CHAINS);
  expect(chains?.from).toMatch(/backup/);
  expect((await sandbox.chains()).version).toBeGreaterThan(truth.version);
  expectContinued(await sandbox.chains(), truth);
  await sandbox.check();
});

test('partitions answer after a rebuild from a survivor that missed the last leader and its loglet', async () => {
  await sandbox.settled();
  const before = (await sandbox.cluster.partitions()) ?? [];
  const slept = before.find(({ leader }) => leader !== undefined)?.leader?.id;
  const [behind = ''] = [...(await sandbox.idsByName())].find(([, id]) => id === slept) ?? [];
  const others = ['n1', 'n2', 'n3'].filter((name) => name !== behind);
  await sandbox.cli.must(0, 'sandbox', 'pause', behind);
  // Wait until no partition depends on the paused node as a leader or as a replica.
  await eventually(`partitions without ${behind}`, async () => {
    const now = (await sandbox.cluster.partitions()) ?? [];
    return (
      now.length > 0 && now.every((one) => slept !== undefined && !one.currentReplicaSet.includes(slept))
    );
  });
  await sandbox.cli.must(0, 'sandbox', 'kill', ...others);
  await sandbox.cli.must(0, 'sandbox', 'lose-metastore');
  await sandbox.cli.must(0, 'sandbox', 'resume', behind);
  await sandbox.cli.must(0, 'sandbox', 'start', ...others);
  await sandbox.answers(3);
  await sandbox.cli.must(0, ...REBUILD, '--apply', '--yes');
  await sandbox.check();
});

test('without caches, a stale backup is completed from the log-servers and gets a higher version', async () => {
  await sandbox.cli.must(0, 'backup', '--no-data');
  await sandbox.reconfigureAll();
  await add(20);
  await sandbox.startJobs();
  const truth = await sandbox.chains();
  await sandbox.cli.must(0, 'sandbox', 'kill', 'n1', 'n2', 'n3');
  await sandbox.cli.must(0, 'sandbox', 'lose-metastore');
  await sandbox.cli.must(0, 'sandbox', 'start', 'n1', 'n2', 'n3');
  await sandbox.answers(3);
  const accepted = [...sandbox.forEachLog('--accept-unproven'), '--accept-unproven', 'cluster'];
  // The exit code is 3 even if the chains are proven, because services may have been registered after the
  // backup.
  const plan = await sandbox.cli.json<Plan>(3, ...REBUILD, '--apply', '--yes', ...accepted);
  for (const { completed } of plan.logs) expect(completed).toBeGreaterThanOrEqual(1);
  const rebuilt = await sandbox.chains();
  expect(rebuilt.version).toBeGreaterThan(truth.version);
  expectContinued(rebuilt, truth);
  await sandbox.check();
  expect(await sandbox.panics()).toEqual([]);
});
