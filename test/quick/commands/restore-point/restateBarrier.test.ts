import { expect, test } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { isWithheld, withheld } from '../../../../src/core/restate/rebuild/atPoint.ts';
import {
  CHAINS,
  type Chains,
  PARTITIONS,
  type Replication,
  type Segment,
} from '../../../../src/core/restate/values.ts';
import { newestPoint } from '../../../../src/engines/assess/backups.ts';
import { pauseLogs, resumeLogs } from '../../../../src/engines/restate/backup/barrier.ts';
import { createRestatePoint } from '../../../../src/engines/restate/backup/createPoint.ts';
import { verifyRestatePoint } from '../../../../src/engines/restate/backup/pointVolumes.ts';
import type { RestateCluster } from '../../../../src/engines/restate/cluster.ts';
import { decodeChains } from '../../../../src/engines/restate/format/decode.ts';
import {
  encodeChains,
  encodePartitionTable,
  registerValue,
} from '../../../../src/engines/restate/format/encode.ts';
import { findDamagedChunks, readBase } from '../../../../src/engines/restate/moments/source.ts';
import { watchDamage } from '../../../../src/repository/checks/reportDamage.ts';
import { Bases, listChunks } from '../../../../src/repository/restate/bases/bases.ts';
import { SetBackups } from '../../../../src/repository/restate/registerSets.ts';
import { RestorePoints } from '../../../../src/repository/restorePoints.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { MemoryRepository } from '../../../support/memory/repository.ts';
import { copy, FINGERPRINT, REPLICATION, segment } from '../../../support/restate/evidence.ts';
import { exists, registersOfThree, standingCluster } from '../../../support/restate/standingCluster.ts';
import { sampleRecords } from '../../../support/restateRecords.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

/**
 * Models three logs under load. Each leader extends its log as soon as it is sealed, if the settings allow a
 * new segment.
 */
class BusyCluster {
  chains: Chains = {
    version: 1,
    logs: new Map([0, 1, 2].map((id) => [id, [segment(id, 0, 1n)]])),
    defaultReplication: REPLICATION,
  };
  /** If true, the leader of log 0 never learns of new settings. */
  hasDeafLeader = false;
  /**
   * Selects, by number, the settings change that fails as if its caller had been killed. With 0, no change
   * fails.
   */
  isKilledAt = 0;
  #settingsSet = 0;

  port(): RestateCluster {
    const read = async () => ({ version: this.chains.version, bytes: encodeChains(this.chains) });
    return {
      registers: {
        get: read,
        readAll: async () => new Map([[CHAINS, await read()]]),
        versions: async () => new Map([[CHAINS, this.chains.version]]),
      },
      observe: async () => [],
      answers: async () => ({ state: 'yes' }),
      seal: async ({ logId }: { logId: number }) => this.#seal(logId),
      setReplication: async ({ log }: { log: Replication }) => this.#set(log),
    } as unknown as RestateCluster;
  }

  #set(defaultReplication: Replication): void {
    this.#settingsSet += 1;
    if (this.#settingsSet === this.isKilledAt) throw new Error('killed');
    this.chains = { ...this.chains, defaultReplication, version: this.chains.version + 1 };
    for (const logId of this.chains.logs.keys()) this.#extend(logId);
  }

  #seal(logId: number): void {
    const segments = this.chains.logs.get(logId) ?? [];
    const last = segments.at(-1);
    if (last?.kind !== 'replicated') return;
    this.#write(logId, [
      ...segments,
      { kind: 'sealed', index: last.index, base: last.base + 10n, permanent: false },
    ]);
    this.#extend(logId);
  }

  #extend(logId: number): void {
    const segments = this.chains.logs.get(logId) ?? [];
    const mark = segments.at(-1);
    const isDeaf = this.hasDeafLeader && logId === 0;
    if (mark?.kind !== 'sealed' || (isWithheld(this.chains.defaultReplication ?? {}) && !isDeaf)) return;
    this.#write(logId, [...segments.slice(0, -1), segment(logId, mark.index + 1, mark.base)]);
  }

  #write(logId: number, segments: readonly Segment[]): void {
    const logs = new Map([...this.chains.logs, [logId, segments]]);
    this.chains = { ...this.chains, logs, version: this.chains.version + 1 };
  }
}

function attempt(cluster: BusyCluster, clock = new VirtualClock()) {
  return pauseLogs({
    cluster: cluster.port(),
    clock,
    reporter: silentReporter,
    watch: async () => () => {},
  });
}

test('pauses all busy logs at the same time, and then resumes them with their original settings', async () => {
  const cluster = new BusyCluster();
  const { ends, registers, tries } = await attempt(cluster);
  expect(ends).toEqual(new Map([0, 1, 2].map((id) => [id, 11n])));
  expect(tries).toBe(1);
  const kept = decodeChains(registers.get(CHAINS)?.bytes ?? new Uint8Array());
  expect(kept).toMatchObject({ ok: true, value: { defaultReplication: REPLICATION } });
  expect(cluster.chains.defaultReplication).toEqual(REPLICATION);
  for (const segments of cluster.chains.logs.values()) expect(segments.at(-1)?.kind).toBe('replicated');
});

