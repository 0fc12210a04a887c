import { toBuffer } from '../../../core/codec/common.ts';
import { largest, sumBy } from '../../../core/compare.ts';
import { DrError, NoChange } from '../../../core/errors.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import type { RecordRef } from '../../../core/restate/application/services.ts';
import type { Selection } from '../../../core/restate/objects/selection.ts';
import type { ArchivedRecord } from '../../../core/restate/restore/history.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { type BaseRef, Bases, listChunks } from '../../../repository/restate/bases/bases.ts';
import {
  type Base,
  type BaseLog,
  listFiles,
  listRegisters,
} from '../../../repository/restate/bases/format.ts';
import { ArchiveDamage, type HistoryReader } from '../../../repository/restate/records/historyReader.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { decodeRun } from '../../../repository/restate/records/runs.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Clock, Reporter } from '../../../system/ports.ts';
import { withProgress } from '../../../system/progress.ts';
import { decodeSet } from '../format/decode.ts';
import { decodeFacts } from '../format/envelope.ts';
import { completeJsonSchemas } from '../observe/backedUpSchemas.ts';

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
  throw unusable(ref.key, item.problem);
}

/** Creates an error that `toDamage` accepts. */
function unusable(key: string, problem: string): DrError {
  return new DrError('E_BAD_DATA', { message: describeDamage({ key, problem }).message, context: { key } });
}

/**
 * Yields the records of a log from `start` up to `end`, which must not be below the base's own end. Throws
 * `E_BAD_DATA` if a chunk of the base is missing or damaged.
 */
export async function* readRecords(
  { bases, base, archive }: Source,
  log: BaseLog,
  end: bigint,
  start = log.from,
): AsyncIterable<readonly ArchivedRecord[]> {
  for (const chunk of log.records?.filter(({ to }) => to > start) ?? []) {
    const bytes = toBuffer(await bases.readChunk(chunk.digest));
    yield decodeRun({ from: chunk.from, to: chunk.to, bytes }).filter(({ lsn }) => lsn >= start);
  }
  const from = log.records === undefined ? start : largest(start, log.end);
  if (from >= end) return;
  if (archive !== undefined) return yield* archive.read(log.logId, { from, to: end });
  throw unusable(bases.refOf(base).key, 'The record archive does not cover the time at which it was taken.');
}

/** Reads one record from the base or from the archive. It may be older than the base's snapshot. */
export async function readRecord(
  source: Source,
  log: BaseLog,
  lsn: bigint,
): Promise<ArchivedRecord | undefined> {
  const { records: _, ...inArchive } = log;
  for await (const [record] of readRecords(source, lsn < log.from ? inArchive : log, lsn + 1n, lsn))
    return record;
  return undefined;
}

export function countSnapshotBytes(base: Pick<Base, 'logs'>): number {
  return sumBy(listFiles(base), ({ bytes }) => bytes);
}

const CHUNKS_AT_A_TIME = 4;

/**
 * Reads every chunk of a base, and returns the number of bytes. Throws `E_BAD_DATA` at a missing or damaged
 * one.
 */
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

/** Reads every chunk of a base, and returns the missing and damaged ones. An unreadable base has none. */
export async function findDamagedChunks(bases: Bases, ref: BaseRef): Promise<Damage[]> {
  const item = await bases.read(ref);
  const found = await TaskPool.each('base' in item ? listChunks(item.base) : [], CHUNKS_AT_A_TIME, (digest) =>
    bases.readChunk(digest).then(() => undefined, toDamage),
  );
  return found.filter((damage) => damage !== undefined);
}

/**
 * Like `checkChunks`, but only lists the chunks of the snapshots. The caller must verify their content while
 * it copies them, and before it changes a cluster.
 */
export async function checkAllButSnapshots({ bases, base }: Source): Promise<number> {
  const [missing] = await bases.findMissingChunks(base);
  if (missing !== undefined) throw unusable(missing, 'It is missing.');
  const sizes = await TaskPool.each(
    base.logs.flatMap(({ records = [] }) => records),
    CHUNKS_AT_A_TIME,
    async ({ digest }) => (await bases.readChunk(digest)).length,
  );
  return countSnapshotBytes(base) + sumBy(sizes, (size) => size);
}

/** Returns the base's registers, with the deployments and rules that these records contain. */
export async function readRegistersAt(
  backups: SetBackups,
  source: Source,
  records: readonly RecordRef[],
): Promise<RegisterSet> {
  const { bases, base } = source;
  const registers = new Map(listRegisters(base));
  for (const { logId, lsn } of records) {
    const log = base.logs.find((one) => one.logId === logId);
    const record = log && (await readRecord(source, log, lsn));
    const register = record && decodeFacts(record.body)?.register;
    if (register === undefined)
      throw new DrError('E_BAD_DATA', {
        message:
          `Record ${lsn} of log ${logId} does not contain the deployments or the ` +
          'rules that the plan expects.',
        hint: 'Plan again.',
        context: { key: bases.refOf(base).key },
      });
    const { key, value } = register;
    const owner = { backups, fingerprint: bases.fingerprint };
    registers.set(key, key === SCHEMA ? await completeJsonSchemas(owner, value, registers.get(key)) : value);
  }
  return registers;
}

/** A chunk of a snapshot turned out to be missing or damaged after the restore was planned. */
export class SnapshotDamage extends DrError {
  constructor({ key, message }: Damage) {
    super('E_PLAN_OUT_OF_DATE', {
      message,
      effect: new NoChange('The nodes were not changed.'),
      hint:
        'Plan again. The new plan uses an older base, ' +
        'or names the latest moment that can still be restored.',
      context: { objects: [key] },
    });
  }
}

export function decodeBaseRegisters(base: Base, registers = listRegisters(base)): FoundSet {
  return decodeSet('backup', `base ${base.id}`, registers).set;
}

/** Opens the data that a plan names. `old` has the registers of the restored moment. */
export async function openSource(
  backups: SetBackups,
  named: Selection['source'],
): Promise<{ readonly source: Source; readonly old: FoundSet }> {
  const fingerprint = BigInt(named.fingerprint);
  const bases = new Bases(backups.repository, fingerprint);
  const base = await readBase(bases, bases.refOf(named.base));
  const records = new RecordArchive(backups.repository, fingerprint);
  const archive = named.history === undefined ? undefined : await records.open(named.history);
  const source = { bases, base, archive };
  const registers = await readRegistersAt(backups, source, named.registerRecords ?? []);
  return { source, old: decodeBaseRegisters(base, registers) };
}
