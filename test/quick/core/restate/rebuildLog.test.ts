import { describe, expect, test } from 'vitest';
import { makeLogletId } from '../../../../src/core/restate/logs/loglets.ts';
import { rebuildChains } from '../../../../src/core/restate/rebuild/rebuildChains.ts';
import type { FoundSet } from '../../../../src/core/restate/sets.ts';
import type { ClusterNode, Segment } from '../../../../src/core/restate/values.ts';
import { copy, everywhere, evidence, found, node, segment } from '../../../support/restate/evidence.ts';
import { boundsIn, rebuilt, seal } from './rebuilt.ts';

/** Rebuilds log 0 from the chain in a backup and from the loglet states that the answering nodes report. */
function rebuiltFrom(chain: readonly Segment[], loglets: readonly string[], answering = [1, 2, 3]) {
  const sets = [found('backup', 'backup B', { chains: new Map([[0, chain]]) })];
  const set = rebuilt({ sets, stored: everywhere({ 0: loglets }, answering) });
  return { ...set.logs[0], bounds: boundsIn(set), says: set.says };
}

const FIRST = segment(0, 0, 1n);
const TWO = [FIRST, segment(0, 1, 11n)];
const UNKNOWN_KIND: Segment = { kind: 'other', index: 0, base: 1n, name: 'local' };

describe('a segment end that a register records', () => {
  test.each([
    ['sealed 8/8', 8n, 'hold records only up to 8'],
    ['open 1/1', 1n, 'hold none of its records'],
  ])('reveals a loss if all log-servers report: %s', (told, from, words) => {
    const log = rebuiltFrom(TWO, [told, 'open 5/5']);
    expect(log.lost).toEqual([{ from, to: 11n }]);
    expect(log.problems).toStrictEqual([
      {
        weighs: 'loss',
        logId: 0,
        message: expect.stringContaining(`ended at 11, but its log-servers ${words}`),
      },
    ]);
  });

  test.each([
    ['the log-servers hold all records of the segment', 'sealed 11/11', [1, 2, 3]],
    ['unreachable nodes could hold the remaining records', 'sealed 8/8', [1]],
  ])('reveals no loss if %s', (_, told, answering) => {
    expect(rebuiltFrom(TWO, [told, 'open 5/5'], answering).lost).toEqual([]);
  });

  test('is compared with the nodeset of that segment, not with the nodesets of new segments', () => {
    const onTwo = { ...FIRST, nodeset: [2, 3] };
    const log = rebuiltFrom([onTwo, segment(0, 1, 11n)], ['sealed 11/11', 'open 5/5']);
    expect(log.segments?.map(({ observed }) => observed?.answering)).toEqual([
      ['N2', 'N3'],
      ['N1', 'N2', 'N3'],
    ]);
  });
});

describe('a chain that is followed by newer loglets', () => {
  test('ends its last segment where the next one starts', () => {
    expect(rebuiltFrom([FIRST], ['sealed 11/11', 'open 5/5']).bounds).toEqual(['0@1..11', '1@11..']);
  });

  test('continues at its seal marker, even if a competing seal left a different tail on the log-servers', () => {
    const log = rebuiltFrom([FIRST, seal(0, 11n)], ['sealed 13/13', 'open 5/5']);
    expect(log).toMatchObject({ bounds: ['0@1..11', '1@11..'], verdict: 'proven' });
  });

  test('drops a last segment that stayed empty, so that each base has one segment', () => {
    expect(rebuiltFrom(TWO, ['sealed 11/11', 'sealed 1/1', 'open 5/5'])).toMatchObject({
      bounds: ['0@1..11', '2@11..'],
      dropped: [{ logletId: makeLogletId(0, 1), because: 'empty' }],
    });
  });

  test('omits a trimmed head unless a register lists it', () => {
    const loglets = ['sealed 11/11 trim 10', 'open 5/5 trim 4'];
    expect(rebuiltFrom([], loglets)).toMatchObject({
      bounds: ['1@11..'],
      dropped: [{ logletId: makeLogletId(0, 0), because: 'trimmed' }],
    });
    expect(rebuiltFrom([FIRST], loglets)).toMatchObject({ bounds: ['0@1..11', '1@11..'], dropped: [] });
  });

  test('cannot be extended past a segment of an unknown kind', () => {
    expect(rebuiltFrom([UNKNOWN_KIND], ['open 1/1', 'open 5/5'])).toMatchObject({
      verdict: 'contradiction',
      bounds: ['0@1..'],
      says: expect.stringContaining(
        'Segment 0 of log 0 is of kind local, ' +
          'so the start of the loglets that follow it cannot be determined',
      ),
    });
  });
});

