import { describe, expect, test } from 'vitest';
import { testRestorePoint } from '../../../../src/commands/backups/testPoint.ts';
import { clusterId } from '../../../../src/core/ids.ts';
import { TailWatch } from '../../../../src/engines/native/archive/tailWatch.ts';
import { backupData } from '../../../../src/engines/native/backup/backupData.ts';
import { comparePoint } from '../../../../src/engines/native/backup/compareLive.ts';
import { createNativePoint } from '../../../../src/engines/native/backup/createPoint.ts';
import { applyPrune, planPruneBackups } from '../../../../src/engines/native/backup/prune.ts';
import { testRestore } from '../../../../src/engines/native/backup/testSnapshots.ts';
import type { BackedUpCluster } from '../../../../src/engines/native/cluster.ts';
import { checkPointDoubt } from '../../../../src/engines/native/observe/pointDoubt.ts';
import { requireNative } from '../../../../src/engines/native/restore/choosePoint.ts';
import { openCut } from '../../../../src/engines/native/restore/openCut.ts';
import { verify } from '../../../../src/engines/native/verify/verify.ts';
import { LogArchive } from '../../../../src/repository/native/data/logArchive.ts';
import { encodeDocument, withDigest } from '../../../../src/repository/native/snapshots/format.ts';
import { decodeRestorePoint } from '../../../../src/repository/restorePoint.ts';
import { RestorePoints } from '../../../../src/repository/restorePoints.ts';
import { withMethods } from '../../../../src/system/ports.ts';
import { admit } from '../../../simulation/backups/commands.ts';
import { LOG, payloads, TestCluster, texts } from '../../../support/cluster.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { operationsOn } from '../../../support/recovery.ts';

const OTHER = clusterId('00000000-0000-4000-8000-0000000000c2');

/** A log with three entries. `hooks` runs before each write to the repository, and each listing of it. */
async function start() {
  const world = await TestCluster.start({ snapshots: 'best-effort' });
  const client = world.client();
  await client.append(payloads('a', 'b', 'c'));
  const hooks = { before: async (_key: string): Promise<unknown> => undefined };
  const repository = withMethods(world.repository, {
    putIfAbsent: (key, bytes) => hooks.before(key).then(() => world.repository.putIfAbsent(key, bytes)),
    async *list(prefix, range) {
      await hooks.before(prefix);
      yield* world.repository.list(prefix, range);
    },
  });
  const archive = new LogArchive({ repository, clusterId: world.clusterId, objectBytes: 1 });
  const cluster = operationsOn(world, { archive }) as BackedUpCluster;
  const deps = { cluster, archive, points: new RestorePoints(repository), writtenBy: 'vlog-dr 0.6.0' };
  const latest = async () => requireNative(await deps.points.find('latest'));
  return {
    world,
    client,
    deps,
    hooks,
    latest,
    once(pattern: RegExp, run: () => Promise<unknown>) {
      hooks.before = async (key) => {
        if (!pattern.test(key)) return;
        hooks.before = async () => {};
        await run();
      };
    },
    async compact() {
      await client.trim((await client.append(payloads('checkpoint'))).positions[0] ?? 0n);
    },
    async restore() {
      const into = await TestCluster.empty({ clusterId: OTHER, seed: 2 });
      const tested = await testRestorePoint(
        await openCut(deps.points.repository, await latest()),
        operationsOn(into, { clusterId: OTHER }),
      );
      expect(tested.problems).toEqual([]);
      return into.client();
    },
    /** Appends two entries to a segment on one spare server, and replaces that server's disk. */
    async loseTwo() {
      const servers = (await world.members()).map(({ serverId }) => serverId);
      const spare = world.server([...world.servers.keys()].find((id) => !servers.includes(id)) ?? '');
      await client.reconfigure({ servers: [spare.serverId] });
      await client.append(payloads('x', 'y'));
      await client.reconfigure({ servers });
      spare.wipe();
      spare.restart();
      await admit(cluster, spare.serverId);
    },
    accept: () => verify(cluster, { release: true, acceptLoss: (logs) => new Set(logs) }),
  };
}

