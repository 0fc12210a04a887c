import { setImmediate as nextTurn } from 'node:timers/promises';
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { z } from 'zod';
import { UNTIL_FIRST_PROBLEM } from '../../../core/codec/common.ts';
import { parseJson } from '../../../core/codec/json.ts';
import { sumBy } from '../../../core/compare.ts';
import type { RecordFacts } from '../../../core/restate/logs/records.ts';
import { type PackedRun, unpackRun } from './packedRuns.ts';
import { decodeRun, joinSpans } from './runs.ts';

/**
 * The index at the end of a chunk lists the facts that decide a cut, so that a plan need not inflate and
 * decode the records. It is optional: a reader that finds none, or cannot read it, decodes the records.
 */

export type DecodeFacts = (body: Uint8Array) => RecordFacts | undefined;

export interface IndexedFact {
  readonly lsn: bigint;
  /** In milliseconds. */
  readonly createdAt: number;
  readonly facts: RecordFacts;
}

/** Change this whenever a record is decoded to different facts, so that older indexes are ignored. */
const MAGIC = Buffer.from('VLF1');
const LENGTH_BYTES = 4;
const KIND = { sentUpTo: 0, message: 1, ended: 2, pin: 3 } as const;
/** The distances from the previous row's LSN and time, the kind, and two values. */
const ROW_LENGTH = 5;
/** A few large records are quick to decode, and inflating them again would cost the follower its memory. */
const LARGE = { recordBytes: 16 * 1024, chunkBytes: 16 * 1024 * 1024 };
/** A round of the archive needs many turns of the event loop, and each of them waits for this many records. */
const RECORDS_PER_TURN = 32n;

const indexSchema = z.strictObject({
  rows: z.custom<number[]>(
    (rows) => Array.isArray(rows) && rows.length % ROW_LENGTH === 0 && rows.every(Number.isSafeInteger),
  ),
  names: z.array(z.string()),
});

/**
 * Indexes consecutive runs. Returns `undefined` if their records are large, if one cannot be decoded, or if
 * one holds deployments or rules.
 */
export async function encodeFactIndex(
  runs: readonly PackedRun[],
  decode: DecodeFacts,
): Promise<Buffer | undefined> {
  const { from, to } = joinSpans(runs);
  const size = sumBy(runs, ({ sizeBytes }) => sizeBytes);
  if (size > Math.min(LARGE.chunkBytes, Number(to - from) * LARGE.recordBytes)) return undefined;
  const table = new FactTable(from);
  for (const run of runs)
    for (const { lsn, createdAt, body } of decodeRun(unpackRun(run))) {
      if ((lsn - from + 1n) % RECORDS_PER_TURN === 0n) await nextTurn();
      const facts = decode(body);
      if (facts === undefined || facts.register !== undefined) return undefined;
      table.add({ lsn, createdAt: Number(createdAt / 1_000_000n), facts });
    }
  const deflated = deflateRawSync(JSON.stringify(table), { level: 1 });
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeUInt32BE(deflated.length);
  return Buffer.concat([deflated, length, MAGIC]);
}

class FactTable {
  readonly #rows: number[] = [];
  readonly #names = new Map<string, number>();
  #last: Omit<IndexedFact, 'facts'>;

  constructor(from: bigint) {
    this.#last = { lsn: from, createdAt: 0 };
  }

  add(record: IndexedFact): void {
    const { sentUpTo, message, ended, pin } = record.facts;
    if (sentUpTo !== undefined) this.#addRow(record, KIND.sentUpTo, Number(sentUpTo));
    if (message) this.#addRow(record, KIND.message, Number(message.sequenceNumber), message.sender);
    if (ended !== undefined) this.#addRow(record, KIND.ended, this.#intern(ended));
    if (pin) this.#addRow(record, KIND.pin, this.#intern(pin.invocation), this.#intern(pin.deployment));
  }

  toJSON(): z.infer<typeof indexSchema> {
    return { rows: this.#rows, names: [...this.#names.keys()] };
  }

  #addRow(record: IndexedFact, kind: number, first: number, second = 0): void {
    const { lsn, createdAt } = this.#last;
    this.#rows.push(Number(record.lsn - lsn), record.createdAt - createdAt, kind, first, second);
    this.#last = record;
  }

  #intern(name: string): number {
    const number = this.#names.get(name) ?? this.#names.size;
    this.#names.set(name, number);
    return number;
  }
}

export function endsWithFactIndex(content: Buffer): boolean {
  return MAGIC.equals(content.subarray(-MAGIC.length));
}

/** `content` ends with the index of a chunk whose first LSN is `from`. Throws if the index is invalid. */
export function decodeFactIndex(content: Buffer, from: bigint): IndexedFact[] {
  const end = content.length - MAGIC.length - LENGTH_BYTES;
  const deflated = content.subarray(end - content.readUInt32BE(end), end);
  const json = inflateRawSync(deflated, { maxOutputLength: LARGE.chunkBytes });
  const { rows, names } = indexSchema.parse(parseJson(json.toString()), UNTIL_FIRST_PROBLEM);
  const found: IndexedFact[] = [];
  let [lsn, createdAt] = [from, 0];
  for (let at = 0; at < rows.length; at += ROW_LENGTH) {
    lsn += BigInt(rows[at] ?? 0);
    createdAt += rows[at + 1] ?? 0;
    found.push({ lsn, createdAt, facts: toFacts(names, rows[at + 2], rows[at + 3], rows[at + 4]) });
  }
  return found;
}

function toFacts(names: readonly string[], kind: number | undefined, first = 0, second = 0): RecordFacts {
  if (kind === KIND.sentUpTo) return { sentUpTo: BigInt(first) };
  if (kind === KIND.message) return { message: { sender: second, sequenceNumber: BigInt(first) } };
  const [invocation, deployment] = [names[first], names[second]];
  if (invocation === undefined || deployment === undefined) throw new RangeError('a name is missing');
  if (kind === KIND.ended) return { ended: invocation };
  if (kind === KIND.pin) return { pin: { invocation, deployment } };
  throw new RangeError(`unknown kind of fact: ${kind}`);
}