describe('the end of a log', () => {
  test.each([
    ['sealed 9/9', [1, 2], 'sealed'],
    ['open 9/9', [1, 2], 'active'],
    ['sealed 9/9', [1], 'undecided'],
    ['open 9/9', [1], 'undecided'],
  ])('that is "%s" on nodes %j of three is %s', (told, answering, last) => {
    const log = rebuiltFrom([FIRST], [told], answering);
    expect(log.last).toBe(last);
    // Two nodes decide the end, provided that their disks are current.
    const doubted = last === 'undecided' ? undefined : ['N3'];
    expect(log.problems.map((problem) => problem.consentFor)).toEqual([doubted]);
  });

  test('has an unbounded range at risk while a write quorum is unreachable, and lists the nodes to bring back', () => {
    const log = rebuiltFrom([FIRST], ['sealed 9/7'], [1]);
    expect(log.atRisk).toEqual({ from: 7n });
    expect(log.problems).toMatchObject([
      {
        message: expect.stringContaining('segment 0, because n2, n3 are unreachable'),
        wouldSettle: [['N2'], ['N3']],
      },
    ]);
  });

  test('is not judged if its segment is of an unknown kind', () => {
    expect(rebuiltFrom([UNKNOWN_KIND], [], [1])).toMatchObject({ last: 'unknown', problems: [] });
  });

  test('has nothing at risk if the chain ends with a seal', () => {
    const log = rebuiltFrom([FIRST, seal(0, 7n)], ['sealed 9/7']);
    expect([log.last, log.atRisk]).toEqual(['sealed in the chain', undefined]);
  });
});

describe('loglets that no register lists', () => {
  const THREE = [node(1), node(2), node(3)];

  /** Returns a backup with the given chains and no default settings for new segments. */
  const backupOf = (...chains: Segment[][]): FoundSet => ({
    ...found('backup', 'backup B'),
    chains: { version: 7, logs: new Map(chains.entries()) },
  });

  test('are sorted by log, regardless of the order of the replies', () => {
    const stored = new Map([['http://n1/', [2, 0, 1].map((logId) => copy(logId, 0, 'open 5/5'))]]);
    expect(rebuildChains(evidence({ stored }), THREE).logs.map(({ logId }) => logId)).toEqual([0, 1, 2]);
  });

  test('are placed on all log-servers that are not disabled', () => {
    const nodes: ClusterNode[] = [
      ...THREE,
      { ...node(4), storageState: 'disabled' },
      { ...node(5), roles: ['worker'], storageState: 'provisioning' },
    ];
    const [log] = rebuildChains(evidence({}), nodes).logs;
    expect(log?.segments[0]?.segment).toMatchObject({ nodeset: [1, 2, 3] });
  });

  test('take their replication from an open log if no setting specifies it', () => {
    const sets = [backupOf([FIRST, seal(0, 11n)], [{ ...segment(1, 0, 1n), replication: { node: 3 } }])];
    const stored = everywhere({ 0: ['sealed 11/11', 'open 5/5'] });
    const { logs, problems } = rebuildChains(evidence({ sets, stored }), THREE);
    expect(logs[0]?.segments[1]?.segment).toMatchObject({ index: 1, replication: { node: 3 } });
    expect(problems).toEqual([]);
  });

  test('are the only reason to ask for `--replication`', () => {
    const sets = [backupOf([FIRST, seal(0, 11n)])];
    const says = (...loglets: string[]) => rebuilt({ sets, stored: everywhere({ 0: loglets }) }).says;
    expect(says('sealed 11/11')).toBe('');
    expect(says('sealed 11/11', 'open 5/5')).toContain('Give `--replication`');
  });
});
