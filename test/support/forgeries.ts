import { crc32c, toJson } from '../../src/core/codec/common.ts';
import { logId, recoveryId, serverId } from '../../src/core/ids.ts';
import type { Entry } from '../../src/core/native/chain.ts';
import { listRetained, retainObjects } from '../../src/engines/common/signers.ts';
import { segmentKey } from '../../src/repository/native/data/format.ts';
import { LogArchive } from '../../src/repository/native/data/logArchive.ts';
import { Snapshots } from '../../src/repository/native/snapshots/snapshots.ts';
import type { Repository } from '../../src/repository/repository.ts';
import { SetBackups } from '../../src/repository/restate/registerSets.ts';
import { RestorePoints } from '../../src/repository/restorePoints.ts';
import { PrivateKey, PublicKey } from '../../src/repository/signed/key.ts';
import { SignedRepository } from '../../src/repository/signed/signedRepository.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster } from './cluster.ts';
import { MemoryMetaStore } from './memory/metaStore.ts';
import { MemoryRepository } from './memory/repository.ts';
import { operationsOn, planned } from './recovery.ts';
import { collect } from './snapshots.ts';

/** `OLD` was stolen and has been revoked, `NEW` is trusted now, and `STRANGER` was never trusted. */
export const OLD = PrivateKey.generate().key;
export const NEW = PrivateKey.generate().key;
export const STRANGER = PrivateKey.generate().key;
export const publicHalf = (key: PublicKey): PublicKey => PublicKey.parse(key.text) as PublicKey;

const RESTATE = { name: 'restate', fingerprint: 77n };
const PLACES = ['repository.json', 'clusters/', 'restore-points/', 'restate/'];

export interface SignedWorld {
  readonly world: TestCluster;
  /** The underlying repository without signature checks, as an attacker can access it. */
  readonly below: MemoryRepository;
}

/**
 * Creates a cluster whose repository holds every kind of object, all signed with a key that has since been
 * revoked. Its MetaStore is lost and its unreachable servers could host a successor, so only the repository
 * can prove that no successor exists.
 */
export async function signedWorld(): Promise<SignedWorld> {
  const below = new MemoryRepository();
  const repository = new SignedRepository(below, { trusted: [OLD], own: OLD });
  const world = await TestCluster.start({ repository, snapshots: 'required' });
  const log = world.client();
  await log.reconfigure({ servers: ['s1', 's2', 's3'].map(serverId) });
  await log.append(payloads('a', 'b', 'c'));
  await writeRest(world, repository, { says: 'true', at: 1_000, number: 1 });
  const signed = new SignedRepository(below, { trusted: [publicHalf(OLD), NEW], own: NEW });
  const signers = { raw: below, signed, prefixes: PLACES };
  const { objects } = await listRetained(signers, OLD.text);
  await retainObjects(signers, { revoked: OLD.text, objects, writtenAt: 1, writtenBy: 'a test' });
  for (const name of ['s3', 's4', 's5']) world.server(name).kill();
  return { world, below };
}

interface Said {
  readonly says: string;
  readonly at: number;
  readonly number: number;
}

/**
 * Writes forged objects of every kind. It models an attacker who has this software and full knowledge of the
 * cluster.
 */
export async function writeLies(world: TestCluster, repository: Repository): Promise<void> {
  const snapshots = snapshotsIn(world, repository);
  const chain = await world.metaStore.get(LOG);
  if (chain === undefined) throw new Error('no chain');
  const lie = { ...chain, version: chain.version + 1, trimPoint: 3n };
  await snapshots.ensureSnapshot(lie, { fillGaps: true });
  await snapshots.ensureSnapshot({ ...lie, logId: logId('2') }, { fillGaps: true });
  await snapshots.fence(LOG, {
    number: 9_007_199_254_740_990,
    recoveryId: recoveryId(`01J${'F'.repeat(23)}`),
  });
  await writeRest(world, repository, { says: 'forged', at: 2_000, number: 9_007_199_254_740_991 });
}

