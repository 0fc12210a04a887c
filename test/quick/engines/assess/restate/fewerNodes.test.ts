import { expect, test } from 'vitest';
import { nextAfterAssess } from '../../../../../src/commands/assess/text.ts';
import { planCopies } from '../../../../../src/commands/repair/restate/plan.ts';
import { CHAINS, NODES, PARTITIONS } from '../../../../../src/core/restate/values.ts';
import { assessRestate } from '../../../../../src/engines/assess/restate/assess.ts';
import type { NodeControl } from '../../../../../src/engines/restate/cluster.ts';
import {
  encodeChains,
  encodeNodes,
  encodePartitionTable,
} from '../../../../../src/engines/restate/format/encode.ts';
import { examineCopies } from '../../../../../src/engines/restate/observe/copies.ts';
import { writeOrigin } from '../../../../../src/repository/restate/bases/origins.ts';
import { writePromotion } from '../../../../../src/repository/restate/bases/promotions.ts';
import { SetBackups } from '../../../../../src/repository/restate/registerSets.ts';
import { MemoryRepository } from '../../../../support/memory/repository.ts';
import { FINGERPRINT, node, segment } from '../../../../support/restate/evidence.ts';
import { exists, standingCluster } from '../../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';

const OLD = 5n;
const idsUpTo = (size: number) => [1, 2, 3].slice(0, size);

function registersOf(fingerprint: bigint, size: number, copies: number, clusterName = 'lab') {
  const [version, replication] = [size, { node: copies }];
  const nodes = idsUpTo(size).map((id) => node(id));
  const logs = new Map([[0, [{ ...segment(0, 0, 1n), nodeset: idsUpTo(copies), replication }]]]);
  const partitions = [{ id: 0, logId: 0, from: 0n, to: 2n ** 64n - 1n }];
  const values = {
    [NODES]: encodeNodes({ version, clusterName, fingerprint, features: [], nodes }, 1n),
    [CHAINS]: encodeChains({ version, logs, defaultReplication: replication }),
    [PARTITIONS]: encodePartitionTable({ version, partitions, replication }),
  };
  return new Map(Object.entries(values).map(([key, bytes]) => [key, { version, bytes }]));
}

/** Three nodes with two copies were restored onto one. The cluster now has `size` nodes, and `listed` addresses. */
async function restored({
  size = 1,
  listed = 3,
  copies = 1,
  copiesAtFirst = 1,
  settings = {},
  oldName = 'lab',
  isPromoted = false,
} = {}) {
  const clock = new VirtualClock();
  const backups = new SetBackups({ repository: new MemoryRepository(), clock, writtenBy: 'test' });
  const [fingerprint, replaces] = [String(FINGERPRINT), String(OLD)];
  await backups.write({ name: oldName, fingerprint: OLD }, registersOf(OLD, 3, 2, oldName), 'store');
  const source = { fingerprint: replaces, at: 1 };
  await writeOrigin(backups.repository, { fingerprint, replaces, source, restoredAt: clock.now() });
  if (isPromoted)
    await writePromotion(backups.repository, {
      fingerprint: replaces,
      successor: fingerprint,
      promotedAt: 1,
    });
  const registers = registersOf(FINGERPRINT, size, copies);
  for (const set of [registersOf(FINGERPRINT, copiesAtFirst, copiesAtFirst), registers]) {
    await clock.sleep(1_000);
    await backups.write({ name: 'lab', fingerprint: FINGERPRINT }, set, 'store');
  }
  const held = Object.fromEntries(idsUpTo(size).map((id) => [id, [exists(1n, 9n)]]));
  const standing = standingCluster({ held, tail: 10n, registers });
  const locations = idsUpTo(listed).map((id) => ({ name: `n${id}`, address: `http://n${id}/` }));
  const context = {
    name: 'lab',
    fingerprint: FINGERPRINT,
    clock,
    backups,
    processControl: { controlledBy: 'operator', locations } as unknown as NodeControl,
    cluster: {
      ...standing,
      observe: async () => (await standing.observe()).slice(0, listed),
      settings: async () => idsUpTo(size).map((nodeId) => ({ nodeId, etcd: [], ...settings })),
    },
  };
  const assessment = await assessRestate(context);
  const finding = assessment.findings.find(({ code }) => code === 'SEGMENT_UNDER_REPLICATED');
  return { assessment, finding, plan: planCopies(await examineCopies(context), { replace: [] }) };
}

test('a cluster that was restored onto one node is reported with what is weaker, and with the next step', async () => {
  const { assessment, finding } = await restored();
  expect(finding).toMatchObject({ severity: 'warning', next: null });
  expect(finding?.message).toMatch(
    /has 1 node, and keeps 1 copy.*had 3 nodes and 2 copies.*points are refused/,
  );
  expect(nextAfterAssess({ ...assessment, findings: [finding], next: null })).toBe(
    'start empty nodes in place of the lost ones, and then run `vlog-dr repair`.',
  );
});

test('restore points are not mentioned if the node waits for snapshots', async () => {
  const { finding } = await restored({ settings: { durabilityMode: 'balanced' } });
  expect(finding?.message).not.toMatch(/refused|durability-mode/);
});

test('`repair` is proposed once nodes have joined, and defaults to the earlier replication', async () => {
  const { finding, plan } = await restored({ size: 3 });
  expect(`${finding?.next}`).toBe('vlog-dr repair');
  expect(plan).toMatchObject({ decision: 'apply', replication: { node: 2 }, changesSettings: true });
});

test('the warning stays while the settings of the nodes ask for more copies', async () => {
  expect(
    (await restored({ listed: 1, settings: { defaultReplication: { node: 2 } } })).finding,
  ).toBeDefined();
});

test.for([
  ['the copies are back', { size: 3, copies: 2 }],
  ['the operator has accepted the smaller size', { listed: 1 }],
  ['the operator has lowered the replication after the restore', { size: 3, copiesAtFirst: 2 }],
  ['the restore was a rehearsal under another name', { oldName: 'production' }],
  ['the cluster is a promoted standby', { isPromoted: true }],
] as const)('there is no warning if %s', async ([, scene]) => {
  expect((await restored(scene)).finding).toBeUndefined();
});
