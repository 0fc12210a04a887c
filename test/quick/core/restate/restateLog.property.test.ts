import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { serverId } from '../../../../src/core/ids.ts';
import { isSealQuorum } from '../../../../src/core/quorum.ts';
import { makeLogletId, writeSystem } from '../../../../src/core/restate/logs/loglets.ts';
import type { RecordEvidence } from '../../../../src/core/restate/logs/records.ts';
import { rebuildLog } from '../../../../src/core/restate/rebuild/rebuildLog.ts';
import type { LogletAnswer } from '../../../../src/core/restate/rebuild/rebuiltLog.ts';
import type { ClusterNode, Segment } from '../../../../src/core/restate/values.ts';
import { liveAndSeal, type SealedLoglet } from '../../../support/scatteredHistory.ts';

const RUNS = { numRuns: 300 };
const LOG = 2;

/** A log whose loglets were written and sealed one after another. The last one may still be open. */
interface History {
  readonly size: number;
  readonly copies: { node?: number };
  readonly loglets: readonly SealedLoglet[];
  readonly lastIsOpen: boolean;
}

const histories = fc
  .record({
    size: fc.integer({ min: 1, max: 4 }),
    copies: fc.record({ node: fc.integer({ min: 1, max: 3 }) }),
    dice: fc.array(fc.array(fc.nat({ max: 1000 }), { minLength: 60, maxLength: 60 }), {
      minLength: 1,
      maxLength: 5,
    }),
    lastIsOpen: fc.boolean(),
  })
  .filter(({ size, copies }) => copies.node <= size)
  .map(
    ({ size, copies, dice, lastIsOpen }): History => ({
      size,
      copies,
      lastIsOpen,
      loglets: dice.map((numbers) => liveAndSeal({ copies, size, numbers })),
    }),
  );

/**
 * The chain that the control plane had. Each base is summed from the tails that the seals decided. Empty
 * segments are omitted, except the last.
 */
function truth({ loglets }: History): [index: number, base: bigint][] {
  const bases: [number, bigint][] = [];
  let base = 1n;
  loglets.forEach(({ tail }, index) => {
    const isLast = index === loglets.length - 1;
    if (isLast || tail > 1n) bases.push([index, base]);
    base += tail - 1n;
  });
  return bases;
}

function nodesOf(size: number): ClusterNode[] {
  return Array.from({ length: size }, (_, index) => ({
    id: index + 1,
    name: `n${index + 1}`,
    generation: 1,
    address: `http://n${index + 1}`,
    location: '',
    roles: ['log-server'],
    storageState: 'read-write',
    metadataState: 'member',
  }));
}

function answersOf(history: History, bits: number, withRecords: boolean): Map<bigint, LogletAnswer[]> {
  return new Map(
    history.loglets.map(({ answers }, index) => {
      const logletId = makeLogletId(LOG, index);
      const isOpen = history.lastIsOpen && index === history.loglets.length - 1;
      const given = answers.map(
        ({ localTail, knownTail, trimPoint, sealed, records }, index): LogletAnswer => {
          const copy = {
            logletId,
            localTail,
            knownGlobalTail: knownTail,
            trimPoint,
            sealed: sealed && !isOpen,
          };
          return { nodeId: index + 1, copy, ...(withRecords && records && { records }) };
        },
      );
      return [logletId, given.filter(({ nodeId }) => (bits >> (nodeId - 1)) & 1)];
    }),
  );
}

/** One leader wrote the log. It repeated the records beyond each end, so they have the numbers of later ones. */
function acknowledgedRecords({ loglets }: History): Map<bigint, RecordEvidence[]> {
  let first = 0n;
  return new Map(
    loglets.map(({ tail, answers }, index) => {
      const length = Math.max(...answers.map(({ localTail }) => Number(localTail))) - 1;
      const records = Array.from({ length }, (_, at) => ({
        offset: BigInt(at + 1),
        proposal: { epoch: 1n, sequenceNumber: first + BigInt(at) },
        schedules: [],
      }));
      first += tail - 1n;
      return [makeLogletId(LOG, index), records];
    }),
  );
}

