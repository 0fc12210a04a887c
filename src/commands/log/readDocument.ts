import { document } from '../../cli/terminal/output.ts';
import { toJson } from '../../core/codec/common.ts';
import { formatEntry, type ShownEntry } from '../../core/codec/exportedEntry.ts';
import type { Position } from '../../core/ids.ts';
import { MIB } from '../../core/quantities.ts';
import type { Spool } from '../../system/spool.ts';
import type { App } from '../shared/app.ts';

/** An ordinary read needs no writable directory. */
const MEMORY_BYTES = 64 * MIB;
const WRITE_CHARACTERS = 32 * 1024;
const MARGIN = '\n    ';

/**
 * The result of `log read --json`. Its first fields say where the read has ended, and a read that fails prints no
 * entries. The payloads therefore wait in a spool, and become JSON only as fast as the reader accepts it.
 */
export class ReadDocument {
  readonly #out: Pick<App['out'], 'bytes'>;
  readonly #spool: Spool;
  readonly #entries: { readonly position: Position; readonly length: number }[] = [];

  constructor(app: Pick<App, 'out' | 'openSpool'>) {
    this.#out = app.out;
    this.#spool = app.openSpool({ memoryBytes: MEMORY_BYTES });
  }

  async add(entries: readonly ShownEntry[]): Promise<void> {
    for (const { position, payload } of entries) this.#entries.push({ position, length: payload.length });
    await this.#spool.write(Buffer.concat(entries.map(({ payload }) => payload)));
  }

  async print(head: object): Promise<void> {
    const outline = document({ ...head, entries: [] }, 2);
    const end = outline.lastIndexOf(']');
    let pending = outline.slice(0, end);
    let separator = '';
    for await (const entry of this.#readBack()) {
      pending += separator + MARGIN;
      separator = ',';
      for (const piece of formatEntry(entry, (one) => toJson(one, 2).replaceAll('\n', MARGIN))) {
        pending += piece;
        if (pending.length < WRITE_CHARACTERS) continue;
        await this.#out.bytes(pending);
        pending = '';
      }
    }
    await this.#out.bytes(pending + (separator === '' ? '' : '\n  ') + outline.slice(end));
  }

  async *#readBack(): AsyncGenerator<ShownEntry> {
    const chunks = this.#spool.read()[Symbol.asyncIterator]();
    let rest: Uint8Array = new Uint8Array();
    for (const { position, length } of this.#entries) {
      const payload = Buffer.allocUnsafe(length);
      for (let filled = 0; filled < length; ) {
        if (rest.length === 0) {
          const next = await chunks.next();
          if (next.done === true) throw new Error('the spool has lost entries');
          rest = next.value;
        }
        const piece = rest.subarray(0, length - filled);
        payload.set(piece, filled);
        filled += piece.length;
        rest = rest.subarray(piece.length);
      }
      yield { position, payload };
    }
  }
}
