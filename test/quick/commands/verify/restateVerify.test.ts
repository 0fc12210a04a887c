import { describe, expect, test } from 'vitest';
import { verifyRestate } from '../../../../src/commands/verify/command.ts';
import { toJson } from '../../../../src/core/codec/common.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { CHAINS } from '../../../../src/core/restate/values.ts';
import { verificationSchema } from '../../../../src/core/verification.ts';
import type { NodeControl, RestateCluster } from '../../../../src/engines/restate/cluster.ts';
import { encodeChains } from '../../../../src/engines/restate/format/encode.ts';
import { findShortLoglets } from '../../../../src/engines/restate/observe/shortLoglets.ts';
import { node, REPLICATION, segment } from '../../../support/restate/evidence.ts';
import {
  exists,
  registersOfThree,
  type Standing,
  standingCluster,
} from '../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

const processControl = { controlledBy: 'operator', locations: [] } as unknown as NodeControl;

async function verify(standing: Standing, changed: Partial<RestateCluster> = {}) {
  const deps = { name: 'lab', cluster: { ...standingCluster(standing), ...changed }, processControl };
  const result = await verifyRestate({ ...deps, clock: new VirtualClock(), probe: false });
  verificationSchema.parse(JSON.parse(toJson(result)));
  const { verdict, problems } = result;
  const positionsOf = (...kinds: readonly string[]) =>
    problems.flatMap(({ kind, positions = [] }) => (kinds.includes(kind) ? positions : []));
  return { verdict, missing: positionsOf('lost', 'unreachable'), thin: positionsOf('too few copies') };
}

describe('verify of records 1 to 9 with {node: 2} on three nodes', () => {
  const tail = 10n;

  test('reports ok when every record is on two nodes', async () => {
    const held = { 1: [exists(1n, 9n)], 2: [exists(1n, 4n)], 3: [exists(5n, 9n)] };
    expect(await verify({ held, tail })).toEqual({ verdict: 'ok', missing: [], thin: [] });
  });

  test('reports a risk, not a loss, when some records are on only one node', async () => {
    const held = { 1: [exists(1n, 9n)], 2: [exists(1n, 3n)], 3: [exists(7n, 9n)] };
    expect(await verify({ held, tail })).toEqual({
      verdict: 'risk',
      missing: [],
      thin: [{ from: 4n, to: 7n }],
    });
  });

  test.each([
    ['a loss', 'has not applied', 6n, { verdict: 'loss', missing: [{ from: 6n, to: 8n }], thin: [] }],
    ['a risk', 'has applied', 7n, { verdict: 'risk', missing: [], thin: [{ from: 6n, to: 8n }] }],
  ])(
    'reports %s when no node has some records that the partition %s',
    async (_, __, appliedLsn, expected) => {
      const held = { 1: [exists(1n, 5n)], 2: [exists(1n, 5n), exists(8n, 9n)], 3: [exists(8n, 9n)] };
      const all = await standingCluster({ held, tail }).replicas();
      const replicas = async () => all.map((replica) => ({ ...replica, appliedLsn }));
      expect(await verify({ held, tail }, { replicas })).toEqual(expected);
    },
  );

  test('reports too few copies when the second copy can only be on an unreachable node', async () => {
    expect(await verify({ held: { 1: [exists(1n, 9n)], 2: [exists(1n, 5n)] }, tail })).toMatchObject({
      verdict: 'risk',
      thin: [{ from: 6n, to: 10n }],
    });
  });

  test('reports a risk, not a loss, when the digest requests time out', async () => {
    const held = { 1: [exists(1n, 9n)], 2: [exists(1n, 9n)], 3: [exists(1n, 9n)] };
    const digest = () =>
      Promise.reject(new PortError('unavailable', { subject: 'digest', message: 'too late' }));
    expect(await verify({ held, tail }, { digest })).toMatchObject({ verdict: 'risk' });
  });

  test('does not look for the records of a new segment in the loglet before it', async () => {
    const held = { 1: [exists(1n, 9n)], 2: [exists(1n, 9n)], 3: [] };
    const registers = new Map(registersOfThree());
    const findTail = async () => {
      const logs = new Map([[0, [segment(0, 0, 1n), segment(0, 1, tail)]]]);
      const bytes = encodeChains({ version: 8, logs, defaultReplication: REPLICATION });
      registers.set(CHAINS, { version: 8, bytes });
      return { state: 'open' as const, lsn: tail + 3n };
    };
    expect(await verify({ held, tail, registers }, { findTail })).toMatchObject({ missing: [], thin: [] });
  });

  test('does not report trimmed records as missing', async () => {
    const trimmed = { from: 1n, to: 5n, state: 'trimmed' as const };
    const held = { 1: [trimmed, exists(6n, 9n)], 2: [trimmed, exists(6n, 9n)], 3: [trimmed] };
    expect(await verify({ held, tail })).toEqual({ verdict: 'ok', missing: [], thin: [] });
  });
});

test.each([
  ['copy', 'none', { 1: [exists(1n, 9n)], 2: [exists(1n, 5n)] }],
  ['trim', 'configured', { 1: [exists(1n, 9n)] }],
  ['trim', 'configured', { 1: [exists(3n, 9n)], 2: [exists(3n, 9n)] }],
  ['none', 'none', { 1: [exists(1n, 9n)] }],
  [undefined, 'none', { 1: [exists(1n, 9n)], 2: [exists(1n, 9n)] }],
  [undefined, 'none', { 1: [{ from: 1n, to: 9n, state: 'trimmed' }], 2: [] }],
])('after a forced removal, `repair` chooses the remedy %s (case %#)', async (remedy, snapshots, held) => {
  const cluster = standingCluster({ held, tail: 10n });
  const ids = Object.keys(held).map(Number);
  const [found] = await findShortLoglets(cluster, {
    nodes: ids.map((id) => node(id)),
    answering: new Set(ids),
    addresses: new Map(ids.map((id) => [id, `http://n${id}/`])),
    chains: { logs: new Map([[0, [segment(0, 0, 1n)]]]) },
    replicas: await cluster.replicas(),
    snapshots,
  });
  expect(found?.remedy).toBe(remedy);
});
