import fc from 'fast-check';
import { expect, test } from 'vitest';
import { fMajority, makeLogletId, membersOf } from '../../../../src/core/restate/logs/loglets.ts';
import { goneOnAt, logsAtPoint, registersAtPoint } from '../../../../src/core/restate/rebuild/atPoint.ts';
import type { StoredLoglet } from '../../../../src/core/restate/rebuild/setEvidence.ts';
import {
  CHAINS,
  NODES,
  PARTITIONS,
  RULES,
  SCHEMA,
  type Segment,
  toServerId,
} from '../../../../src/core/restate/values.ts';
import { decodeChains } from '../../../../src/engines/restate/format/decode.ts';
import { encodeChains, patchChains } from '../../../../src/engines/restate/format/encode.ts';
import { copy, evidence, found, node, segment } from '../../../support/restate/evidence.ts';
import { seal } from './rebuilt.ts';

/** Log 0 at the restore point has two segments, [1, 11) and [11, 21). */
const chain: readonly Segment[] = [segment(0, 0, 1n), segment(0, 1, 11n), seal(1, 21n)];
const chains = { version: 9, logs: new Map([[0, chain]]) };

/** Returns a copy of one loglet that holds the given ranges of offsets. `to` is exclusive. */
function held(index: number, ...ranges: readonly [from: bigint, to: bigint][]): StoredLoglet {
  return {
    logletId: makeLogletId(0, index),
    knownGlobalTail: 1n,
    sealed: true,
    trimPoint: 0n,
    localTail: ranges.at(-1)?.[1] ?? 1n,
    held: ranges.map(([from, to]) => ({ from, to })),
  };
}

/** `copies` lists the stored loglets of N1, N2 and so on. */
function look(copies: readonly (readonly StoredLoglet[])[], from = 1n, at = chains) {
  const stored = new Map(copies.map((copy, index) => [index + 1, copy]));
  const nodes = [1, 2, 3, 4, 5].map((id) => node(id));
  const [log] = logsAtPoint(at, { nodes, stored }, new Map([[0, from]]));
  if (log === undefined) throw new Error('no log');
  return log;
}

test('combines the copies of a log, and reports the records that none of them holds', () => {
  const first = held(0, [1n, 11n]);
  expect(look([[first, held(1, [1n, 6n])], [held(1, [6n, 11n])]]).missing).toEqual([]);
  expect(look([[first, held(1, [1n, 6n])], [held(1, [8n, 11n])]]).missing).toEqual([{ from: 16n, to: 18n }]);
  expect(look([[first]]).missing).toEqual([{ from: 11n, to: 21n }]);
});

test("ignores records beyond the end of the log, and does not need those before a partition's snapshot", () => {
  expect(look([[held(0, [1n, 11n]), held(1, [1n, 14n])]]).missing).toEqual([]);
  expect(look([[held(1, [3n, 11n])]], 13n).missing).toEqual([]);
  expect(look([[held(1, [3n, 11n])]], 12n).missing).toEqual([{ from: 12n, to: 13n }]);
});

test('reports a head that was trimmed from the chain as missing, unless a snapshot covers it', () => {
  const trimmed = { version: 9, logs: new Map([[0, chain.slice(1)]]) };
  const missing = (from: bigint) => look([[held(1, [1n, 11n])]], from, trimmed).missing;
  expect(missing(1n)).toEqual([{ from: 1n, to: 11n }]);
  expect(missing(11n)).toEqual([]);
});

test('continues a log at its end, with a segment index that no copy has used', () => {
  // A server reports a segment that never existed in the same way as an empty one.
  const others = [held(4, [1n, 3n]), copy(0, 7, 'open 1/1')];
  const log = look([[held(0, [1n, 11n]), held(1, [1n, 11n]), held(2, [1n, 4n])], others]);
  expect(log).toMatchObject({ end: 21n, later: 5n, unused: 5 });
  const after = goneOnAt(chains, new Map([[0, log]])).get(0);
  expect(after?.slice(0, -1)).toEqual(chain.slice(0, -1));
  expect(after?.at(-1)).toMatchObject({
    kind: 'replicated',
    index: 5,
    base: 21n,
    logletId: makeLogletId(0, 5),
  });
});

test('continues a log that was empty at the restore point like any other', () => {
  const logs = new Map([...chains.logs, [1, [seal(0, 1n)]]]);
  const goingOn = new Map([0, 1].map((logId) => [logId, { unused: 2, thin: [] }]));
  expect(goneOnAt({ version: 9, logs }, goingOn).get(1)).toEqual([segment(1, 2, 1n)]);
});

