import { sha256 } from '../../../core/canonical.ts';
import { sumBy } from '../../../core/compare.ts';
import { DrError, isPortError, PortError } from '../../../core/errors.ts';
import { findExtent, type History } from '../../../core/restate/restore/history.ts';
import type { PartitionTable } from '../../../core/restate/values.ts';
import { withoutKnownDamage } from '../../../repository/checks/knownDamage.ts';
import type { Repository } from '../../../repository/repository.ts';
import { Bases, unwritableChunk } from '../../../repository/restate/bases/bases.ts';
import type { Base, BaseFile, BaseSnapshot } from '../../../repository/restate/bases/format.ts';
import { CHUNK_BYTES, listFiles } from '../../../repository/restate/bases/format.ts';
import { listChunkSizes, StoredChunks } from '../../../repository/restate/bases/storedChunks.ts';
import { isTakenDuring, readSnapshotTime } from '../../../repository/restate/records/moments.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { continuesBase } from '../../../repository/restate/records/restorable.ts';
import { encodeRegisters } from '../../../repository/restate/registerSet.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { withProgress } from '../../../system/progress.ts';
import { retry } from '../../../system/retry.ts';
import { RollbackGuard, staleSnapshotError } from '../archive/rollbacks.ts';
import { ClusterClock } from '../client/clusterClock.ts';
import type { BackedUpRestate } from '../context.ts';
import { decodeSet } from '../format/decode.ts';
import { decodeSnapshotFiles, type SnapshotFile } from '../format/partitionSnapshots.ts';
import { publishOrigins } from '../moments/unlisted.ts';
import { readNewest } from '../observe/partitionSnapshots.ts';
import { backUpSettings } from './nodeSettings.ts';
import { takeSet } from './registerSets.ts';

const PARTITIONS_AT_A_TIME = 4;
/** A partition refuses a snapshot while another one is in progress, and while it changes its leader. */
const RETRYING = { forMs: 30_000, everyMs: 500 };
const COPY_TRIES = 3;

/**
 * Takes a snapshot of every partition and copies it into the repository, because Restate prunes its own
 * snapshots. The logs keep accepting records. A restore from the base also needs the archived records of each
 * log from `from` on. `confirm` runs before the base is written, and may throw to prevent that.
 */
export async function takeBase(
  context: BackedUpRestate & { readonly history?: number },
  id: string,
  confirm?: (base: Omit<Base, 'digest'>) => Promise<void>,
): Promise<Base> {
  const { cluster, expected, history, writtenBy } = context;
  const clock = new ClusterClock(context);
  const { owner, set, source, because } = await takeSet(cluster, expected);
  const partitions = decodeSet('store', 'the store', set).set.table?.partitions ?? [];
  if (source !== 'store' || partitions.length === 0)
    throw new DrError('E_METASTORE_UNAVAILABLE', {
      message:
        `Cannot read the partitions from the metadata store (${because ?? 'it lists none'}). ` +
        'No base was written.',
      hint: 'Run `vlog-dr assess`.',
    });
  const bases = await openForWriting(context.repository, owner.fingerprint);
  const begunAt = await clock.read();
  const snapshots = await copySnapshots({ ...context, clock }, bases, { partitions, begunAt });
  const readTails = (): Promise<bigint[]> =>
    Promise.all(
      partitions.map(async ({ logId }) => (await retry(clock, RETRYING, () => cluster.findTail(logId))).lsn),
    );
  const settled = await readTails();
  // The registers must include every deployment that a snapshot refers to, and none that is later than the
  // base.
  const registers = encodeRegisters(new Map([...set, ...(await takeSet(cluster, expected)).set]));
  const ends = await readTails();
  const at = await clock.read();
  const base: Omit<Base, 'digest'> = {
    schemaVersion: 1,
    kind: 'restate-base',
    id,
    cluster: { name: owner.name, fingerprint: String(owner.fingerprint) },
    at,
    begunAt,
    ...(history !== undefined && { history }),
    logs: partitions.map(({ logId }, index) => {
      const snapshot = snapshots[index];
      return {
        logId,
        from: (snapshot?.lsn ?? 0n) + 1n,
        settled: settled[index] ?? 1n,
        end: ends[index] ?? 1n,
        ...(snapshot && { snapshot }),
      };
    }),
    registers,
    writtenBy,
  };
  await confirm?.(base);
  await backUpSettings(context, owner.fingerprint);
  const written = await bases.write(base);
  await context.snapshotCache?.fill(context, bases, written);
  return written;
}

/** Hides the chunks that any check has found damaged by now, so that a new base uploads them again. */
export async function openForWriting(repository: Repository, fingerprint: bigint): Promise<Bases> {
  return new Bases(await withoutKnownDamage(repository, fingerprint), fingerprint);
}

