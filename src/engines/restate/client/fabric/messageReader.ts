import { allocateBuffer } from '../../../../system/garbage.ts';
import { MESSAGE_BYTES } from '../client.ts';

export interface MessageListener {
  /** Decides from the first bytes of a long message whether the rest is received or discarded. */
  accepts(start: Buffer, size: number): boolean;
  receive(message: Buffer): void;
}

/** Each message follows a byte that says whether it is compressed, and its length in four bytes. */
export const PREFIX_BYTES = 5;
const START_BYTES = 1024;

/** Splits the bytes of a gRPC stream into messages. It copies them as they arrive and retains no piece. */
export class MessageReader {
  readonly #listener: MessageListener;
  readonly #prefix = Buffer.alloc(PREFIX_BYTES);
  /** The prefix, the start of a message, or the whole message. It is absent while one is discarded. */
  #target: Buffer | undefined = this.#prefix;
  #filled = 0;
  #size = 0;

  constructor(listener: MessageListener) {
    this.#listener = listener;
  }

  /** Throws `RangeError` if the bytes are not uncompressed gRPC messages. */
  write(piece: Buffer): void {
    for (let at = 0; ; this.#advance()) {
      const missing = (this.#target?.length ?? this.#size) - this.#filled;
      const count = Math.min(missing, piece.length - at);
      this.#target?.set(piece.subarray(at, at + count), this.#filled);
      this.#filled += count;
      at += count;
      if (count < missing) return;
    }
  }

  #advance(): void {
    const full = this.#target;
    if (full === this.#prefix) {
      this.#size = full.readUInt32BE(1);
      if (full[0] !== 0) throw new RangeError('the reply is not an uncompressed gRPC message');
      if (this.#size > MESSAGE_BYTES) throw new RangeError(`a reply of ${this.#size} bytes is too large`);
      this.#target = Buffer.allocUnsafe(Math.min(this.#size, START_BYTES));
      this.#filled = 0;
    } else if (full !== undefined && full.length < this.#size) {
      this.#target = this.#listener.accepts(full, this.#size) ? allocateBuffer(this.#size) : undefined;
      this.#target?.set(full);
    } else {
      this.#target = this.#prefix;
      this.#filled = 0;
      if (full !== undefined) this.#listener.receive(full);
    }
  }
}
