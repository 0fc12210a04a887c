import { sumBy } from '../../../core/compare.ts';
import { DrError } from '../../../core/errors.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import type { ArchivedRecord } from '../../../core/restate/history.ts';
import { RULES, SCHEMA } from '../../../core/restate/values.ts';
import type { SetBackups } from '../../../repository/registerSets.ts';
import { type BaseRef, type Bases, listChunks } from '../../../repository/restateBases/Bases.ts';
import { type Base, type BaseLog, listFiles } from '../../../repository/restateBases/format.ts';
import { ArchiveDamage, type HistoryReader } from '../../../repository/restateRecords/HistoryReader.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Clock, Reporter } from '../../../system/ports.ts';
import { withProgress } from '../../../system/progress.ts';
import { readCopiedRecords } from '../pointRecords.ts';

/** The data from which a cluster is restored: a base, and the history of the archive that continues it. */
export interface Source {
  readonly bases: Bases;
  readonly base: Base;
  readonly archive?: HistoryReader | undefined;
}

export interface Progress {
  readonly reporter: Pick<Reporter, 'stage'>;
  readonly clock: Clock;
}

/** An object of the repository that is missing or damaged. */
export interface Damage {
  readonly key: string;
  /** Full sentences, which name the object. */
  readonly message: string;
}

/** Rethrows any error that is not about one object of the repository. */
export function toDamage(error: unknown): Damage {
  if (error instanceof ArchiveDamage) return describeDamage(error.damage);
  const key = error instanceof DrError && error.code === 'E_BAD_DATA' ? error.context?.key : undefined;
  if (typeof key === 'string') return { key, message: (error as DrError).message };
  throw error;
}

export function describeDamage({ key, problem }: { readonly key: string; readonly problem: string }): Damage {
  return { key, message: `${key} cannot be used. ${problem}` };
}

/** Throws `E_BAD_DATA` if the base is missing or damaged. */
export async function readBase(bases: Bases, ref: BaseRef): Promise<Base> {
  const item = await bases.read(ref);
  if ('base' in item) return item.base;
  const { key, message } = describeDamage({ key: ref.key, problem: item.problem });
  throw new DrError('E_BAD_DATA', { message, context: { key } });
}

/** Yields the records of a log from the base's snapshot up to `end`, which must not be below the base's own end. */
export async function* readRecords(
  { bases, base, archive }: Source,
  log: BaseLog,
  end: bigint,
): AsyncIterable<readonly ArchivedRecord[]> {
  yield* readCopiedRecords(bases, log);
  const from = log.records === undefined ? log.from : log.end;
  if (from >= end) return;
  if (archive !== undefined) return yield* archive.read(log.logId, { from, to: end });
  const { key } = bases.refOf(base);
  throw new DrError('E_BAD_DATA', {
    message: `${key} cannot be used. The record archive does not cover the time at which it was taken.`,
    context: { key },
  });
}

export function countSnapshotBytes(base: Pick<Base, 'logs'>): number {
  return sumBy(listFiles(base), ({ bytes }) => bytes);
}

const CHUNKS_AT_A_TIME = 4;

/** Reads every chunk of a base, and returns the number of bytes. Throws `E_BAD_DATA` at a missing or damaged one. */
export function checkChunks({ bases, base }: Source, progress: Progress): Promise<number> {
  const work = { title: 'checking the snapshots', total: countSnapshotBytes(base), unit: 'bytes' } as const;
  return withProgress(progress, work, async (advance) => {
    const sizes = await TaskPool.each(listChunks(base), CHUNKS_AT_A_TIME, async (digest) => {
      const { length } = await bases.readChunk(digest);
      advance(length);
      return length;
    });
    return sumBy(sizes, (size) => size);
  });
}

/**
 * Like `checkChunks`, but only lists the chunks of the snapshots. The caller must verify their content while it copies
 * them, and before it changes a cluster.
 */
export async function checkAllButSnapshots({ bases, base }: Source): Promise<number> {
  const [missing] = await bases.findMissingChunks(base);
  if (missing !== undefined) {
    const { key, message } = describeDamage({ key: missing, problem: 'It is missing.' });
    throw new DrError('E_BAD_DATA', { message, context: { key } });
  }
  const sizes = await TaskPool.each(
    base.logs.flatMap(({ records = [] }) => records),
    CHUNKS_AT_A_TIME,
    async ({ digest }) => (await bases.readChunk(digest)).length,
  );
  return countSnapshotBytes(base) + sumBy(sizes, (size) => size);
}

export function listRegisters({ registers }: Pick<Base, 'registers'>): RegisterSet {
  return new Map(
    Object.entries(registers).map(([key, { version, bytes }]) => [
      key,
      { version, bytes: new Uint8Array(Buffer.from(bytes, 'base64')) },
    ]),
  );
}

/** The follower sees a new deployment a moment after Restate does, and invocations may be pinned to it by then. */
const FOLLOWER_DELAY_MS = 5_000;

/** Finds the backup of the registers that has the deployments of this moment, if it is newer than the base. */
export async function findLaterRegisters(
  backups: SetBackups,
  base: Base,
  at: number,
): Promise<{ readonly key: string; readonly takenAt: number } | undefined> {
  if (at <= base.at) return undefined;
  const refs = await backups.list(BigInt(base.cluster.fingerprint));
  return refs.findLast(({ takenAt }) => base.at < takenAt && takenAt <= at + FOLLOWER_DELAY_MS);
}

/** Returns the base's registers, with the deployments and rules of a later backup if one is named. */
export async function readRegistersAt(backups: SetBackups, base: Base, key?: string): Promise<RegisterSet> {
  const registers = new Map(listRegisters(base));
  if (key === undefined) return registers;
  const ref = (await backups.list(BigInt(base.cluster.fingerprint))).find((one) => one.key === key);
  const item = ref === undefined ? { problem: 'It is missing.' } : await backups.read(ref);
  if ('problem' in item)
    throw new DrError('E_BAD_DATA', {
      message: describeDamage({ key, problem: item.problem }).message,
      context: { key },
    });
  for (const name of [SCHEMA, RULES]) {
    const later = item.document.set.get(name);
    if (later !== undefined && later.version > (registers.get(name)?.version ?? 0))
      registers.set(name, later);
  }
  return registers;
}
