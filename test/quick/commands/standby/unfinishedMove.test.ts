import { expect, test } from 'vitest';
import { draftAbandon } from '../../../../src/commands/standby/draft.ts';
import {
  checkStandby,
  reportSealedProduction,
} from '../../../../src/core/findings/restate/checks/standby.ts';
import { hold } from '../../../../src/core/restate/nodes/inspection.ts';
import { isStopped } from '../../../../src/core/restate/standby/standby.ts';
import {
  findPromotionObstacles,
  type StandbyObservation,
} from '../../../../src/core/restate/standby/standbyHealth.ts';
import { Alarms } from '../../../../src/engines/common/follow/alarms.ts';
import { runUntilReplaced } from '../../../../src/engines/restate/follow/replacement.ts';
import {
  readPromotion,
  withdrawPromotion,
  writePromotion,
} from '../../../../src/repository/restate/bases/promotions.ts';
import { MemoryRepository } from '../../../support/memory/repository.ts';
import { realClock } from '../../../support/realClock.ts';

const cut = { at: 100_000, newestAt: 100_000, logs: [] };
const source = { fingerprint: '7', history: 1, base: { id: '0'.repeat(26), at: 0 } };
const partition = { id: 0, end: 20n, replicas: 2, unapplied: 0, isWritable: true, hasDiverged: false };
const switchover = { schemaVersion: 1, production: 'east.yaml', standby: 'west.yaml' } as const;
const RECORDED = { archive: { until: 100_500, isPromotionRecorded: true } } as const;

function observe(
  state: Partial<StandbyObservation['state']>,
  changes: Partial<StandbyObservation> = {},
): StandbyObservation {
  return {
    state: { schemaVersion: 1, phase: 'following', fingerprint: '8', source, cut, ...state },
    now: 101_000,
    nodes: [],
    fit: { problems: [], differences: [] },
    partitions: [partition],
    archive: { until: 100_500 },
    ...changes,
  };
}

const FINISH_SWITCHOVER = 'standby switchover --production east.yaml';

test.each([
  ['a switchover has paused production', observe({}, { switchover }), false, FINISH_SWITCHOVER],
  [
    'a switchover has sealed production',
    observe({ phase: 'final' }, { switchover }),
    true,
    FINISH_SWITCHOVER,
  ],
  ['production is still lost', observe({ phase: 'final' }), false, 'standby promote'],
  ['production has returned', observe({ phase: 'final' }), true, 'standby abandon'],
  ['it may have served', observe({ phase: 'final', outcome: 'committed' }), true, 'standby promote'],
  [
    'its record remains',
    observe({ phase: 'final', outcome: 'abandoned' }, RECORDED),
    true,
    'standby abandon',
  ],
  ['it was abandoned', observe({ phase: 'final', outcome: 'abandoned' }), true, 'standby status'],
])('a standby proposes the right command when %s', (_, observation, isAnswering, command) => {
  expect(String(checkStandby(observation, isAnswering)[0].next)).toBe(`vlog-dr ${command}`);
});

test('a sealed production proposes the switchover with the configuration of the standby', () => {
  expect(String(reportSealedProduction('west.yaml', 'east.yaml').next)).toBe(
    `vlog-dr ${FINISH_SWITCHOVER} --config west.yaml`,
  );
});

test.each([
  ['nothing to do', observe({})],
  ['apply', observe({}, { switchover })],
  ['apply', observe({ phase: 'promoting' })],
  ['apply', observe({ phase: 'final' }, RECORDED)],
  ['apply', observe({ phase: 'final', outcome: 'abandoned' }, RECORDED)],
  ['apply', observe({ phase: 'final', outcome: 'abandoned' }, { archive: { failure: 'Timeout.' } })],
  ['nothing to do', observe({ phase: 'final', outcome: 'abandoned' })],
  ['refuse', observe({ phase: 'final', outcome: 'committed' })],
  ['refuse', observe({ phase: 'final' }, { partitions: [{ ...partition, hasDiverged: true }] })],
  ['refuse', observe({ phase: 'promoted' })],
])('only a move that has served nothing can be abandoned: %s (%#)', (decision, observation) => {
  expect(draftAbandon(observation, { id: '7', name: 'lab' }, undefined).decision).toBe(decision);
});

test('an abandoned promotion cannot be continued', () => {
  expect(findPromotionObstacles(observe({ phase: 'final', outcome: 'abandoned' }))).toEqual([
    expect.stringContaining('abandoned'),
  ]);
});

test('the seal of an inspection is not taken for that of a switchover', () => {
  const open = [{ kind: 'replicated', base: 1n, index: 0 }];
  const sealed = (permanent: boolean) => [...open, { kind: 'sealed', base: 9n, index: 0, permanent }];
  const chains = [sealed(true), sealed(false), hold(open)].map((one) => ({ logs: new Map([[0, one]]) }));
  expect(chains.map(isStopped)).toEqual([true, false, false]);
});

test('a withdrawn promotion makes room for another standby, but never for the same one', async () => {
  const repository = new MemoryRepository();
  const promote = async (successor: string) => {
    await writePromotion(repository, { fingerprint: '7', successor, promotedAt: 1 });
    return (await readPromotion(repository, '7'))?.successor;
  };
  expect(await promote('8')).toBe('8');
  await withdrawPromotion(repository, '8');
  expect([await promote('8'), await promote('9'), await promote('10')]).toEqual([undefined, '9', '9']);
});

test('a follower stops for a promotion, and continues when it is withdrawn', async () => {
  const repository = new MemoryRepository();
  const events: string[] = [];
  const stop = new AbortController();
  const running = runUntilReplaced(
    {
      config: { cluster: { fingerprint: 7n } },
      backups: { repository },
      clock: { ...realClock, sleep: (_, signal) => realClock.sleep(1, signal) },
      alarms: new Alarms(({ event }) => events.push(event)),
    },
    stop.signal,
    (signal) => {
      events.push('start');
      return new Promise((resolve) => signal.addEventListener('abort', resolve));
    },
  );
  await expect.poll(() => events).toEqual(['start']);
  await writePromotion(repository, { fingerprint: '7', successor: '8', promotedAt: 1 });
  await expect.poll(() => events).toEqual(['start', 'alarm']);
  await withdrawPromotion(repository, '8');
  await expect.poll(() => events).toEqual(['start', 'alarm', 'cleared', 'start']);
  stop.abort();
  await running;
});
