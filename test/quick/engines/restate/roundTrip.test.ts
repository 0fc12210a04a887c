import { describe, expect, test } from 'vitest';
import { registersAtPoint } from '../../../../src/core/restate/rebuild/atPoint.ts';
import { registersForInspection, withoutLost } from '../../../../src/core/restate/rebuild/giveUp.ts';
import { rebuildSet } from '../../../../src/core/restate/rebuild/rebuildSet.ts';
import { findLiftedFreezes, type RebuiltRegister } from '../../../../src/core/restate/rebuild/setEvidence.ts';
import { CHAINS, NODES, PARTITIONS, RULES, SCHEMA, type Value } from '../../../../src/core/restate/values.ts';
import { decodeSet } from '../../../../src/engines/restate/format/decode.ts';
import { patchFeatures, patchFreeze, registerValue } from '../../../../src/engines/restate/format/encode.ts';
import { decodeValue, encodeFlexbuffers } from '../../../../src/engines/restate/format/flexbuffers.ts';
import { everywhere, evidence, FINGERPRINT, live } from '../../../support/restate/evidence.ts';

/**
 * These registers contain every setting that an operator can make. Each level also has a field from a later
 * Restate version.
 */

const EPOCH = 'pp_epoch_0';
const later = { later: { blob: Uint8Array.of(1, 2), ratio: 2, big: (1n << 64n) - 1n } };
const node = (id: bigint): Value => [
  id,
  {
    ...later,
    Node: {
      ...later,
      name: `n${id}`,
      address: `http://n${id}/`,
      ctrl_address: `http://control${id}/`,
      current_generation: [id, 1n],
      location: `eu.z${id}`,
      roles: ['log-server', 'worker'],
      binary_version: '1.8.1',
      log_server_config: { ...later, storage_state: id === 3n ? 'read-only' : 'read-write' },
      metadata_server_config: { metadata_server_state: 'standby' },
      worker_config: { worker_state: 'draining' },
    },
  },
];
const params = '{"loglet_id":0,"sequencer":"N1:1","replication":{"node":2},"nodeset":[1,2,3],"later":1}';
const loglet: Value = [1n, { ...later, index: 0n, kind: 'replicated', created_at: 5n, params }];
const seal: Value = [10n, { index: 0n, kind: 'sealed', params: '{"permanent_seal":false}' }];

const registers = (chain: Value): Record<string, Record<string, Value>> => ({
  [NODES]: {
    cluster_name: 'lab',
    cluster_fingerprint: FINGERPRINT,
    features: ['controlled-idempotent-sharding', 'later'],
    name_lookup: { n1: 1n, n2: 2n, n3: 3n },
    nodes: [node(1n), node(2n), node(3n), [4n, 'Tombstone']],
  },
  [CHAINS]: {
    config: {
      ...later,
      default_provider: {
        replicated: { ...later, replication_property: '{node: 2}', target_nodeset_size: 5n },
      },
    },
    logs: [[0n, { ...later, chain }]],
  },
  [PARTITIONS]: {
    replication: { limit: '{node: 2}' },
    partitions: [
      [
        0n,
        {
          ...later,
          cf_name: 'own',
          db_name: 'own',
          log_id: null,
          key_range: { start: 0n, end: (1n << 64n) - 1n },
        },
      ],
    ],
  },
  [EPOCH]: {
    epoch: 3n,
    leader_metadata: null,
    next: null,
    current: {
      ...later,
      version: 2n,
      replica_set: [1n, 2n],
      replication: '{node: 2}',
      modified_at: 5n,
      context: { by: 'hand' },
    },
    leadership_policy: { ...later, freeze: { reason: 'audit' }, affinity: { Location: 'eu.z1' } },
    placement_policy: { freeze: { reason: 'migration' } },
  },
  [SCHEMA]: { deployments_v2: [{ id: 'dp_1' }] },
  [RULES]: { rules: [{ concurrency: 10n }] },
});

function backup(chain: Value) {
  const values = Object.entries(registers(chain)).map(
    ([key, value]) =>
      [key, { version: 7, bytes: encodeFlexbuffers({ ...value, ...later, version: 7n }) }] as const,
  );
  return decodeSet('backup', 'the backup', new Map(values)).set;
}

