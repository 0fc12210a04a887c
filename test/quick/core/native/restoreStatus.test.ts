import { expect, test } from 'vitest';
import { restoredLoglet } from '../../../../src/core/native/restorePoint.ts';
import { judgeRestore, refuseIfRestoring } from '../../../../src/core/native/restoreStatus.ts';

const point = { id: '01JD00000000000000000000AA', at: 1_000 };
const record = (stage) => ({ source: 'lost', point, replaces: [], servers: [], startedAt: 2_000, stage });
const [COPYING, OPENING, FINISHED] = ['copying', 'opening', 'finished'].map(record);

const OLD = { source: 'lost', point, logs: [{ logId: 'a' }, { logId: 'b' }] };
const BEGUN = { ...OLD, intent: { replaces: [], isFinished: false } };
const ENDED = { ...OLD, intent: { replaces: [], isFinished: true } };
const OF_OTHER_POINT = { ...ENDED, point: { id: 'other', at: 0 } };

/** Each letter is a log. `open` and `recreated` logs have a register, and `lost` ones had one. */
function logs({ open = '', recreated = '', lost = '', stale = '', ...rest } = {}) {
  const register = (logId, logletId) => [logId, { logId, segments: [{ index: 0, logletId }] }] as const;
  return {
    registers: new Map([
      ...[...open, ...stale].map((logId) => register(logId, restoredLoglet(point.id, logId, 0))),
      ...[...recreated].map((logId) => register(logId, 'new')),
    ]),
    opened: new Set([...open, ...recreated, ...lost, ...stale]),
    outdated: [...lost, ...stale],
    loglets: [],
    hasAllServers: true,
    ...rest,
  };
}

const SUCCESSOR = { logId: 'a', index: 1, nodeset: [] };

test.each([
  ['a cluster that was never restored', 'none', 'none', 'none', 'unknown'],
  ['no record, for a client', 'unknown', 'none', 'unknown', 'unknown'],
  ['an unreadable MetaStore', 'unknown', 'unknown', 'none', logs()],
  ['an unreadable repository', 'unknown', 'none', 'unknown', logs()],
  ['a damaged origin', 'unknown', 'none', 'begun', logs()],
  ['an origin without the logs', 'unknown', 'none', BEGUN, 'unknown'],
  ['open logs and an unreadable record', 'unknown', 'unknown', BEGUN, logs({ open: 'ab' })],
  ['no answer at all', 'unknown', 'unknown', BEGUN, logs({ registers: 'unknown', hasAllServers: false })],
  ['a running copy, for a client', 'copying', COPYING, 'unknown', 'unknown'],
  ['a running copy', 'copying', COPYING, BEGUN, logs()],
  ['further logs for a restored cluster', 'copying', COPYING, OF_OTHER_POINT, logs()],
  ['a restore with one open log', 'opening', OPENING, BEGUN, logs({ open: 'a' })],
  ['a log that a rebuild has opened', 'opening', COPYING, 'none', logs({ open: 'a' })],
  ['a lost record', 'forgotten', 'none', BEGUN, logs({ open: 'a' })],
  ['an interrupted restore by 0.6.0', 'forgotten', 'none', OLD, logs()],
  ['missing logs and no MetaStore', 'forgotten', 'unknown', BEGUN, logs({ registers: 'unknown' })],
  ['a lost record and a lost register', 'needs rebuild', 'none', BEGUN, logs({ lost: 'a' })],
  ['an old MetaStore', 'needs rebuild', COPYING, ENDED, logs({ lost: 'ab' })],
  ['an old MetaStore, with read-only access', 'needs rebuild', COPYING, 'none', logs({ lost: 'ab' })],
  ['an old MetaStore with stale registers', 'needs rebuild', OPENING, ENDED, logs({ stale: 'ab' })],
  ['an old MetaStore without a later log', 'needs rebuild', OPENING, ENDED, logs({ open: 'ab', lost: 'c' })],
  [
    'an old MetaStore and an unreachable server',
    'needs rebuild',
    COPYING,
    ENDED,
    logs({ hasAllServers: false }),
  ],
  ['a log that was created again', 'blocked', 'none', BEGUN, logs({ recreated: 'a', lost: 'b' })],
  ['open logs and a lost record', 'open', 'none', BEGUN, logs({ open: 'ab' })],
  ['an old MetaStore after its rebuild', 'outdated record', COPYING, ENDED, logs({ open: 'ab' })],
  ['a crash before the last write', 'outdated record', OPENING, ENDED, 'unknown'],
  ['a restore with read-only access', 'unpublished', FINISHED, 'none', 'unknown'],
  ['a restore that lost its write access', 'unpublished', FINISHED, BEGUN, 'unknown'],
  ['a finished restore, for a client', 'finished', FINISHED, 'unknown', 'unknown'],
  ['a finished restore', 'finished', FINISHED, 'finished', 'unknown'],
  ['a MetaStore that was lost afterwards', 'finished', 'none', ENDED, logs({ lost: 'ab' })],
  ['a complete restore by 0.6.0', 'finished', 'none', OLD, logs({ open: 'a', lost: 'b' })],
])('judges %s as %s', (_, kind, record, origin, logs) => {
  const status = judgeRestore({ record, origin, logs });
  expect(status.kind).toBe(kind);
  const refuse = () => refuseIfRestoring(status);
  if (['none', 'unknown', 'open', 'unpublished', 'finished'].includes(kind)) expect(refuse).not.toThrow();
  else expect(refuse).toThrow(expect.objectContaining({ code: 'E_RESTORING' }));
});

test.each([
  [false, logs()],
  [true, logs({ open: 'a' })],
  [true, logs({ loglets: [SUCCESSOR] })],
])(
  'finds out from the logs whether a restore without a record has begun to open them (%s)',
  (hasBegunToOpen, logs) => {
    expect(judgeRestore({ record: 'none', origin: BEGUN, logs })).toMatchObject({ hasBegunToOpen });
  },
);