test.each([
  ['does not end with a seal', [segment(0, 0, 1n)], 'log 0 is not paused'],
  ['has no replicated segment to use as a template', [seal(0, 1n)], 'no log has a replicated segment'],
])('refuses to continue a chain that %s', (_, segments, why) => {
  const logs = new Map([[0, segments]]);
  expect(() => goneOnAt({ version: 9, logs }, new Map([[0, { unused: 2, thin: [] }]]))).toThrow(why);
});

test('does not look for a segment of an unknown kind in the copies', () => {
  const other: Segment = { kind: 'other', index: 0, base: 1n, name: 'local' };
  const logs = new Map([[0, [other, ...chain.slice(1)]]]);
  expect(look([[held(1, [1n, 11n])]], 1n, { version: 9, logs }).missing).toEqual([]);
});

test('lowers the replication of a segment to one copy if two of its three copies are incomplete', () => {
  const [first, whole] = [held(0, [1n, 11n]), held(1, [1n, 11n])];
  const copies = [[first], [first, held(1, [1n, 10n])], [first, whole]];
  const logs = goneOnAt(chains, new Map([[0, look(copies)]]));
  const written = decodeChains(patchChains(encodeChains(chains), 10, logs));
  expect(written.ok && written.value.logs.get(0)).toEqual([
    chain[0],
    { ...chain[1], replication: { node: 1 } },
    segment(0, 2, 21n),
  ]);
  expect(look(copies, 21n).thin, 'a segment that a snapshot covers is never read').toEqual([]);
  expect(look([[first], [first, whole], [first, whole]]).thin).toEqual([]);
});

test('every f-majority of the copies lets a reader reach the end of a segment', () => {
  const nodeset = [1, 2, 3, 4, 5];
  const nodes = nodeset.map((id) => node(id));
  const tails = fc.array(fc.constantFrom(1n, 10n, 11n, 12n), { minLength: 1, maxLength: 5 });
  const isWhole = (all: readonly bigint[]) => all.some((tail) => tail >= 11n);
  fc.assert(
    fc.property(tails.filter(isWhole), fc.integer({ min: 1, max: 4 }), (all, copies) => {
      const segments = [{ ...segment(0, 1, 11n), nodeset, replication: { node: copies } }, ...chain.slice(2)];
      const at = { version: 9, logs: new Map([[0, segments]]) };
      const log = look(
        all.map((tail) => [held(1, [1n, tail])]),
        11n,
        at,
      );
      const [read] = goneOnAt(at, new Map([[0, log]])).get(0) ?? [];
      if (read?.kind !== 'replicated') throw new Error('no segment');
      const areEnough = (ids: readonly number[]) =>
        fMajority(read.replication, membersOf(read.nodeset, nodes), new Set(ids.map(toServerId))) !== 'no';
      expect(areEnough(nodeset.slice(0, all.length))).toBe(true);
      expect(areEnough(all.flatMap((tail, index) => (tail < 11n ? [index + 1] : [])))).toBe(false);
    }),
  );
});

test('the restored registers continue the chains, raise the epochs and the schema version, and copy the rules', () => {
  const point = found('backup', 'the point', { chains: chains.logs });
  const rules = { version: 2, bytes: Buffer.from('rules') };
  const sets = [{ ...point, registers: new Map([...point.registers, [RULES, rules]]) }];
  const goingOn = new Map([[0, { unused: 5, thin: [] }]]);
  const registers = registersAtPoint(evidence({ sets }), goingOn);
  expect(registers.map(({ key }) => key)).toEqual([NODES, CHAINS, PARTITIONS, 'pp_epoch_0', SCHEMA, RULES]);
  const contentOf = (wanted: string) => registers.find(({ key }) => key === wanted)?.content;
  expect(contentOf(CHAINS)).toMatchObject({ chains: { logs: goneOnAt(chains, goingOn) } });
  const [was] = point.epochs;
  const epoch = contentOf('pp_epoch_0');
  expect(epoch?.kind === 'epoch' && epoch.epoch.epoch).toBeGreaterThan(was?.epoch ?? 0n);
  expect(contentOf(SCHEMA)).toMatchObject({ kind: 'lifted' });
  expect(contentOf(RULES)).toEqual({ kind: 'copy', value: rules });
});

test('a restore point needs chains, but neither services nor rules', () => {
  const keysOf = (only: readonly string[]) => {
    const sets = [found('backup', 'the point', { chains: chains.logs, only })];
    return registersAtPoint(evidence({ sets }), new Map([[0, { unused: 5, thin: [] }]])).map(
      ({ key }) => key,
    );
  };
  expect(keysOf([NODES, CHAINS, PARTITIONS])).toEqual([NODES, CHAINS, PARTITIONS, 'pp_epoch_0']);
  expect(() => keysOf([NODES, PARTITIONS])).toThrow('a point has chains');
});
