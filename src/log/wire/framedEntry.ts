import type { Position } from '../../core/ids.ts';
import type { Entry } from '../../core/native/chain.ts';

const CRC_BYTES = 4;

/** An entry whose payload is a view of a frame, where it directly follows its big-endian checksum. */
export class FramedEntry implements Entry {
  readonly position: Position;
  readonly payload: Uint8Array;
  readonly crc: number;

  constructor(position: Position, payload: Uint8Array, crc: number) {
    this.position = position;
    this.payload = payload;
    this.crc = crc;
  }

  viewWithCrc(): Uint8Array {
    const { buffer, byteOffset, length } = this.payload;
    return new Uint8Array(buffer, byteOffset - CRC_BYTES, CRC_BYTES + length);
  }
}
