import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { makeLogletId } from '../../../../src/core/restate/logs/loglets.ts';
import type { RecordEvidence } from '../../../../src/core/restate/logs/records.ts';
import { withoutLost } from '../../../../src/core/restate/rebuild/giveUp.ts';
import { rebuildSet } from '../../../../src/core/restate/rebuild/rebuildSet.ts';
import type { SetEvidence } from '../../../../src/core/restate/rebuild/setEvidence.ts';
import {
  everywhere,
  evidence,
  found,
  live,
  REPLICATION,
  segment,
  sequencedBy,
  waiting,
} from '../../../support/restate/evidence.ts';
import { type ModelLoglet, writeLog } from '../../../support/restate/sealedLog.ts';
import { boundsIn, rebuilt } from './rebuilt.ts';

const JOINED = [1, 2, 3].map((id) => ({ ...waiting(id), ...live(id, {}) }));
const backupFrom = (base: bigint) => [
  found('backup', 'backup B', { chains: new Map([[0, [segment(0, 0, base)]]]) }),
];

/**
 * Parses a record. `1.4` is proposal 4 of epoch 1, `+a` submits the call a, `a@7` is a decision that states LSN 7
 * for it, and `!` is a change of the features. They can be combined with `/`, and `?` is a record that was not read.
 */
function parseRecord(text: string, index: number): RecordEvidence[] {
  if (text === '?') return [];
  const [, epoch, number] = /(\d+)\.(\d+)/.exec(text) ?? [];
  const [, submits] = /\+(\w)/.exec(text) ?? [];
  const [, call, lsn] = /(\w)@(\d+)/.exec(text) ?? [];
  return [
    {
      offset: BigInt(index + 1),
      proposal: epoch && { epoch: BigInt(epoch), sequenceNumber: BigInt(number) },
      submits,
      schedules: call ? [{ call, lsn: BigInt(lsn) }] : [],
      changesFeatures: text.includes('!') || undefined,
    },
  ];
}

/** Every node holds these records, and reports all of them as committed. `|` separates the loglets. */
function holding(log: string, { trims = [] as number[], nodes = [1, 2, 3] } = {}): Partial<SetEvidence> {
  const loglets = log.split('|').map((loglet) => loglet.split(' ').filter(Boolean));
  const states = loglets.map(({ length }, index) => {
    const state = index === loglets.length - 1 && length > 0 ? 'open' : 'sealed';
    return `${state} ${length + 1}/${length + 1} trim ${trims[index] ?? 0}`;
  });
  return {
    observed: JOINED.filter((_, index) => nodes.includes(index + 1)),
    sets: backupFrom(1n),
    stored: everywhere({ 0: states }, nodes),
    records: new Map(loglets.map((texts, index) => [makeLogletId(0, index), texts.flatMap(parseRecord)])),
  };
}

function judge(given: Partial<SetEvidence>): string {
  const set = rebuilt(given);
  return `${set.logs[0].undecided?.cause ?? set.verdict}: ${boundsIn(set).join(' ')}`;
}