interface SnapshotTransfer {
  readonly source: Repository;
  readonly bases: Bases;
  readonly stored: StoredChunks;
  /**
   * The files of the newest base, by identity. RocksDB never changes a file, so these are not downloaded
   * again.
   */
  readonly known: ReadonlyMap<string, BaseFile>;
  readonly advance: (bytes: number) => void;
  readonly signal: AbortSignal | undefined;
}

interface SnapshotRequest {
  readonly partitions: PartitionTable['partitions'];
  /** The nodes' time before this call. */
  readonly begunAt: number;
  /** An existing snapshot is used if it is at most this many records behind its log. */
  readonly reuseWithin?: bigint;
}

/** Returns a copy of a snapshot of each partition, or none if Restate has no snapshot destination. */
export async function copySnapshots(
  context: BackedUpRestate,
  bases: Bases,
  { partitions, begunAt, reuseWithin }: SnapshotRequest,
): Promise<BaseSnapshot[]> {
  const { partitionSnapshots: source, cluster, clock, signal } = context;
  if (source === undefined) return [];
  const newest = (await bases.list()).at(-1);
  if (newest === undefined) await publishOrigins(source, bases.repository);
  const previous = newest && (await bases.read(newest));
  const files = previous !== undefined && 'base' in previous ? listFiles(previous.base) : [];
  const known = new Map(files.map((file) => [file.identity, file]));
  const stored = await StoredChunks.list(bases);
  const guard = new RollbackGuard(context);
  const archive = new RecordArchive(bases.repository, bases.fingerprint);
  const snapshots = await TaskPool.each(partitions, PARTITIONS_AT_A_TIME, async ({ id, logId }) => {
    const existing = reuseWithin === undefined ? undefined : await readNewest(source, id);
    const tail = existing && (await retry(clock, RETRYING, () => cluster.findTail(logId))).lsn;
    const isRecent = existing !== undefined && (tail ?? 0n) - existing.lsn <= (reuseWithin ?? 0n);
    for (let takesNew = !isRecent; ; takesNew = true) {
      if (takesNew) await retry(clock, { ...RETRYING, signal }, () => cluster.snapshotPartition(id));
      const snapshot = await retry(clock, RETRYING, () => describeNewest(source, id), wasPruned);
      const isOld = (readSnapshotTime(snapshot) ?? begunAt) < begunAt;
      const verdict = isOld ? await guard.checkSnapshot(logId, snapshot, archive) : 'valid';
      if (verdict === 'valid') return snapshot;
      if (verdict === 'unchecked') return { ...snapshot, isUnchecked: true as const };
      if (takesNew) throw staleSnapshotError(source.url, id, snapshot.lsn);
    }
  });
  const total = sumBy(snapshots, (snapshot) => sumBy(snapshot.files, ({ bytes }) => bytes));
  return await withProgress(context, { title: 'copying the snapshots', total, unit: 'bytes' }, (advance) =>
    TaskPool.each(snapshots, PARTITIONS_AT_A_TIME, (snapshot) =>
      copySnapshot({ source, bases, stored, known, advance, signal }, snapshot),
    ),
  );
}

interface SourceSnapshot extends Omit<BaseSnapshot, 'files'> {
  readonly partitionId: number;
  readonly path: string;
  readonly files: readonly SnapshotFile[];
}

async function describeNewest(source: Repository, partitionId: number): Promise<SourceSnapshot> {
  const newest = await readNewest(source, partitionId);
  if (newest === undefined)
    throw new DrError('E_CONFIG', {
      message:
        `Restate took a snapshot of partition ${partitionId}, but ${source.url} has none. ` +
        'No base was written.',
      hint:
        'Set `partitionSnapshots` to the location that `worker.snapshots.destination` ' +
        'names in Restate’s configuration.',
    });
  const key = `${partitionId}/${newest.path}/metadata.json`;
  const bytes = (await source.get(key)) ?? throwPruned(key);
  const files = decodeSnapshotFiles(bytes);
  if (files.ok)
    return { ...newest, partitionId, metadata: new TextDecoder().decode(bytes), files: files.value };
  throw new DrError('E_BAD_SNAPSHOT', {
    message: `${key} in ${source.url} cannot be used. ${files.problem} No base was written.`,
  });
}

/** If Restate replaces the snapshot while it is being copied, this continues with the newer one. */
async function copySnapshot(copying: SnapshotTransfer, first: SourceSnapshot): Promise<BaseSnapshot> {
  const known = new Map(copying.known);
  let snapshot = first;
  for (let tries = 1; ; tries += 1) {
    const { id, lsn, metadata, isUnchecked, partitionId, path } = snapshot;
    try {
      const files: BaseFile[] = [];
      for (const { sharedKey, ...file } of snapshot.files) {
        const key = `${partitionId}/${sharedKey ?? `${path}/${file.name}`}`;
        const copied = await copyFile({ ...copying, known }, key, file);
        known.set(copied.identity, copied);
        files.push(copied);
      }
      return { id, lsn, metadata, ...(isUnchecked && { isUnchecked }), files };
    } catch (error) {
      if (!wasPruned(error) || tries === COPY_TRIES) throw error;
      snapshot = await describeNewest(copying.source, partitionId);
    }
  }
}