test.each([
  ['after they were read', /\.entries$/, ['a', 'b', 'c']],
  ['before they were read', /\/objects\//, ['checkpoint']],
])('a point holds the entries or their checkpoint if they are trimmed %s', async (_, when, expected) => {
  const { deps, once, compact, restore } = await start();
  once(when, compact);
  await createNativePoint(deps);
  expect(await texts(await restore())).toEqual(expected);
});

test('creates no point if a trim overtakes every moment', async () => {
  const { deps, hooks, compact } = await start();
  hooks.before = async (key) => key.endsWith('/') && (await compact());
  await expect(createNativePoint(deps)).rejects.toMatchObject({ code: 'E_NO_INSTANT' });
  expect(await deps.points.list()).toEqual([]);
});

test('replaces a point whose entries are trimmed and pruned while it is written', async () => {
  const { deps, once, compact, restore } = await start();
  const { cluster, archive, points } = deps;
  once(/^restore-points.*json$/, async () => {
    await compact();
    await applyPrune(cluster, await planPruneBackups(cluster, { keep: 1 }, archive), archive);
  });
  await createNativePoint(deps, 'named');
  expect(await points.list()).toHaveLength(1);
  expect(await texts(await restore())).toEqual(['checkpoint']);
});

test('a slow point does not replace a point of a later moment as the latest', async () => {
  const { client, deps, once, restore } = await start();
  once(/\.entries$/, async () => {
    await client.append(payloads('d'));
    await createNativePoint(deps);
  });
  await createNativePoint(deps);
  expect(await texts(await restore())).toEqual(['a', 'b', 'c', 'd']);
});

test('a data backup that a trim overtakes saves the checkpoint', async () => {
  const { deps, once, compact } = await start();
  once(/\/objects\//, compact);
  expect(await backupData(deps, [LOG])).toMatchObject([{ outcome: 'done', from: 3n, upTo: 4n }]);
});

test('a data backup saves what readers get without the sequencer, and reports an unknown tail', async () => {
  const { world, client, deps } = await start();
  await client.reconfigure();
  await client.append(payloads('d'));
  await world.clock.sleep(1_000);
  (await world.sequencer()).kill();
  expect(await backupData(deps, [LOG])).toMatchObject([{ outcome: 'done', upTo: 4n, whole: 1 }]);
  for (const server of world.servers.values()) server.kill();
  expect(await backupData(deps, [LOG])).toMatchObject([
    { outcome: 'partly', unknownFrom: 3n, problem: { code: 'E_UNREACHABLE' } },
  ]);
});

test('a data backup is incomplete until a reconfiguration confirms the last acknowledged entries', async () => {
  const { world, client, deps } = await start();
  (await world.sequencer()).kill();
  expect(await backupData(deps, [LOG])).toMatchObject([{ outcome: 'partly', unknownFrom: 0n }]);
  await client.reconfigure();
  expect(await backupData(deps, [LOG])).toMatchObject([{ outcome: 'done', upTo: 3n }]);
});

describe.each(['sealed', 'open'])('the sequencer dies, and a copy has lost entries (%s)', (state) => {
  /** Position 4 was acknowledged, but no survivor knows that. */
  async function loseEntries() {
    const { world, client, deps } = await start();
    const sequencer = await world.sequencer();
    const [other] = (await world.members()).filter((member) => member !== sequencer);
    const rollBack = other.takeCopy();
    await client.append(payloads('d'));
    await client.append(payloads('e'));
    sequencer.kill();
    rollBack();
    if (state === 'sealed') await expect(client.reconfigure()).rejects.toThrow();
    return { reader: world.client(), deps };
  }

  test('a data backup is incomplete', async () => {
    const { deps } = await loseEntries();
    expect(await backupData(deps, [LOG])).toMatchObject([{ outcome: 'partly', unknownFrom: 4n }]);
  });

  test('a reader has not reached the end', async () => {
    const { reader } = await loseEntries();
    expect(await reader.unreadFrom(4n)).toMatchObject({ from: 4n });
  });

  test('the archive does not end the log before that position', async () => {
    const { reader, deps } = await loseEntries();
    const { segments } = await reader.refresh();
    const watch = new TailWatch(deps.cluster.logServers);
    await watch.poll(segments);
    expect(watch.bounds(segments[0]).limit).toBe(state === 'open' ? 5n : undefined);
  });
});

test('a loss fails backups until it is accepted, and is then carried with the entries on both sides', async () => {
  const { client, deps, loseTwo, accept, restore, latest } = await start();
  await loseTwo();
  await client.append(payloads('d'));
  const gaps = [{ from: 3n, to: 5n }];
  expect(await backupData(deps, [LOG])).toMatchObject([{ outcome: 'partly', missing: gaps }]);
  await expect(createNativePoint(deps)).rejects.toMatchObject({ code: 'E_UNREACHABLE' });
  await accept();
  expect(await backupData(deps, [LOG])).toMatchObject([{ outcome: 'done', upTo: 6n, missing: [], gaps }]);
  expect((await createNativePoint(deps)).warnings).toEqual([expect.stringContaining('3 to 5')]);
  expect(await comparePoint(deps.cluster, await latest())).toMatchObject({ problems: [], warnings: [] });
  const restored = await restore();
  expect(await texts(restored, { to: 3n })).toEqual(['a', 'b', 'c']);
  await expect(texts(restored)).rejects.toMatchObject({
    code: 'E_POSITIONS_LOST',
    hint: 'Continue reading at 5.',
  });
  expect(await texts(restored, { from: 5n })).toEqual(['d']);
});

test('a log that consists of a gap continues after it when restored', async () => {
  const { client, deps, loseTwo, accept, restore } = await start();
  await loseTwo();
  await accept();
  await client.trim(4n);
  await createNativePoint(deps);
  expect(await (await restore()).append(payloads('next'))).toMatchObject({ positions: [5n] });
});

/** Returns an edited point as the reader would find it in a repository. */
function readBack({ digest: _, ...point }) {
  return decodeRestorePoint(encodeDocument(withDigest(point))).value;
}

test('the live log reveals a point that agrees with its manifests but lacks entries', async () => {
  const { world, deps, latest, compact } = await start();
  await createNativePoint(deps);
  const point = await latest();
  const logs = point.logs.map((log) => ({ ...log, from: log.end, segments: [] }));
  const emptied = readBack({ ...point, logs, writtenBy: 'vlog-dr 0.5.0' });
  expect((await comparePoint(deps.cluster, emptied)).problems[0]).toContain('has positions 0 to 3');
  await compact();
  expect((await comparePoint(deps.cluster, emptied)).problems).toEqual([
    expect.stringContaining('restored empty'),
  ]);
  expect(await comparePoint(deps.cluster, point)).toEqual({
    ends: new Map([[LOG, 4n]]),
    problems: [],
    warnings: [],
  });
  world.metaStore.lose();
  expect(await comparePoint(deps.cluster, point)).toMatchObject({
    problems: [],
    warnings: [expect.stringContaining('cannot confirm')],
  });
});

test('a test restore without a point fails for a hole in the entries, but not for later entries', async () => {
  const { world, client, deps } = await start();
  const run = () => testRestore({ deps: deps.cluster, into: new MemoryMetaStore(), clock: world.clock });
  await backupData(deps, [LOG]);
  await client.append(payloads('d'));
  expect(await run()).toMatchObject({ verdict: 'ok', logs: [{ entries: { to: 3n, liveEnd: 4n } }] });
  for await (const named of deps.archive.names(LOG))
    if (named.kind === 'object' && named.object.from === 1n) await deps.archive.remove(named.key);
  expect(await run()).toMatchObject({
    verdict: 'mismatch',
    logs: [{ entries: { missing: [{ from: 1n, to: 2n }] } }],
  });
});

test.each([
  ['0.5.0', 0n, 'after', false],
  ['0.5.0', 1n, 'before', false],
  ['0.5.0', 1n, 'after', true],
  ['0.1.0', 2n, 'before', true],
  ['0.6.0', 1n, 'after', false],
  ['0.10.0', 1n, 'after', false],
])(
  'a point of %s that begins at %s, with a trim to 1 %s it, is doubtful: %s',
  async (version, from, trim, isDoubtful) => {
    const { world, client, deps, latest } = await start();
    await client.trim(1n);
    await createNativePoint(deps);
    const point = await latest();
    const doubt = await checkPointDoubt(
      world.repository,
      readBack({
        ...point,
        at: point.at + (trim === 'before' ? 60_000 : -60_000),
        writtenBy: `vlog-dr ${version}`,
        logs: point.logs.map((log) => ({ ...log, from })),
      }),
    );
    expect(doubt !== undefined).toBe(isDoubtful);
  },
);