/** Writes every kind of object except chain snapshots. */
async function writeRest(
  world: TestCluster,
  repository: Repository,
  { says, at, number }: Said,
): Promise<void> {
  const snapshots = snapshotsIn(world, repository);
  const chain = await world.metaStore.get(LOG);
  const segment = chain?.segments.at(-1);
  if (chain === undefined || segment === undefined) throw new Error('no chain');
  await snapshots.claimGeneration({ number, recoveryId: recoveryId(`01J${'F'.repeat(23)}`) });
  await snapshots.saveConfig(`logServers: ${says}`);
  await snapshots.keepDivergent(chain);
  const archive = new LogArchive({ repository, clusterId: CLUSTER_ID });
  const object = await archive.putObject(LOG, segment.logletId, entriesThatSay(says));
  const span = { from: object.from, to: object.to };
  await archive.putManifest(LOG, { ...segment, end: object.to }, { spans: [span], objects: [object] });
  const generation = { generation: chain.generation, version: chain.version };
  await new RestorePoints(repository).write({
    ...({ schemaVersion: 1, kind: 'restore-point', engine: 'native' } as const),
    id: `01J${String(at).padStart(23, '0')}`,
    at,
    pauseMs: 1,
    writtenBy: says,
    cluster: { name: 'test', id: CLUSTER_ID },
    logs: [{ logId: LOG, end: object.to, from: 0n, chain: generation, segments: [] }],
  });
  const sets = new SetBackups({
    repository,
    clock: { now: () => at, sleep: async () => {} },
    writtenBy: says,
  });
  await sets.write(RESTATE, new Map([['chains', { version: at, bytes: Buffer.from(says) }]]), 'store');
}

function entriesThatSay(says: string): Entry[] {
  return ['a', 'b', 'c'].map((text, index) => {
    const payload = Buffer.from(`${text} ${says}`);
    return { position: BigInt(index), payload, crc: crc32c(payload) };
  });
}

/**
 * Returns, as text, everything that a reader would take from this repository: verdicts, entries and
 * addresses.
 */
export async function whatIsBelieved(world: TestCluster, repository: Repository): Promise<string> {
  const snapshots = snapshotsIn(world, repository);
  const into = new MemoryMetaStore();
  const plan = await planned(operationsOn(world, { metaStore: into, snapshots }), { into });
  const archive = new LogArchive({ repository, clusterId: CLUSTER_ID });
  const manifests = await archive.segments(LOG);
  const entries: string[] = [];
  for (const { logletId } of manifests)
    for (const object of await archive.objects(LOG, logletId))
      for (const { payload } of await archive.readObject(LOG, logletId, object))
        entries.push(new TextDecoder().decode(payload));
  const points = new RestorePoints(repository);
  const sets = new SetBackups({ repository, clock: world.clock, writtenBy: 'a test' });
  const logs = plan.logs.map(({ logId, verdict, decision, endProof, trimPoint, segments, version }) => ({
    logId,
    verdict,
    decision,
    endProof,
    trimPoint,
    version,
    segments: segments.map(({ logletId, start }) => ({ logletId, start })),
  }));
  return toJson(
    {
      logs,
      number: plan.generation.number,
      entries,
      manifests: await Promise.all(
        manifests.map((ref) => archive.manifest(segmentKey(CLUSTER_ID, LOG, ref), ref.digest)),
      ),
      repositoryId: await snapshots.repositoryId(),
      config: await snapshots.loadConfig(),
      documents: (await collect(snapshots.documents(LOG))).map(({ ref }) => ref),
      point: await points.find('latest', CLUSTER_ID),
      registers: (await sets.find(RESTATE.fingerprint))?.document.writtenBy,
    },
    1,
  );
}

export function snapshotsIn(world: TestCluster, repository: Repository): Snapshots {
  const { clock, random } = world;
  return new Snapshots({ repository, clusterId: CLUSTER_ID, clock, random, writtenBy: 'a test' });
}

export async function copyOf(repository: MemoryRepository): Promise<MemoryRepository> {
  const copy = new MemoryRepository('copy');
  for await (const name of repository.list(''))
    await copy.put(name, (await repository.get(name)) ?? new Uint8Array());
  return copy;
}
