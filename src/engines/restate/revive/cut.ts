import { decodeTime } from 'ulidx';
import { largest, sumBy } from '../../../core/compare.ts';
import {
  type ArchivedRecord,
  findExtent,
  findHistoryAt,
  type History,
} from '../../../core/restate/history.ts';
import { MessageLedger } from '../../../core/restate/messageLedger.ts';
import type { SetBackups } from '../../../repository/registerSets.ts';
import { type BaseRef, Bases } from '../../../repository/restateBases/Bases.ts';
import type { BaseLog } from '../../../repository/restateBases/format.ts';
import { RecordArchive } from '../../../repository/restateRecords/RecordArchive.ts';
import { withProgress } from '../../../system/progress.ts';
import { decodeRecord } from '../format/envelope.ts';
import {
  checkAllButSnapshots,
  checkChunks,
  type Damage,
  describeDamage,
  findLaterRegisters,
  type Progress,
  readBase,
  readRecords,
  readRegistersAt,
  type Source,
  toDamage,
} from './source.ts';

/** Where each log ends in a restored cluster. */
export interface Cut {
  /** Everything that was committed before this time is in the cut, by the clocks of the old nodes. */
  readonly at: number;
  readonly ends: ReadonlyMap<number, bigint>;
  /** How the cut is known to be consistent. Absent if that rests on the clocks. */
  readonly proof?: 'barrier' | 'messages';
  /** For an unproven cut, how many sequence numbers each partition must use up. */
  readonly fillers?: ReadonlyMap<number, bigint>;
}

/** A cut, for which every object that was read is intact. */
export interface Restorable {
  readonly source: Source;
  readonly cut: Cut;
  /** The latest earlier cut from the same base that is proven, if `cut` is not. */
  readonly proven?: Cut;
  /** The key of the backup that has the deployments of that moment. */
  readonly registers?: string;
}

export interface Search {
  /** The latest restorable moment at or before the wanted one. */
  readonly found?: Restorable;
  /** The objects that made the search settle for an earlier moment or an older base. */
  readonly damage: readonly Damage[];
  /** Whether `found` is earlier than it would be without the damage. */
  readonly isShortened: boolean;
}

export interface SearchDeps extends Progress {
  readonly backups: SetBackups;
  /** Set if the caller verifies the snapshots while it copies them, so that they are downloaded only once. */
  readonly skipsSnapshots?: boolean;
}

function checkBase(source: Source, deps: SearchDeps): Promise<number> {
  return deps.skipsSnapshots === true ? checkAllButSnapshots(source) : checkChunks(source, deps);
}

/** Checks the base of a restore point. Throws `E_BAD_DATA` if an object is missing or damaged. */
export async function checkPoint(
  deps: SearchDeps,
  fingerprint: bigint,
  point: Pick<BaseRef, 'id' | 'at'>,
): Promise<Restorable & { readonly bytes: number }> {
  const bases = new Bases(deps.backups.repository, fingerprint);
  const source = { bases, base: await readBase(bases, bases.refOf(point)) };
  return { source, cut: cutAtBarrier(source), bytes: await checkBase(source, deps) };
}

function cutAtBarrier({ base }: Source): Cut {
  return { at: base.at, ends: new Map(base.logs.map(({ logId, end }) => [logId, end])), proof: 'barrier' };
}

/** Finds the latest moment at or before `wanted` that can be restored. It tries older bases if the newest is damaged. */
export async function findRestorable(deps: SearchDeps, fingerprint: bigint, wanted: number): Promise<Search> {
  const { repository } = deps.backups;
  const [bases, archive] = [new Bases(repository, fingerprint), new RecordArchive(repository, fingerprint)];
  const { histories, problems } = await archive.summarize();
  const damage = problems.map(describeDamage);
  let expected: number | undefined;
  for (const ref of (await bases.list()).filter(({ at }) => at <= wanted).toReversed()) {
    const latest = findHistoryAt(histories, ref.at);
    // A base that was begun before the history did may contain snapshots of an earlier one.
    const history = latest && decodeTime(ref.id) >= latest.start.at ? latest : undefined;
    try {
      const base = await readBase(bases, ref).finally(() => {
        // A follower's base is not a restorable moment until the archive has caught up with it.
        if (history !== undefined) expected ??= Math.min(wanted, history.completeUntil ?? 0);
      });
      if (history === undefined && !isPoint({ bases, base })) continue;
      expected ??= ref.at;
      const source = { bases, base, archive: history && (await archive.open(history.number)) };
      await checkBase(source, deps);
      const found = await cutByTime(deps, source, wanted, damage);
      const isArchiveCut = (source.archive?.problems ?? []).some(({ records }) => records !== undefined);
      const isShortened = found.cut.at < expected || (isArchiveCut && found.cut.at < wanted);
      return { found, damage: unique(damage), isShortened };
    } catch (error) {
      damage.push(toDamage(error));
      expected ??= ref.at;
    }
  }
  return { damage: unique(damage), isShortened: damage.length > 0 };
}

function unique(damage: readonly Damage[]): Damage[] {
  return [...new Map(damage.map((one) => [one.key, one])).values()];
}