describe('an end that no register states', () => {
  test.each([
    ['its leader continues without repeating a record', '1.0 1.1 | 1.2', '0@1..3 1@3..'],
    ['its leader continues after an empty loglet', '1.0 1.1 | | 1.2', '0@1..3 2@3..'],
    ['the seal left out a repeated record', '1.0 1.1 | 1.1 +a 1.2/a@3', '0@1..2 1@2..'],
    ['the seal kept a repeated record', '1.0 1.1 | 1.1 +a 1.2/a@4', '0@1..3 1@3..'],
    ['a dead leader left records that are not repeated', '1.0 1.1 1.2 | 2.0 +a 2.1/a@3', '0@1..2 1@2..'],
    ['the seal left out a whole loglet', '1.0 | 1.1 | 1.1 +a 1.2/a@3', '0@1..2 2@2..'],
    [
      'a call is scheduled only in the next loglet',
      '1.0 1.1 | 2.0 +a 2.1 | 3.0/a@3 +b 3.1/b@6',
      '0@1..2 1@2..5 2@5..',
    ],
    ['only one of two ends is in doubt', '1.0 1.1 | 2.0 | 2.1 +a 2.2/a@4', '0@1..2 1@2..3 2@3..'],
  ])('is proven if %s', (_, log, bounds) => {
    expect(judge(holding(log))).toBe(`proven: ${bounds}`);
  });

  test.each([
    ['the log-servers merely agree on it', '1.0 1.1 | 2.0', 'no decisions'],
    ['records are repeated, which does not show whether the seal kept them', '1.0 1.1 | 1.1', 'no decisions'],
    ['the repeated record was not read', '1.0 1.1 | ? 1.2', 'no decisions'],
    ['its last record may be from another writer', '1.0 +a | 1.1', 'no decisions'],
    ['its last record is a second copy', '1.0 1.1 1.1 | 1.2', 'no decisions'],
    ['the only call after it is stored twice', '1.0 +a | +a 1.1/a@2', 'no later call'],
    ['an unread record may be the admitted copy', '1.0 ? 1.1 | 2.0 +a 2.1/a@2', 'no later call'],
    ['the call was submitted before vqueues were enabled', '1.0 1.1 | 2.0 +a 2.1/! 2.2/a@3', 'no later call'],
    ['only the sum of two lengths is known', '1.0 1.1 | 2.0 2.1 | 3.0 +a 3.1/a@5', 'only the sum'],
    ['no record could be read', '? ? | ?', 'unread'],
    ['a record states an LSN beyond all that the log-servers hold', '1.0 | 1.1 +a 1.2/a@9', 'contradicted'],
    ['two records state different bases', '1.0 1.1 | 2.0 +a 2.1/a@4 +b 2.2/b@5', 'contradicted'],
  ])('is unproven if %s', (_, log, cause) => {
    const [{ verdict, undecided }] = rebuilt(holding(log)).logs;
    expect([verdict, undecided?.cause]).toEqual(['unproven', cause]);
  });

  test('is guessed so that no record is left out, and the problem names it', () => {
    const given = holding('1.0 1.1 | 1.2 1.3 | 1.3');
    expect(judge(given)).toBe('no decisions: 0@1..3 1@3..5 2@5..');
    expect(rebuilt(given).says).toContain('where loglet 0_1 of log 0 ends.');
  });

  test('is pending, and not proven, while the nodes wait for a metadata store', () => {
    const { observed: _, records: __, ...unread } = holding('1.0 1.1 | 1.2');
    expect(rebuilt(unread).logs[0]).toMatchObject({ verdict: 'unproven', problems: [{ isPending: true }] });
  });

  test('is proven by the archive, which states the base from which it has read', () => {
    const backedUpEnds = [{ logId: 0, segmentIndex: 1, segmentBase: 2n, end: 3n }];
    expect(judge({ ...holding('1.0 1.1 | 2.0'), backedUpEnds })).toBe('proven: 0@1..2 1@2..');
  });

  test('does not matter if its records are trimmed and a later base is known', () => {
    const given = holding('? ? ? | ? ? | ? 3.1 +a 3.2 3.3 +b 3.4/b@9', { trims: [3, 2, 1] });
    expect(judge(given)).toBe('proven: 2@4..');
  });

  test('stays unproven if the unreachable nodes form a write quorum, but the records still improve the guess', () => {
    const given = holding('1.0 1.1 | 1.1 +a 1.2/a@3', { nodes: [1] });
    expect(judge(given)).toBe('unreachable: 0@1..2 1@2..');
    expect(rebuilt(given).logs[0].undecided.problem.wouldSettle).toContainEqual(['N2']);
  });

  test('still needs a consent when nodes are given up', () => {
    const given = holding('1.0 1.1 | 2.0', { nodes: [1] });
    const all = evidence({ ...given, replicas: [], stated: { lost: ['n2', 'n3'] } });
    const [{ problems }] = withoutLost(rebuildSet(all), all).logs;
    expect(problems.map(({ weighs }) => weighs)).toEqual(['unproven', 'loss']);
  });
});

test('a chain that its own records contradict is not proven, although a register states it', () => {
  const shiftedLogs = [{ logId: 0, logletId: 0n, stated: 4n, actual: 5n }];
  expect(rebuilt(holding('1.0')).verdict).toBe('proven');
  expect(rebuilt({ ...holding('1.0'), shiftedLogs })).toMatchObject({
    verdict: 'unproven',
    says: expect.stringContaining('committed at LSN 4, and is now at 5'),
  });
});