test('fails with E_NO_INSTANT and restores the settings when a log resumes too early', async () => {
  const cluster = new BusyCluster();
  cluster.hasDeafLeader = true;
  await expect(attempt(cluster)).rejects.toMatchObject({ code: 'E_NO_INSTANT' });
  expect(cluster.chains.defaultReplication).toEqual(REPLICATION);
});

test('restores the original settings after an earlier attempt was killed while the logs were paused', async () => {
  const cluster = new BusyCluster();
  cluster.isKilledAt = 2;
  await expect(attempt(cluster)).rejects.toThrow('killed');
  expect(isWithheld(cluster.chains.defaultReplication ?? {})).toBe(true);
  await attempt(cluster);
  expect(cluster.chains.defaultReplication).toEqual(REPLICATION);
});

test('resumeLogs restores the settings after a killed attempt, without creating a point', async () => {
  const cluster = new BusyCluster();
  cluster.isKilledAt = 2;
  await expect(attempt(cluster)).rejects.toThrow('killed');
  const parts = { cluster: cluster.port(), clock: new VirtualClock(), reporter: silentReporter };
  expect(await resumeLogs(parts)).toBe(true);
  expect(cluster.chains.defaultReplication).toEqual(REPLICATION);
  for (const segments of cluster.chains.logs.values()) expect(segments.at(-1)?.kind).toBe('replicated');
  expect(await resumeLogs(parts)).toBe(false);
});

/** A cluster whose nodes report no partitions, and a request for a point without a snapshot destination. */
function preparePoint() {
  const busy = new BusyCluster();
  const { registers, ...port } = busy.port();
  const partitions = [0, 1, 2].map((id) => ({ id, logId: id, from: BigInt(id), to: BigInt(id) }));
  const table = { version: 1, bytes: encodePartitionTable({ version: 1, partitions }) };
  const others = new Map([...registersOfThree(), [PARTITIONS, table]]);
  const readAll = async () => new Map([...others, ...(await registers.readAll())]);
  const versions = async () => new Map([...(await readAll())].map(([key, { version }]) => [key, version]));
  const cluster = {
    ...port,
    partitions: async () => undefined,
    snapshotRepository: async () => 'unknown',
    registers: { ...registers, description: { kind: 'restate' }, readAll, versions },
    settings: async () => [],
    digest: async () => [exists(1n, 9998n)],
    applicationSettings: async () => [],
    records: {
      read: async (_: string, { from, to }: { from: bigint; to: bigint }) => ({
        records: sampleRecords(0, from, to + 1n).map(({ lsn, createdAt, keys, body }) => ({
          offset: lsn,
          createdAtNs: createdAt,
          keys,
          body,
        })),
        next: to + 1n,
      }),
    },
    readTime: async () => Date.now(),
    admins: async () => [{ address: 'http://n1:9070' }],
    locateStore: async () => ({ is: 'configured' }),
    observe: async () => {
      const nodes = await standingCluster({ held: { 1: [], 2: [], 3: [] }, tail: 1n }).observe();
      const current = await versions();
      return nodes.map(({ address, answer }) => ({
        address,
        answer: { ...answer, caches: new Map(), ident: { ...answer.ident, versions: current } },
      }));
    },
    copies: async (_: string, ids: bigint[]) =>
      ids
        .filter((id) => id % (1n << 32n) < 9n && id < 3n << 32n)
        .map((logletId) => ({ ...copy(0, 0, 'sealed 9999/9999'), logletId })),
  } as unknown as RestateCluster;
  const clock = new VirtualClock();
  const repository = new MemoryRepository();
  const deps = { cluster, clock, reporter: silentReporter, watch: async () => () => {} };
  const request = {
    points: new RestorePoints(repository),
    backups: new SetBackups({ repository, clock, writtenBy: 'a test' }),
    expected: { name: 'lab' },
    writtenBy: 'a test',
  };
  const copying = { ...deps, ...request, repository };
  return { deps, cluster, repository, request: { ...request, copying, id: '01ARZ3NDEKTSV4RRFFQ69G5FAV' } };
}

