import { setImmediate as nextTurn } from 'node:timers/promises';
import { largest, smallest, sumBy } from '../../../core/compare.ts';
import { DrError } from '../../../core/errors.ts';
import { MessageLedger } from '../../../core/restate/application/messageLedger.ts';
import { type ArchivedRecord, findExtent } from '../../../core/restate/restore/history.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { type BaseLog, listRegisters } from '../../../repository/restate/bases/format.ts';
import type { IndexedSpan } from '../../../repository/restate/records/historyReader.ts';
import { withProgress } from '../../../system/progress.ts';
import { decodeFacts } from '../format/envelope.ts';
import { type InForce, type Pin, ServiceLedger } from './serviceLedger.ts';
import { type Progress, readRecords, type Source, toDamage } from './source.ts';

/** Where each log ends in a restored cluster. */
export interface Cut {
  /** Everything that was committed before this time is in the cut, by the clocks of the old nodes. */
  readonly at: number;
  readonly ends: ReadonlyMap<number, bigint>;
  /** How the cut is known to be consistent. Absent if that depends on the clocks. */
  readonly proof?: 'barrier' | 'messages';
  /** For an unproven cut, how many sequence numbers each partition must use up. */
  readonly fillers?: ReadonlyMap<number, bigint>;
  readonly inForce: InForce;
  /** Set if the cut may also have records that were created after `at`: the time of the newest one. */
  readonly mayReach?: number;
}

export interface Cuts {
  readonly cut: Cut;
  /** The latest earlier cut from the same base that is proven, if `cut` is not. */
  readonly proven?: Cut;
}

export interface ScanRequest {
  readonly at: number;
  /** The first moment that the base can restore. */
  readonly earliest: number;
  /**
   * - `base`: only the records that every restore from the base replays.
   * - `moment`: each log up to its first record that was created after `at`.
   * - `archive`: also the later records, as far as the cut can be proven consistent with them.
   */
  readonly reach: 'base' | 'moment' | 'archive';
}

/**
 * How many records before a snapshot are also read. An idle partition's last message is just before its
 * snapshot, and shows which sequence numbers had been delivered.
 */
const LOOK_BACK = 1_000n;
/** A leader logs a new deployment within this many records of the first invocation that uses it. */
const LOOK_AHEAD = 10_000n;
/** The next chunk is downloaded and inflated only while the event loop gets turns. */
const RECORDS_PER_TURN = 256;

/** Reads the records of a restore, and finds its cut. */
export class Scan {
  /** After a failure, the latest moment whose cut ends before the unreadable record. */
  readableUntil = 0;
  readonly #source: Source;
  readonly #request: ScanRequest;
  readonly #messages: MessageLedger;
  readonly #services: ServiceLedger;
  /** The cut at the wanted moment, and the ends of all records that were read. */
  readonly #ends = new Map<number, bigint>();
  readonly #readTo = new Map<number, bigint>();
  #newestAt = 0;

  constructor(source: Source, request: ScanRequest) {
    this.#source = source;
    this.#request = request;
    this.#messages = new MessageLedger(source.base.logs);
    this.#services = new ServiceLedger(listRegisters(source.base));
  }

