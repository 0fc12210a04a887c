import { expect, test, vi } from 'vitest';
import { listMetrics } from '../../../../../src/engines/common/follow/metrics.ts';
import { RoundPacer } from '../../../../../src/engines/common/follow/roundPacer.ts';
import { type FollowEvent, followEventSchema } from '../../../../../src/engines/common/follow/status.ts';
import type { RestateCluster } from '../../../../../src/engines/restate/cluster.ts';
import { SetFollower } from '../../../../../src/engines/restate/follow/setFollower.ts';
import { listed } from '../../../../../src/repository/repository.ts';
import { SetBackups } from '../../../../../src/repository/restate/registerSets.ts';
import { loadSettings, settingsPrefix } from '../../../../../src/repository/restate/settings.ts';
import { MemoryRepository } from '../../../../support/memory/repository.ts';
import { FINGERPRINT } from '../../../../support/restate/evidence.ts';
import { exists, standingCluster } from '../../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';

const standing = { held: { 1: [exists(1n, 9n)] }, tail: 10n };

/**
 * Runs one round of `backup --follow` for each given state of the metadata store, and collects the events of
 * each round.
 */
async function followed(...rounds: readonly ('serves' | 'lost')[]) {
  const clock = new VirtualClock();
  const backups = new SetBackups({ repository: new MemoryRepository(), clock, writtenBy: 'a test' });
  let round = 0;
  const now = (): RestateCluster => standingCluster({ ...standing, store: rounds[round] ?? 'serves' });
  const cluster = {
    observe: () => now().observe(),
    locateStore: () => now().locateStore(),
    applicationSettings: async () => [{ nodeId: 1, values: { 'default-journal-retention': '1d' } }],
    registers: { readAll: () => now().registers.readAll(), versions: () => now().registers.versions() },
  } as unknown as RestateCluster;
  const told = rounds.map((): string[] => []);
  const emit = (event: FollowEvent) => {
    followEventSchema.parse(event);
    told[round]?.push('kind' in event ? `${event.event} ${event.kind}` : event.event);
  };
  const expected = { name: 'lab' };
  const { repository } = backups;
  const follower = new SetFollower(
    { cluster, backups, repository, expected, clock, checkMs: 1, emit },
    { problems: [] },
  );
  const stop = new AbortController();
  const isBackedUp: boolean[] = [];
  await follower.run(stop.signal, async () => {
    isBackedUp.push(follower.status().isBackedUp);
    round += 1;
    if (round === rounds.length) stop.abort();
  });
  return { repository, told, isBackedUp, metrics: listMetrics(follower.status(), clock.now()) };
}

test('backs up unchanged registers once, and again when the metadata store is lost or comes back', async () => {
  const { told, isBackedUp } = await followed('serves', 'serves', 'lost', 'lost', 'serves');
  expect(told).toEqual([
    ['registers'],
    [],
    ['alarm metaStoreFailing', 'registers'],
    [],
    ['cleared metaStoreFailing', 'registers'],
  ]);
  expect(isBackedUp).toEqual([true, true, false, false, true]);
});

test('saves the settings of the nodes once while they do not change', async () => {
  const { repository } = await followed('serves', 'lost', 'serves');
  const keys = await listed(repository, settingsPrefix(FINGERPRINT), (key) => key);
  expect(keys).toHaveLength(1);
  expect((await loadSettings(repository, FINGERPRINT))?.settings).toEqual({
    'default-journal-retention': ['1d'],
  });
});

test('uses the same metric names as on native clusters, so that the same alert rules apply', async () => {
  const { metrics } = await followed('serves', 'lost');
  const sampleOf = (name: string, label = '') =>
    metrics
      .find((metric) => metric.name === `vlog_dr_${name}`)
      ?.samples.find(({ labels }) => Object.values(labels).join() === label)?.value;
  expect(sampleOf('backed_up')).toBe(0);
  expect(sampleOf('metastore_health')).toBe(0);
  expect(sampleOf('alarms', 'metaStoreFailing')).toBe(1);
  expect(sampleOf('snapshot_version', 'bifrost_config')).toBe(7);
  expect(sampleOf('snapshots_total')).toBe(2);
});

test('polls the metadata store at once when the nodes report other versions, and otherwise every four seconds', async () => {
  let [now, cached]: [number, string | undefined] = [0, 'a'];
  const clock = {
    now: () => now,
    sleep: async (ms: number): Promise<void> => {
      now += ms;
    },
  };
  const cluster = standingCluster(standing);
  const versions = vi.spyOn(cluster.registers, 'versions');
  const backups = new SetBackups({ repository: new MemoryRepository(), clock, writtenBy: 'a test' });
  const deps = { cluster, backups, expected: { name: 'lab' }, clock, checkMs: 1_000, emit: () => {} };
  const stop = new AbortController();
  const polledAt: number[] = [];
  await new SetFollower({ ...deps, cachedVersions: () => cached }, { problems: [] }).run(
    stop.signal,
    async () => {
      if (versions.mock.calls.length > polledAt.length) polledAt.push(now / 1_000);
      if (now === 6_000) cached = 'b';
      if (now === 8_000) cached = undefined;
      if (now === 10_000) stop.abort();
    },
  );
  expect(polledAt).toEqual([0, 1, 5, 7, 8, 9, 10]);
});

test('the rounds of the archive become more frequent while they are slow', () => {
  const pacer = new RoundPacer();
  expect([20, 300, 20, 900, 20].map((durationMs) => pacer.pauseAfter(durationMs))).toEqual([
    680, 0, 280, 0, 230,
  ]);
  expect(Array.from({ length: 15 }, () => pacer.pauseAfter(20)).at(-1)).toBe(680);
});

test.each([20, 100, 200, 300])(
  'after rounds of %i ms, a round that takes twice as long keeps the lag below a second',
  (usualMs) => {
    const lagMs = usualMs + new RoundPacer().pauseAfter(usualMs) + 2 * usualMs;
    expect(lagMs).toBeLessThan(1_000);
  },
);