async function copyFile(copying: SnapshotTransfer, key: string, file: SnapshotFile): Promise<BaseFile> {
  const { bases, stored, advance } = copying;
  const known = copying.known.get(file.identity);
  if (known !== undefined && stored.holdsFile(known)) {
    advance(file.bytes);
    return known;
  }
  for (const chunkBytes of listChunkSizes(file.bytes)) {
    const chunks = await storeChunks(copying, readChunks(copying.source, key, file.bytes, chunkBytes));
    if (chunks !== undefined) return { ...file, chunks };
  }
  throw unwritableChunk(bases, key);
}

/** Returns the digests, or `undefined` if a chunk cannot be written. */
async function storeChunks(
  { stored, advance, signal }: SnapshotTransfer,
  content: AsyncIterable<Uint8Array>,
): Promise<string[] | undefined> {
  const chunks: string[] = [];
  let copied = 0;
  for await (const bytes of content) {
    signal?.throwIfAborted();
    const digest = sha256(bytes);
    if (!(await stored.store(bytes, digest))) {
      advance(-copied);
      return undefined;
    }
    chunks.push(digest);
    copied += bytes.length;
    advance(bytes.length);
  }
  return chunks;
}

/** A store without ranged reads delivers the whole file at once. */
async function* readChunks(
  source: Repository,
  key: string,
  size: number,
  chunkBytes: number,
): AsyncIterable<Uint8Array> {
  const isRanged = size > CHUNK_BYTES && source.getRange !== undefined;
  const whole = isRanged ? undefined : ((await source.get(key)) ?? throwPruned(key));
  for (let from = 0; from < size; from += chunkBytes) {
    const length = Math.min(chunkBytes, size - from);
    const bytes =
      whole?.subarray(from, from + chunkBytes) ??
      (await source.getRange?.(key, { from, length })) ??
      throwPruned(key);
    if (bytes.length !== length)
      throw new PortError('corrupt', { subject: `get ${key}`, message: `its size is not ${size} bytes` });
    yield bytes;
  }
}

function throwPruned(key: string): never {
  throw new PortError('notFound', {
    subject: `get ${key}`,
    message: 'Restate deleted the snapshot before it was copied; raise `worker.snapshots.num-retained`',
  });
}

function wasPruned(error: unknown): boolean {
  return isPortError(error, 'notFound');
}

/**
 * Takes a base, and writes it only if the record archive is still in the history `number` afterwards, and
 * continues it. `awaitArchive` returns the current history once that history is complete up to the given
 * time.
 *
 * A base must not be written before the archive has caught up with it. Otherwise a recovery could end a log
 * between the end of the archive and the end of the base, and the history would then continue with records
 * that do not match the base.
 */
export async function takeContinuedBase(
  context: BackedUpRestate,
  { id, history: number }: { readonly id: string; readonly history: number },
  awaitArchive: (at: number) => Promise<History | undefined>,
): Promise<Base> {
  return await takeBase({ ...context, history: number }, id, async (base) => {
    const confirm = async (): Promise<void> => {
      const history = await awaitArchive(base.at);
      if (history === undefined || !continuesBase(history, base)) throw explainMismatch(base, history);
    };
    if (!(await new RollbackGuard(context).keepsEnds(base.logs, confirm, base.at)))
      throw new DrError('E_BAD_DATA', { message: 'A log went back in time while the base was being taken.' });
  });
}

function explainMismatch(base: Omit<Base, 'digest'>, history: History | undefined): DrError {
  if (history === undefined || !isTakenDuring(base, history))
    return new DrError('E_BAD_DATA', {
      message: 'The record archive fell behind or began a new history while the base was being taken.',
    });
  const log = base.logs.find(({ logId, from }) => (findExtent(history, logId)?.from ?? from + 1n) > from);
  if (log !== undefined && log.snapshot === undefined)
    return new DrError('E_CONFIG', {
      message:
        `The first records of log ${log.logId} are no longer available, ` +
        'so a restore needs a snapshot of its partition.',
      hint:
        'Give Restate a `worker.snapshots.destination`, ' +
        'and set `partitionSnapshots` to the same location.',
    });
  return new DrError('E_BAD_DATA', {
    message: 'The archived records do not continue the snapshots yet, because a partition is behind its log.',
  });
}
