import { expect, test } from 'vitest';
import type { NodeEvidence } from '../../../../src/core/restate/evidence.ts';
import { judgeSigns } from '../../../../src/core/restate/nodes/clusterSigns.ts';
import { Archiver } from '../../../../src/engines/restate/archive/archiver.ts';
import type { RestateContext } from '../../../../src/engines/restate/context.ts';
import type { ArchiveMarks } from '../../../../src/engines/restate/restore/oldCluster.ts';
import { findClusterSigns, findQuietArchives } from '../../../../src/engines/restate/restore/oldCluster.ts';
import { writeOrigin } from '../../../../src/repository/restate/bases/origins.ts';
import { SetBackups } from '../../../../src/repository/restate/registerSets.ts';
import { MemoryRepository } from '../../../support/memory/repository.ts';
import { FINGERPRINT } from '../../../support/restate/evidence.ts';
import { SimulatedLogs } from '../../../support/restate/simulatedLogs.ts';

const OLD = String(FINGERPRINT);

/**
 * An idle cluster with a follower, which makes `rounds` more rounds while the restore waits. Our clock is far
 * ahead.
 */
async function setUp() {
  const [logs, repository] = [new SimulatedLogs(), new MemoryRepository()];
  const followed = logs.deps(repository);
  const archiver = new Archiver(followed, { isFollower: true });
  const state = { rounds: 0, sleeps: 0, reach: 'none' as 'all' | 'none' | 'rejected' };
  const clock = {
    now: () => logs.now + 86_400_000,
    sleep: async (ms: number): Promise<void> => {
      state.sleeps += 1;
      logs.now += ms;
      if (state.rounds-- > 0) await archiver.runRound();
    },
  };
  for (let round = 0; round < 3; round += 1) await archiver.runRound();
  const backups = new SetBackups({ repository, clock, writtenBy: 'test' });
  const [node] = await followed.cluster.observe();
  if (node?.answer.kind !== 'answered') throw new Error('the simulated node does not answer');
  await backups.write({ name: 'lab', fingerprint: FINGERPRINT }, node.answer.caches, 'caches');
  const observeNode = async (address: string): Promise<NodeEvidence> =>
    state.reach === 'all'
      ? await followed.cluster.observeNode(address)
      : {
          address,
          answer: { kind: 'silent', reason: '', ...(state.reach === 'rejected' && { accessFailure: 'tls' }) },
        };
  const deps = { cluster: { observeNode }, backups, fingerprint: FINGERPRINT } as unknown as RestateContext;
  const search = (fingerprint = FINGERPRINT, since?: ArchiveMarks) =>
    findClusterSigns({ ...deps, clock }, { fingerprints: [fingerprint], addresses: [], targets: [], since });
  const watchEarly = () => findQuietArchives({ ...deps, clock }, new AbortController().signal);
  return { state, search, watchEarly, repository, archiver };
}

test('finds an unreachable, idle cluster by the writes of its follower, whatever our clock says', async () => {
  const { state, search } = await setUp();
  state.rounds = Infinity;
  const { signs } = await search();
  expect(signs).toEqual([{ fingerprint: OLD, sign: 'archive' }]);
  expect(judgeSigns(signs, [OLD])).toMatchObject({ obstacles: [expect.any(String)], doubts: [] });
});

test('does not take one late write for a sign of life', async () => {
  const { state, search, archiver } = await setUp();
  archiver.requestHeartbeat();
  state.rounds = 1;
  expect((await search()).signs).toEqual([]);
});

test('watches an archive again only if it has changed since the plan', async () => {
  const { state, search, archiver } = await setUp();
  const { marks } = await search();
  state.sleeps = 0;
  expect([(await search(FINGERPRINT, marks)).signs, state.sleeps]).toEqual([[], 0]);
  await archiver.runRound();
  state.rounds = Infinity;
  expect((await search(FINGERPRINT, marks)).signs).toMatchObject([{ sign: 'archive' }]);
});

test('an early watch saves the wait for a quiet archive, and never vouches for a growing one', async () => {
  const { state, search, watchEarly } = await setUp();
  const quiet = await watchEarly();
  state.sleeps = 0;
  expect([(await search(FINGERPRINT, quiet)).signs, state.sleeps]).toEqual([[], 0]);
  state.rounds = Infinity;
  expect((await search(FINGERPRINT, await watchEarly())).signs).toMatchObject([{ sign: 'archive' }]);
  expect((await search(FINGERPRINT, quiet)).signs).toMatchObject([{ sign: 'archive' }]);
});

test('finds the replacement of the configured cluster, and lets the operator accept that it runs', async () => {
  const { state, search, repository } = await setUp();
  const source = { fingerprint: '5', at: 1 };
  await writeOrigin(repository, { fingerprint: OLD, replaces: '5', source, restoredAt: 2 });
  state.reach = 'all';
  const { signs } = await search(5n);
  expect(signs).toMatchObject([{ fingerprint: OLD, sign: 'answers' }]);
  expect(judgeSigns(signs, ['5'])).toMatchObject({
    obstacles: [],
    doubts: [{ need: `--accept-running ${OLD}` }],
  });
  expect((await search(6n)).signs).toEqual([]);
});

test('needs consent if a server at an old address rejects the connection', async () => {
  const { state, search } = await setUp();
  state.reach = 'rejected';
  const { obstacles, doubts } = judgeSigns((await search()).signs, [OLD]);
  expect([obstacles.length, doubts.length]).toEqual([0, 1]);
});
