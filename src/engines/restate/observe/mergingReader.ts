import { ascending } from '../../../core/compare.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import type { StoredRecord } from '../../../core/restate/logs/records.ts';
import type { RecordAccess } from '../cluster.ts';

/** The offsets [from, to] of one loglet. */
export interface OffsetRange {
  readonly logletId: bigint;
  readonly from: bigint;
  readonly to: bigint;
}

/** Reads a loglet from several log-servers, because none of them needs to hold all of its records. */
export class MergingReader {
  /** Keyed by address. A log-server that failed once is not asked again. */
  readonly failures = new Map<string, string>();
  readonly #records: RecordAccess;

  constructor(records: RecordAccess) {
    this.#records = records;
  }

  /** Returns the records that any of these log-servers holds, in the order of their offsets. */
  async read(addresses: readonly string[], range: OffsetRange): Promise<StoredRecord[]> {
    const found = new Map<bigint, StoredRecord>();
    for (const address of addresses) {
      if (BigInt(found.size) > range.to - range.from) break;
      for (const record of await this.#readFrom(address, range)) found.set(record.offset, record);
    }
    return [...found.values()].sort((a, b) => ascending(a.offset, b.offset));
  }

  async #readFrom(address: string, range: OffsetRange): Promise<StoredRecord[]> {
    const records: StoredRecord[] = [];
    const failure = await attempt(async () => {
      for (let { from } = range; from <= range.to && !this.failures.has(address); ) {
        const batch = await this.#records.read(address, { ...range, from });
        records.push(...batch.records);
        if (batch.next <= from) break;
        from = batch.next;
      }
    });
    if (isPortError(failure)) this.failures.set(address, failure.message);
    return records;
  }
}