function isPoint({ base }: Source): boolean {
  return base.logs.every(({ records }) => records !== undefined);
}

/** Adds to `damage` the objects that force an earlier moment. Throws if even the base's own moment is unreadable. */
async function cutByTime(
  deps: SearchDeps,
  source: Source,
  wanted: number,
  damage: Damage[],
): Promise<Restorable> {
  const { base, archive } = source;
  damage.push(...(archive?.problems ?? []).map(describeDamage));
  let at = Math.max(base.at, Math.min(wanted, archive?.history.completeUntil ?? 0));
  for (;;) {
    if (at === base.at && isPoint(source)) return { source, cut: cutAtBarrier(source) };
    const registers = await findLaterRegisters(deps.backups, base, at);
    const scan = new Scan(source, at);
    try {
      await readRegistersAt(deps.backups, base, registers?.key);
      await scan.run(deps);
      return { source, ...scan.judge(), ...(registers && { registers: registers.key }) };
    } catch (error) {
      if (at === base.at) throw error;
      const found = toDamage(error);
      damage.push(found);
      const reach =
        found.key === registers?.key ? registers.takenAt - REGISTERS_MARGIN_MS : scan.readableUntil;
      at = Math.max(base.at, Math.min(at - 1, reach));
    }
  }
}

/** More than the time by which `findLaterRegisters` looks ahead. */
const REGISTERS_MARGIN_MS = 5_001;
/**
 * How many records before a snapshot are also read. An idle partition's last message is just before its snapshot, and
 * shows which sequence numbers had been delivered.
 */
const LOOK_BACK = 1_000n;

/** Reads each log up to its first record that was created after a moment. */
class Scan {
  /** After a failure, the latest moment whose cut ends before the unreadable record. */
  readableUntil = 0;
  readonly #source: Source;
  readonly #at: number;
  readonly #ledger: MessageLedger;
  readonly #ends = new Map<number, bigint>();

  constructor(source: Source, at: number) {
    this.#source = source;
    this.#at = at;
    this.#ledger = new MessageLedger(source.base.logs);
  }

  async run(progress: Progress): Promise<void> {
    const { logs } = this.#source.base;
    const total = sumBy(logs, (log) => Number(this.#limit(log) - log.from));
    await withProgress(
      progress,
      { title: 'checking the records', total, unit: 'records' },
      async (advance) => {
        for (const log of logs) {
          await this.#lookBack(log);
          this.#ends.set(log.logId, await this.#scanLog(log, advance));
        }
      },
    );
  }

  judge(): Pick<Restorable, 'cut' | 'proven'> {
    const [at, ends] = [this.#at, this.#ends];
    const proven = this.#ledger.findProvenCut(ends);
    if (proven !== undefined && proven.leftOutFrom === undefined)
      return { cut: { at, ends, proof: 'messages' } };
    const fillers = new Map([...ends].map(([logId, end]) => [logId, this.#ledger.countFillers(logId, end)]));
    if (proven?.leftOutFrom === undefined) return { cut: { at, ends, fillers } };
    const provenAt = Math.max(this.#source.base.at, Math.min(at, proven.leftOutFrom - 1));
    return { cut: { at, ends, fillers }, proven: { at: provenAt, ends: proven.ends, proof: 'messages' } };
  }

  #limit({ logId, end }: BaseLog): bigint {
    const history: History | undefined = this.#source.archive?.history;
    if (history === undefined || this.#at === this.#source.base.at) return end;
    return largest(end, findExtent(history, logId)?.next ?? end);
  }

  async #scanLog(log: BaseLog, advance: (records: number) => void): Promise<bigint> {
    const limit = this.#limit(log);
    this.readableUntil = 0;
    for await (const records of readRecords(this.#source, log, limit)) {
      for (const record of records) {
        const createdAt = toMilliseconds(record);
        if (record.lsn >= log.end) {
          if (createdAt > this.#at) return record.lsn;
          this.readableUntil = Math.max(this.readableUntil, createdAt - 1);
        }
        this.#add(log, record);
      }
      advance(records.length);
    }
    return limit;
  }

  /**
   * Reads the records just before a log's snapshot. They only make more cuts provable, so it does not matter if they
   * are gone.
   */
  async #lookBack(log: BaseLog): Promise<void> {
    const { archive } = this.#source;
    const extent = archive && findExtent(archive.history, log.logId);
    if (archive === undefined || extent === undefined) return;
    const span = { from: largest(extent.from, log.from - LOOK_BACK), to: log.from };
    try {
      for await (const records of archive.read(log.logId, span))
        for (const one of records) this.#add(log, one);
    } catch (error) {
      toDamage(error);
    }
  }

  #add({ logId }: BaseLog, record: ArchivedRecord): void {
    this.#ledger.add(
      logId,
      { lsn: record.lsn, createdAt: toMilliseconds(record) },
      decodeRecord(record.body),
    );
  }
}

function toMilliseconds({ createdAt }: ArchivedRecord): number {
  return Number(createdAt / 1_000_000n);
}
