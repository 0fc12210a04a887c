import { describe, expect, test } from 'vitest';
import { deriveState } from '../../../../src/core/findings/native/clusterState.ts';
import { lossNow } from '../../../../src/core/findings/native/report.ts';
import { describeService, type Served } from '../../../../src/core/findings/service.ts';
import { healthyWorld, type World } from '../../../support/evidence.ts';
import { look } from './look.ts';

type Log = Partial<Served['logs'][number]>;

/** Returns the service summary for logs 1, 2, …, each of which is healthy apart from the given overrides. */
function said(logs: readonly Log[], difference: Partial<Served> = {}): string {
  return describeService({
    cluster: { engine: 'native' },
    verdict: 'attention',
    findings: [],
    logs: logs.map((log, index) => ({
      logId: `${index + 1}`,
      writable: true,
      trimPoint: 2n,
      tail: 10n,
      tailKind: 'acknowledged',
      segments: [{ missing: [] }],
      loss: { possiblyLost: [] },
      ...log,
    })),
    ...difference,
  });
}

const WELL: Log = {};
const STUCK: Log = { writable: false };
const EMPTY: Log = { tail: 2n };
const doubtedFrom = (from: bigint): Log => ({ loss: { possiblyLost: [{ from }] } });
const DARK: Log = { ...STUCK, ...doubtedFrom(2n), tail: null, tailKind: 'unknown' };
const gapsAt = (...positions: bigint[]): Log => ({
  segments: [{ missing: [] }, { missing: positions.map((from) => ({ from, to: from + 1n })) }],
});
const READ = 'positions 2 to 10 can be read';

test('distinguishes an unreachable cluster from a cluster without logs', () => {
  expect(said([], { verdict: 'unreachable' })).toBe('No server and no MetaStore is reachable.');
  expect(said([])).toBe('No log is known.');
});

describe('the summary of one or two logs includes their positions', () => {
  const MORE = `Log 1 takes appends, and ${READ}. Unreachable servers may hold more entries.`;

  test.each<[string, Log, string]>([
    ['for a healthy log', WELL, `Log 1 takes appends, and ${READ}.`],
    ['for a stuck log', STUCK, `Log 1 takes no appends, but ${READ}.`],
    ['for an empty log', EMPTY, 'Log 1 takes appends. It is empty.'],
    ['for an unreachable log', DARK, 'Log 1 takes no appends, and none of its entries can be read.'],
    ['for a log with one gap', gapsAt(3n), `Log 1 takes appends, and ${READ}, except for one gap.`],
    ['for a log with several gaps', gapsAt(3n, 5n), `Log 1 takes appends, and ${READ}, except for 2 gaps.`],
    ['for a log in doubt from an unconfirmed tail', { ...doubtedFrom(10n), tailKind: 'lowerBound' }, MORE],
    [
      'for a log in doubt from a tail that its sequencer confirms',
      doubtedFrom(10n),
      `Log 1 takes appends, and ${READ}.`,
    ],
    ['for a log in doubt from below its confirmed tail', doubtedFrom(9n), MORE],
  ])('%s', (_, log, text) => {
    expect(said([log])).toBe(text);
  });

  test('mentions the other side of a fork only for the forked log', () => {
    const findings = [
      { code: 'LOGLET_UNSEALABLE', logId: '1' },
      { code: 'FORK', logId: '2' },
    ];
    expect(said([doubtedFrom(9n), doubtedFrom(9n)], { findings })).toBe(
      `${MORE} Log 2 takes appends, and ${READ}. The other side of the fork has entries, too.`,
    );
  });
});

test.each<[Log[], string]>([
  [[WELL, WELL, WELL], 'All 3 logs take appends. Everything can be read.'],
  [[STUCK, STUCK, WELL], 'Logs 1 and 2 take no appends; the other one does. Everything can be read.'],
  [
    [gapsAt(3n), WELL, DARK],
    'Log 3 takes no appends; the other 2 do. Parts of logs 1 and 3 cannot be read; everything else can.',
  ],
  [[DARK, DARK, DARK], 'None of the 3 logs takes appends. Parts of logs 1–3 cannot be read.'],
])('summarizes three or more logs together (%#)', (logs, text) => {
  expect(said(logs)).toBe(text);
});

test.each<[Log[], string]>([
  [[gapsAt(3n)], 'Log 1 takes appends.'],
  [[STUCK], 'Log 1 takes no appends.'],
  [[WELL, WELL], 'Both logs take appends.'],
  [[STUCK, STUCK], 'Neither log takes appends.'],
])('reports only whether logs accept appends for a Restate cluster (%#)', (logs, text) => {
  expect(said(logs, { cluster: { engine: 'restate' }, findings: [{ code: 'METASTORE_LOST' }] })).toBe(text);
});

describe('the note about newly started clients', () => {
  const NO_LOG = ' Only running clients can use the logs, because new clients cannot find them.';
  const added = (logs: readonly Log[], code: string) =>
    said(logs, { findings: [{ code: 'ORPHAN' }, { code }] }).replace(said(logs), '');

  test.each([
    ['METASTORE_LOST', NO_LOG],
    ['METASTORE_UNREACHABLE', NO_LOG],
    ['REGISTER_UNREADABLE', NO_LOG],
    ['METASTORE_STALE', ' New clients receive an outdated chain, and may not see the newest entries.'],
    ['METASTORE_DEGRADED', ''],
  ])('describes the effect of %s', (code, text) => {
    expect(added([WELL], code)).toBe(text);
  });

  test('appears only while running clients can still read or append to some log', () => {
    expect(added([DARK, STUCK], 'METASTORE_LOST')).toBe(NO_LOG);
    expect(added([DARK, EMPTY], 'METASTORE_LOST')).toBe(NO_LOG);
    expect(added([DARK, DARK], 'METASTORE_LOST')).toBe('');
  });
});

describe('the current loss', () => {
  const lossIn = (world: World, known?: bigint) =>
    deriveState(look(world)).logs.map((log) => lossNow(log, known));

  test('counts a gap as possibly lost while a holder may return, and as lost once none can', () => {
    const world = healthyWorld({ size: 6 });
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    const gap = { from: 0n, to: 10n };
    world.replaceDisk('s1');
    world.replaceDisk('s2');
    world.silence('s3');
    expect(lossIn(world)).toMatchObject([{ lost: [], possiblyLost: [gap] }]);
    world.replaceDisk('s3');
    world.answerAs('answers', 's3');
    expect(lossIn(world)).toMatchObject([{ lost: [gap], possiblyLost: [] }]);
  });

  test.each([
    [undefined, [{ from: 10n, to: 14n }]],
    [8n, [{ from: 10n, to: 14n }]],
    [13n, [{ from: 13n, to: 14n }]],
    [14n, []],
  ])(
    'reports an unknown outcome only for positions at or above the known acknowledged tail: %s',
    (known, unknownOutcomeResolved) => {
      const world = healthyWorld();
      world.store('A', 14n);
      world.seal('A');
      world.silence('s3');
      expect(lossIn(world, known)).toEqual([{ lost: [], possiblyLost: [], unknownOutcomeResolved }]);
    },
  );
});