function rebuild(history: History, bits: number, options: { withRecords: boolean; knows: number }) {
  const nodes = nodesOf(history.size);
  const otherwise = { nodeset: nodes.map(({ id }) => id), replication: history.copies };
  const known = truth(history)
    .slice(0, options.knows)
    .map(
      ([index, base]): Segment => ({
        kind: 'replicated',
        index,
        base,
        logletId: makeLogletId(LOG, index),
        ...otherwise,
        sequencer: { id: 1, generation: 1 },
      }),
    );
  return rebuildLog({
    logId: LOG,
    nodes,
    otherwise,
    ...(known.length > 0 && { chain: { segments: known, from: 'a backup' } }),
    answers: answersOf(history, bits, options.withRecords),
    answering: new Set(otherwise.nodeset.filter((id) => (bits >> (id - 1)) & 1)),
    living: new Set(),
    sequencers: new Map(
      history.loglets.map((_, index) => [makeLogletId(LOG, index), { id: 1, generation: 1 }]),
    ),
    records: acknowledgedRecords(history),
    backedUpEnds: [],
  });
}

/** Whether no node holds a record beyond the loglet's end. */
function isClean({ answers, tail }: SealedLoglet): boolean {
  return answers.every(({ localTail }) => localTail <= tail);
}

/**
 * The replication is three copies. One node was sealed and is now unreachable. The other two hold a record of
 * loglet 0 that never reached the sealed node. They hold no record of loglet 1.
 */
const UNSEEN_SUCCESSOR: History = {
  size: 3,
  copies: { node: 3 },
  lastIsOpen: false,
  loglets: [2n, 1n].map((others) => ({
    system: writeSystem({ node: 3 }, []),
    tail: 1n,
    completedBeyond: false,
    answers: [1n, others, others].map((localTail, index) => ({
      serverId: serverId(`N${index + 1}`),
      localTail,
      knownTail: 1n,
      trimPoint: 0n,
      sealed: index === 0,
    })),
  })),
};

/**
 * The last observed loglet may have ended empty, in which case its empty successors have the same base. Any
 * records that this loglet holds were never acknowledged.
 */
function inPlaceOfSuccessor(history: History, last: number): [index: number, base: bigint][] {
  const bases = truth(history);
  const [successor] = bases.filter(([index]) => index > last);
  const isListed = last < 0 || bases.some(([index]) => index === last);
  return isListed || successor === undefined ? [] : [[last, successor[1]]];
}

const basesOf = (rebuilt: ReturnType<typeof rebuild>) =>
  (rebuilt?.segments ?? []).map(({ segment }) => [segment.index, segment.base] as const);

describe('a chain rebuilt from the log-servers', () => {
  test('matches the lost chain whenever it is proven, for any reachable nodes, with or without an older chain', () => {
    fc.assert(
      fc.property(
        histories,
        fc.integer({ min: 0, max: 15 }),
        fc.boolean(),
        fc.nat({ max: 5 }),
        (history, bits, withRecords, knows) => {
          const rebuilt = rebuild(history, bits, { withRecords, knows });
          expect(rebuilt?.verdict).not.toBe('contradiction');
          if (rebuilt?.verdict !== 'proven') return;
          // The last loglet may be empty and unknown to every node. It is found again by its id when the log
          // continues.
          const last = rebuilt.segments.at(-1)?.segment.index ?? -1;
          const expected = truth(history).filter(([index]) => index <= last);
          expect(basesOf(rebuilt)).toEqual([...expected, ...inPlaceOfSuccessor(history, last)]);
          const unseen = history.loglets.slice(last + 1);
          expect(unseen.every(({ tail }) => tail === 1n)).toBe(true);
        },
      ),
      { ...RUNS, examples: [[UNSEEN_SUCCESSOR, 0b110, false, 0]] },
    );
  });

  test('drops no record that may have been acknowledged when a seal quorum responds', () => {
    fc.assert(
      fc.property(histories, fc.integer({ min: 1, max: 15 }), fc.nat({ max: 5 }), (history, bits, knows) => {
        const { system } = history.loglets[0] ?? {};
        fc.pre(
          system !== undefined &&
            isSealQuorum(system, new Set(system.members.filter((_, bit) => (bits >> bit) & 1))),
        );
        const found = new Map(basesOf(rebuild(history, bits, { withRecords: true, knows })));
        for (const [index, base] of truth(history))
          if (history.loglets[index]?.tail !== 1n) expect(found.get(index)).toBeGreaterThanOrEqual(base);
      }),
      RUNS,
    );
  });

  test('is proven and reports no loss when all nodes respond, and the leader has continued after each end', () => {
    fc.assert(
      fc.property(histories, fc.nat({ max: 5 }), (history, knows) => {
        fc.pre(history.loglets.every(isClean) && history.loglets.at(-1).tail > 1n);
        const rebuilt = rebuild(history, 15, { withRecords: true, knows });
        expect(rebuilt.verdict).toBe('proven');
        expect(rebuilt.lost).toEqual([]);
      }),
      RUNS,
    );
  });
});