test('records the snapshots of all partitions even if no node reports on them in time', async () => {
  const { deps, cluster, request } = preparePoint();
  const withoutAdmin = {
    ...cluster,
    admins: async () => [{ address: 'http://n1:9070', problem: 'ENOTFOUND' }],
  };
  await expect(createRestatePoint({ ...deps, cluster: withoutAdmin }, request)).rejects.toMatchObject({
    code: 'E_UNREACHABLE',
  });
  expect((await createRestatePoint(deps, request)).warnings).toEqual([
    expect.stringContaining('No node reports'),
  ]);
  const other = { ...request, id: '01ARZ3NDEKTSV4RRFFQ69G5FAW', partitionSnapshots: new MemoryRepository() };
  expect((await createRestatePoint(deps, other)).warnings).toEqual([]);
  expect(await request.points.find('latest')).toMatchObject({
    partitionSnapshots: [{ partitionId: 0 }, { partitionId: 1 }, { partitionId: 2 }],
  });
});

test('the backup of the registers includes the segments that a point has added', async () => {
  const { deps, cluster, request } = preparePoint();
  await createRestatePoint(deps, request);
  const { document } = await request.backups.find(FINGERPRINT);
  expect(document.set.get(CHAINS).version).toBe((await cluster.registers.get(CHAINS)).version);
});

test('a point of a cluster without a snapshot destination holds every record', async () => {
  const { deps, repository, request } = preparePoint();
  const { point, needsVolumes } = await createRestatePoint(deps, request);
  const bases = new Bases(repository, FINGERPRINT);
  const { logs } = await readBase(bases, bases.refOf(point.base));
  expect(logs).toMatchObject([0, 1, 2].map((logId) => ({ logId, records: [{ from: 1n, to: 11n }] })));
  expect(needsVolumes).toBe(false);
});

test.each(['cut short', 'found damaged by a read'])(
  'a point uploads a chunk again that was %s',
  async (fault) => {
    const { deps, repository, request } = preparePoint();
    const bases = new Bases(repository, FINGERPRINT);
    await createRestatePoint(deps, request);
    const [digest] = await bases.storedChunks();
    const bytes = await bases.readChunk(digest);
    await repository.put(bases.chunkKey(digest), fault === 'cut short' ? bytes.subarray(1) : bytes.reverse());
    if (fault !== 'cut short') {
      const watch = watchDamage(repository);
      await expect(new Bases(watch.repository, FINGERPRINT).readChunk(digest)).rejects.toThrow();
      await watch.save(deps);
    }

    const again = preparePoint();
    const copying = { ...again.request.copying, repository };
    const { point } = await createRestatePoint(again.deps, {
      ...again.request,
      copying,
      id: '01ARZ3NDEKTSV4RRFFQ69G5FAW',
    });
    expect(listChunks(await readBase(bases, bases.refOf(point.base)))).toContain(digest);
    expect(await findDamagedChunks(bases, bases.refOf(point.base))).toEqual([]);
  },
);

test.each(['snapshots', 'records'])('writes no point if its %s cannot be copied', async (part) => {
  const { deps, cluster, request } = preparePoint();
  const fail = () => Promise.reject(new PortError('unavailable', { subject: 'get', message: 'no reply' }));
  const fault =
    part === 'snapshots'
      ? { partitionSnapshots: Object.assign(new MemoryRepository(), { get: fail }) }
      : { cluster: { ...cluster, records: { read: fail } } };
  const copying = { ...request.copying, ...fault };
  await expect(createRestatePoint(deps, { ...request, copying })).rejects.toMatchObject({
    code: 'E_NOT_RESTORABLE',
    message: expect.stringMatching(/could not be copied.*No restore point was written/),
  });
  expect(await request.points.list()).toEqual([]);
  expect(await resumeLogs(deps)).toBe(false);
});

test('a point that an earlier release wrote without its data fails verification', async () => {
  const { deps, cluster, request } = preparePoint();
  const { base: _, ...point } = (await createRestatePoint(deps, request)).point;
  const context = { name: 'lab', cluster, processControl: { controlledBy: 'operator', locations: [] } };
  const { problems } = await verifyRestatePoint(context, { point, repository: 'file:///points' });
  expect(problems).toEqual([expect.stringContaining('only from copies of the nodes’ volumes')]);
  const repository = new MemoryRepository();
  await new RestorePoints(repository).write(point);
  expect((await newestPoint(repository, FINGERPRINT, point.at)).restorePoint?.problems).toHaveLength(1);
});

test("rebuilds chains that were backed up during a pause with the operator's original settings", () => {
  const logs = new Map([[0, [segment(0, 0, 1n)]]]);
  const bytes = encodeChains({ version: 7, logs, defaultReplication: withheld(REPLICATION) });
  const found = decodeChains(bytes);
  if (!found.ok) throw new Error(found.problem);
  expect(found.value).toMatchObject({ defaultReplication: REPLICATION, isWithheld: true });
  const content = {
    kind: 'chains',
    base: { version: 7, bytes },
    chains: found.value,
    made: new Set([0]),
  } as const;
  const register = registerValue({ key: CHAINS, version: 8, content, from: 'a backup' });
  expect(decodeChains(register.bytes)).toEqual({
    ok: true,
    value: { version: 8, logs, defaultReplication: REPLICATION },
  });
});