describe('a log without any copy of its chain', () => {
  const alone = (log: string, sequencers: SetEvidence['sequencers']) =>
    judge({ ...holding(log), sets: [], sequencers, stated: { replication: REPLICATION } });

  test('begins at LSN 1 if a node has sequenced its first loglet', () => {
    expect(alone('1.0 1.1 | 1.2', sequencedBy(1, 0))).toBe('proven: 0@1..3 1@3..');
    expect(alone('| 1.0', sequencedBy(1, 0, 1))).toBe('proven: 1@1..');
  });

  test.each([
    ['a restore has written its first loglet', '1.5 1.6 | 1800000000.0', sequencedBy(0, 0)],
    ['it was a standby', '1.5 1.6 | 1800000000.0', sequencedBy(1_000_000, 0)],
    ['a restore had no record to write', '| 1800000000.0', sequencedBy(1, 0, 1)],
    ['no log-server reports the sequencer', '1.0 1.1', []],
  ])('has an unknown start if %s', (_, log, sequencers) => {
    expect(alone(log, sequencers)).toMatch(/^unknown start/);
  });

  test('takes the guess for its start from the LSNs in its records', () => {
    expect(alone('1.5 +a 1.6/a@501', sequencedBy(0, 0))).toBe('unknown start: 0@500..');
  });
});

describe('any history of seals, repeated batches, elections and trims', () => {
  const histories = fc.record({
    dice: fc.array(fc.nat({ max: 119 }), { minLength: 20, maxLength: 400, size: 'max' }),
    vqueuesFrom: fc.constantFrom(0, 0, 0, 5, 20, Infinity),
    start: fc.constantFrom(1n, 1n, 700n),
    hasBackup: fc.boolean(),
    trimmed: fc.oneof(fc.constant(0), fc.nat({ max: 60 })),
    window: fc.constantFrom(2, 5, 1_000),
  });
  type History = typeof histories extends fc.Arbitrary<infer T> ? T : never;

  /** A trim of a whole loglet also removes the records beyond its end. */
  function findTrimPoint({ base, length, stored }: ModelLoglet, upTo: bigint): number {
    return base + BigInt(length) <= upTo ? stored.length : Math.max(0, Number(upTo - base));
  }

  function rebuildModel(history: History) {
    const { dice, start, hasBackup, trimmed, window } = history;
    const loglets = writeLog(dice, history);
    const upTo = trimmed === 0 ? 0n : start + BigInt(trimmed);
    const trims = loglets.map((loglet) => findTrimPoint(loglet, upTo));
    const states = loglets.map(({ stored: { length } }, index) => {
      const state = index === loglets.length - 1 ? 'open' : 'sealed';
      return `${state} ${length + 1}/${length + 1} trim ${trims[index]}`;
    });
    const records = loglets.map(({ stored }, index) =>
      stored
        .map((record, at) => ({ ...record, offset: BigInt(at + 1) }))
        .filter(
          (_, at) => at >= trims[index] && (at < trims[index] + window || at >= stored.length - window),
        ),
    );
    const [log] = rebuilt({
      observed: JOINED,
      sets: hasBackup ? backupFrom(start) : [],
      stored: everywhere({ 0: states }),
      records: new Map(records.map((own, index) => [makeLogletId(0, index), own])),
      sequencers: loglets.flatMap((_, index) => sequencedBy(start === 1n ? 1 : 0, 0, index)),
      stated: { replication: REPLICATION },
    }).logs;
    return { loglets, trims, log };
  }

  test('gives every remaining record its old LSN, unless it reports its loglet as undecided', () => {
    let provenAfterSurplus = 0;
    fc.assert(
      fc.property(histories, (history) => {
        const { loglets, trims, log } = rebuildModel(history);
        const { cause, loglets: undecided = [] } = log.undecided ?? {};
        expect(cause).not.toBe('contradicted');
        expect(log.verdict).toBe(cause === undefined ? 'proven' : 'unproven');
        // A loglet that is open and empty cannot be found, so the one before it seems to be the last.
        const last = log.segments.at(-1).segment.index;
        for (const [index, { base, length }] of loglets.slice(0, last + 1).entries()) {
          if (undecided.includes(makeLogletId(0, index))) continue;
          const one = log.segments.find(({ segment }) => segment.index === index);
          if (length > trims[index] || one !== undefined) expect(one?.segment.base).toBe(base);
          if (one !== undefined && index < last) expect(one.end).toBe(base + BigInt(length));
          const previous = loglets[index - 1];
          if (one !== undefined && previous?.stored.length > previous?.length) provenAfterSurplus += 1;
        }
      }),
      { numRuns: 1_000 },
    );

    expect(provenAfterSurplus).toBeGreaterThan(100);
  });
});
