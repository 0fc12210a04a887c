import type { Entry } from '../../core/chain.ts';

const BUFFER_BYTES = 64 * 1024;
const NEWLINE = Buffer.from('\n');

/** Prints one payload per line. It collects small entries, because a write costs more than reading such an entry. */
export class LinePrinter {
  readonly #write: (bytes: Uint8Array) => Promise<void>;
  readonly #withPositions: boolean;
  readonly #parts: Uint8Array[] = [];
  #bytes = 0;

  constructor(write: (bytes: Uint8Array) => Promise<void>, withPositions: boolean) {
    this.#write = write;
    this.#withPositions = withPositions;
  }

  async print({ position, payload }: Entry): Promise<void> {
    if (this.#withPositions) this.#parts.push(Buffer.from(`${position}\t`));
    this.#parts.push(payload, NEWLINE);
    this.#bytes += payload.length + NEWLINE.length;
    if (this.#bytes >= BUFFER_BYTES) await this.flush();
  }

  async flush(): Promise<void> {
    this.#bytes = 0;
    if (this.#parts.length > 0) await this.#write(Buffer.concat(this.#parts.splice(0)));
  }
}