function flatten(value: Value, path: string): [string, Value][] {
  if (typeof value !== 'object' || value === null) return [[path, value]];
  return Object.entries(value).flatMap(([key, member]) => flatten(member, `${path}.${key}`));
}

/** Returns the paths of the values that were changed or removed, apart from the register's version. */
function findChanges(key: string, before: Uint8Array, after: Uint8Array) {
  const [old, now] = [before, after].map((bytes) => {
    const decoded = decodeValue(bytes);
    return new Map(flatten(decoded.ok ? decoded.value : decoded.problem, key));
  });
  return [...(old ?? [])].flatMap(([path, value]) =>
    now?.get(path) === value || path === `${key}.version` ? [] : [path],
  );
}

function changedBy(set: ReturnType<typeof backup>, written: readonly RebuiltRegister[]) {
  expect(written.map(({ key }) => key).sort()).toEqual([...set.registers.keys()].sort());
  expect(findLiftedFreezes(written)).toEqual([{ partitionId: 0, reason: 'audit' }]);
  return written
    .flatMap((one) =>
      findChanges(one.key, set.registers.get(one.key)?.bytes ?? new Uint8Array(), registerValue(one).bytes),
    )
    .sort();
}

const generations = (...indices: number[]) =>
  indices.map((index) => `${NODES}.nodes.${index}.1.Node.current_generation.1`);
const LEADERSHIP = [`${EPOCH}.current.version`, `${EPOCH}.epoch`];
const FREEZE = `${EPOCH}.leadership_policy.freeze.reason`;

describe('a recovery changes only the intended fields', () => {
  const set = backup([loglet]);

  test('in a rebuild from a backup that lacks a segment', () => {
    const stored = everywhere({ 0: ['sealed 10/10', 'open 5/5'] });
    expect(changedBy(set, rebuildSet(evidence({ sets: [set], stored })).registers)).toEqual([
      ...generations(0, 1, 2),
      ...LEADERSHIP,
      FREEZE,
    ]);
  });

  test('in a restore to a point', () => {
    const point = backup([loglet, seal]);
    const written = registersAtPoint(evidence({ sets: [point] }), new Map([[0, { unused: 1, thin: [] }]]));
    const newSegment = ['index', 'kind', 'params'].map((field) => `${CHAINS}.logs.0.1.chain.1.1.${field}`);
    expect(changedBy(point, written)).toEqual([
      ...newSegment,
      ...generations(0, 1, 2),
      ...LEADERSHIP,
      FREEZE,
    ]);
  });

  const withLost = evidence({
    sets: [set],
    observed: [live(1, {})],
    stored: everywhere({ 0: ['open 10/10'] }, [1]),
    replicas: [
      { partitionId: 0, node: { id: 1, generation: 1 }, leads: false, replay: 'active', appliedLsn: 9n },
    ],
    stated: { lost: [] },
  });
  const planned = withoutLost(rebuildSet(withLost), withLost);
  const FEWER_REPLICAS = [`${EPOCH}.current.replica_set.1`, `${EPOCH}.current.replication`];

  test('when nodes are given up', () => {
    expect(changedBy(set, planned.registers)).toEqual(
      [
        `${CHAINS}.config.default_provider.replicated.replication_property`,
        ...generations(1, 2),
        ...[1, 2].map((index) => `${NODES}.nodes.${index}.1.Node.log_server_config.storage_state`),
        `${PARTITIONS}.replication.limit`,
        ...FEWER_REPLICAS,
        ...LEADERSHIP,
        FREEZE,
      ].sort(),
    );
  });

  test('during an inspection', () => {
    const written = registersForInspection(rebuildSet(withLost), planned, withLost);
    expect(changedBy(set, written)).toEqual([...generations(1, 2), ...FEWER_REPLICAS, ...LEADERSHIP]);
  });

  test('when an election is frozen again, or the features are corrected', () => {
    const [epoch = new Uint8Array(), nodes = new Uint8Array()] = [EPOCH, NODES].map(
      (key) => set.registers.get(key)?.bytes,
    );
    expect(findChanges(EPOCH, epoch, patchFreeze(epoch, 8, 'other'))).toEqual([FREEZE]);
    expect(findChanges(NODES, nodes, patchFeatures(nodes, 8, ['controlled-idempotent-sharding']))).toEqual([
      `${NODES}.features.1`,
    ]);
  });
});