  /** Throws an error that `toDamage` accepts if a record that the cut needs is unreadable. */
  async run(progress: Progress): Promise<Cuts> {
    const { logs } = this.#source.base;
    const total = sumBy(logs, (log) => Number(this.#limit(log) - log.from));
    const work = { title: 'checking the records', total, unit: 'records' } as const;
    await withProgress(progress, work, async (advance) => {
      for (const log of logs) {
        await this.#lookBack(log);
        await this.#scanLog(log, advance);
      }
    });
    return (await this.#findLongestCut()) ?? (await this.#judge());
  }

  /**
   * With it, `latest` is decided by positions, and does not depend on the time up to which the archive is
   * complete.
   */
  async #findLongestCut(): Promise<Cuts | undefined> {
    if (this.#request.reach !== 'archive') return undefined;
    const ends = this.#messages.findProvenCut(this.#readTo)?.ends;
    if (ends === undefined || [...this.#ends].some(([logId, end]) => (ends.get(logId) ?? 0n) < end))
      return undefined;
    try {
      const inForce = await this.#findInForce(ends);
      return { cut: { at: this.#request.at, ends, proof: 'messages', inForce, mayReach: this.#newestAt } };
    } catch (error) {
      toDamage(error);
      return undefined;
    }
  }

  async #judge(): Promise<Cuts> {
    const { at, earliest } = this.#request;
    const ends = this.#ends;
    const inForce = await this.#findInForce(ends);
    const proven = this.#messages.findProvenCut(ends);
    if (proven !== undefined && proven.leftOutFrom === undefined)
      return { cut: { at, ends, proof: 'messages', inForce } };
    const fillers = new Map(
      [...ends].map(([logId, end]) => [logId, this.#messages.countFillers(logId, end)]),
    );
    const cut = { at, ends, fillers, inForce };
    if (proven?.leftOutFrom === undefined) return { cut };
    const provenAt = Math.max(earliest, Math.min(at, proven.leftOutFrom - 1));
    const provenInForce = await this.#findInForce(proven.ends);
    return { cut, proven: { at: provenAt, ends: proven.ends, proof: 'messages', inForce: provenInForce } };
  }

  /**
   * Checks that every deployment to which the cut pins an invocation is present, or was removed before the
   * cut.
   */
  async #findInForce(ends: Cut['ends']): Promise<InForce> {
    for (;;) {
      const pin = this.#services.findUnexplainedPin(ends);
      if (pin === undefined) return this.#services.findInForce(ends);
      await this.#explain(pin);
    }
  }

  async #explain(pin: Pin): Promise<void> {
    const { bases, base } = this.#source;
    const log = base.logs.find(({ logId }) => logId === pin.logId);
    // The base's registers were read after `settled`, so they lack an earlier deployment only if it had been
    // removed.
    if (log === undefined || pin.lsn < log.settled) return this.#services.explain(pin);
    this.readableUntil = pin.createdAt - 1;
    const end = largest(log.end, smallest(this.#archivedTo(log), pin.lsn + LOOK_AHEAD));
    for await (const records of readRecords(this.#source, log, end, pin.lsn))
      for (const { lsn, body } of records) {
        const { key, value } = decodeFacts(body)?.register ?? {};
        if (key === SCHEMA && value !== undefined) return this.#services.explain(pin, { lsn, value });
      }
    throw new DrError('E_BAD_DATA', {
      message:
        `Record ${pin.lsn} of log ${pin.logId} pins an invocation to the deployment ${pin.deployment}, ` +
        'which the repository does not have.',
      context: { key: bases.refOf(base).key },
    });
  }

  #archivedTo({ logId, end }: BaseLog): bigint {
    const { archive } = this.#source;
    return largest(end, (archive && findExtent(archive.history, logId)?.next) ?? end);
  }

  #limit(log: BaseLog): bigint {
    return this.#request.reach === 'base' ? log.end : this.#archivedTo(log);
  }

  async #scanLog(log: BaseLog, advance: (records: number) => void): Promise<void> {
    const { logId } = log;
    let next = log.from;
    this.readableUntil = 0;
    try {
      for await (const records of this.#skim(log)) {
        if ('index' in records) this.#addIndexed(logId, records);
        else if (!(await this.#addAll(log, records))) return;
        const count = 'index' in records ? Number(records.to - records.from) : records.length;
        next += BigInt(count);
        advance(count);
      }
    } catch (error) {
      // The records after the wanted moment are optional.
      if (!this.#ends.has(logId)) throw error;
      toDamage(error);
    }
    if (!this.#ends.has(logId)) this.#ends.set(logId, next);
    this.#readTo.set(logId, next);
  }

  /** An index is enough for a chunk that lies wholly between the base and the wanted moment. */
  async *#skim(log: BaseLog): AsyncIterable<readonly ArchivedRecord[] | IndexedSpan> {
    const { archive } = this.#source;
    const from = archive !== undefined && log.records === undefined ? log.from : log.end;
    yield* readRecords(this.#source, log, from);
    yield* archive?.skim(
      log.logId,
      { from, to: this.#limit(log) },
      (chunk) => chunk.from >= log.end && toMilliseconds({ createdAt: chunk.newest }) <= this.#request.at,
    ) ?? [];
  }

  #addIndexed(logId: number, { index, newest }: IndexedSpan): void {
    this.#newestAt = Math.max(this.#newestAt, toMilliseconds({ createdAt: newest }));
    if (!this.#ends.has(logId))
      this.readableUntil = Math.max(this.readableUntil, toMilliseconds({ createdAt: newest }) - 1);
    for (const { lsn, createdAt, facts } of index) {
      const place = { logId, lsn, createdAt };
      this.#messages.add(logId, place, facts);
      this.#services.add(place, facts);
    }
  }

  async #addAll(log: BaseLog, records: readonly ArchivedRecord[]): Promise<boolean> {
    for (let start = 0; start < records.length; start += RECORDS_PER_TURN) {
      if (start > 0) await nextTurn();
      if (!records.slice(start, start + RECORDS_PER_TURN).every((one) => this.#add(log, one))) return false;
    }
    return true;
  }

  /** Returns false if the scan of the log ends before this record. */
  #add({ logId, end }: BaseLog, record: ArchivedRecord): boolean {
    const { at, reach } = this.#request;
    const { lsn } = record;
    const createdAt = toMilliseconds(record);
    if (lsn >= end && !this.#ends.has(logId)) {
      if (createdAt <= at) this.readableUntil = Math.max(this.readableUntil, createdAt - 1);
      else this.#ends.set(logId, lsn);
    }
    if (reach !== 'archive' && this.#ends.has(logId)) return false;
    this.#newestAt = Math.max(this.#newestAt, createdAt);
    const content = decodeFacts(record.body);
    const place = { logId, lsn, createdAt };
    this.#messages.add(logId, place, content);
    this.#services.add(place, content);
    return true;
  }

  /**
   * Reads the records just before a log's snapshot. They only make more cuts provable, so it does not matter
   * if they are gone.
   */
  async #lookBack({ logId, from }: BaseLog): Promise<void> {
    const { archive } = this.#source;
    const extent = archive && findExtent(archive.history, logId);
    if (archive === undefined || extent === undefined) return;
    const span = { from: largest(extent.from, from - LOOK_BACK), to: from };
    try {
      for await (const records of archive.read(logId, span))
        for (const one of records)
          this.#messages.add(logId, { lsn: one.lsn, createdAt: toMilliseconds(one) }, decodeFacts(one.body));
    } catch (error) {
      toDamage(error);
    }
  }
}

export function toMilliseconds({ createdAt }: Pick<ArchivedRecord, 'createdAt'>): number {
  return Number(createdAt / 1_000_000n);
}
