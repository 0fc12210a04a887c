import type { Value } from '../../../core/restate/values.ts';

/**
 * Reads FlexBuffers (the schema-less sibling of FlatBuffers), the encoding of Restate's registers. We have
 * our own reader because the published one mixes number and bigint and fails on real values. Throws
 * `RangeError` on invalid input: `DataView` checks every offset, and nesting is bounded.
 */
export function readFlexbuffer(bytes: Uint8Array): Value {
  const reader = new Reader(bytes);
  return reader.value(reader.root(), 0);
}

/**
 * A value inside a FlexBuffer that has not been decoded yet. Reading a few members through it is much faster
 * than decoding the whole buffer. Damage is noticed only in the parts that are read.
 */
export class LazyValue {
  readonly #reader: Reader;
  readonly #slot: Slot;

  private constructor(reader: Reader, slot: Slot) {
    this.#reader = reader;
    this.#slot = slot;
  }

  static of(bytes: Uint8Array): LazyValue {
    const reader = new Reader(bytes);
    return new LazyValue(reader, reader.root());
  }

  get isMap(): boolean {
    return this.#slot.packed >> 2 === TYPE.map;
  }

  get(key: string): LazyValue | undefined {
    const slot = this.#reader.member(this.#slot, key);
    return slot && new LazyValue(this.#reader, slot);
  }

  read(): Value {
    return this.#reader.value(this.#slot, 0);
  }
}

/**
 * Returns the same map with a different integer at one key. Nested values are kept byte for byte: offsets
 * point backwards, so a new top-level map is appended after the old buffer.
 */
export function withNumber(bytes: Uint8Array, key: string, number: bigint): Uint8Array {
  return new Reader(bytes).withNumber(key, number);
}

/**
 * The location of a value. `packed` holds its type and, if the value is a reference, the width of the
 * referenced data.
 */
interface Slot {
  readonly at: number;
  readonly width: number;
  readonly packed: number;
}

const TYPE = {
  null: 0,
  int: 1,
  uint: 2,
  float: 3,
  key: 4,
  string: 5,
  indirectInt: 6,
  indirectUint: 7,
  indirectFloat: 8,
  map: 9,
  vector: 10,
  firstTyped: 11,
  stringsOfOld: 15,
  firstFixed: 16,
  lastFixed: 24,
  blob: 25,
  bool: 26,
  bools: 36,
} as const;

/** Whether a value of this type is stored in its slot rather than behind an offset. */
function isInline(type: number): boolean {
  return type <= TYPE.float || type === TYPE.bool;
}

const WIDE = 8;
const WIDE_BITS = 3;

/** Deeper than any register is. */
const MAX_DEPTH = 64;

class Reader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  /** The last two bytes hold the type and the width of the root value, which precedes them. */
  root(): Slot {
    const end = this.#bytes.byteLength;
    const width = this.#view.getUint8(end - 1);
    return { at: end - 2 - width, width, packed: this.#view.getUint8(end - 2) };
  }

  value({ at, width, packed }: Slot, depth: number): Value {
    if (depth > MAX_DEPTH) throw new RangeError(`a value is nested deeper than ${MAX_DEPTH} levels`);
    const type = packed >> 2;
    const inner = 1 << (packed & 3);
    switch (type) {
      case TYPE.null:
        return null;
      case TYPE.bool:
        return this.#uint(at, width) !== 0n;
      case TYPE.int:
        return this.#int(at, width);
      case TYPE.uint:
        return this.#uint(at, width);
      case TYPE.float:
        return this.#float(at, width);
      case TYPE.indirectInt:
        return this.#int(this.#follow(at, width), inner);
      case TYPE.indirectUint:
        return this.#uint(this.#follow(at, width), inner);
      case TYPE.indirectFloat:
        return this.#float(this.#follow(at, width), inner);
      case TYPE.key:
        return this.#key(this.#follow(at, width));
      case TYPE.string:
        return decodeText(this.#sized(this.#follow(at, width), inner));
      case TYPE.blob:
        return this.#sized(this.#follow(at, width), inner).slice();
      case TYPE.map:
        return this.#map(this.#follow(at, width), inner, depth);
      case TYPE.vector:
        return this.#vector(this.#follow(at, width), inner, depth);
      default:
        return this.#typedVector(type, this.#follow(at, width), inner, depth);
    }
  }

  /** Returns `undefined` unless the slot holds a map with this key, which must be ASCII. */
  member(map: Slot, key: string): Slot | undefined {
    if (map.packed >> 2 !== TYPE.map) return undefined;
    const width = 1 << (map.packed & 3);
    const at = this.#follow(map.at, map.width);
    const count = this.#count(at, width);
    const keys = this.#follow(at - 3 * width, width);
    const keyWidth = this.#size(at - 2 * width, width);
    for (let index = 0; index < count; index += 1)
      if (this.#isKey(this.#follow(keys + index * keyWidth, keyWidth), key))
        return { at: at + index * width, width, packed: this.#view.getUint8(at + count * width + index) };
    return undefined;
  }

  withNumber(key: string, number: bigint): Uint8Array {
    const end = this.#bytes.byteLength;
    const { at: rootAt, width: rootWidth, packed } = this.root();
    if (packed >> 2 !== TYPE.map) throw new RangeError('the value is not a map');
    const width = 1 << (packed & 3);
    const at = this.#follow(rootAt, rootWidth);
    const count = this.#count(at, width);
    const keys = this.#follow(at - 3 * width, width);
    const keyWidth = this.#size(at - 2 * width, width);
    const top = Math.ceil(end / WIDE) * WIDE;
    const elements = top + 3 * WIDE;
    const types = elements + count * WIDE;
    const root = Math.ceil((types + count) / WIDE) * WIDE;
    const made = new Uint8Array(root + WIDE + 2);
    made.set(this.#bytes);
    const out = new DataView(made.buffer);
    const write = (index: number, value: bigint | number) => out.setBigUint64(index, BigInt(value), true);
    write(top, top - keys);
    write(top + WIDE, keyWidth);
    write(top + 2 * WIDE, count);
    for (let index = 0; index < count; index += 1) {
      const [from, to] = [at + index * width, elements + index * WIDE];
      const own = this.#view.getUint8(at + count * width + index);
      const isNumber = this.#key(this.#follow(keys + index * keyWidth, keyWidth)) === key;
      const type = isNumber ? TYPE.uint : own >> 2;
      made[types + index] = isInline(type) ? (type << 2) | WIDE_BITS : own;
      if (isNumber) write(to, number);
      else if (type === TYPE.float) out.setFloat64(to, this.#float(from, width), true);
      else if (type === TYPE.int) out.setBigInt64(to, this.#int(from, width), true);
      else write(to, isInline(type) ? this.#uint(from, width) : to - this.#follow(from, width));
    }
    write(root, root - elements);
    made.set([(TYPE.map << 2) | WIDE_BITS, WIDE], root + WIDE);
    return made;
  }

  #map(at: number, width: number, depth: number): Value {
    const keys = this.#follow(at - 3 * width, width);
    const keyWidth = this.#size(at - 2 * width, width);
    const keyAt = (index: number) => this.#key(this.#follow(keys + index * keyWidth, keyWidth));
    return Object.fromEntries(this.#vector(at, width, depth).map((value, index) => [keyAt(index), value]));
  }

  #vector(at: number, width: number, depth: number): Value[] {
    const count = this.#count(at, width);
    const types = at + count * width;
    return Array.from({ length: count }, (_, index) =>
      this.value({ at: at + index * width, width, packed: this.#view.getUint8(types + index) }, depth + 1),
    );
  }

  /**
   * Reads a vector whose elements share one type, and so have no type bytes. Fixed-length vectors have no
   * count either.
   */
  #typedVector(type: number, at: number, width: number, depth: number): Value {
    const isFixed = type >= TYPE.firstFixed && type <= TYPE.lastFixed;
    if (type !== TYPE.bools && (type < TYPE.firstTyped || type > TYPE.lastFixed))
      throw new RangeError(`unknown FlexBuffers type ${type}`);
    const count = isFixed ? Math.floor((type - TYPE.firstFixed) / 3) + 2 : this.#count(at, width);
    const packed = elementOf(type, isFixed) << 2;
    return Array.from({ length: count }, (_, index) =>
      this.value({ at: at + index * width, width, packed }, depth + 1),
    );
  }

  #sized(at: number, width: number): Uint8Array {
    const length = this.#count(at, width);
    return this.#bytes.subarray(at, at + length);
  }

  #key(at: number): string {
    const end = this.#bytes.indexOf(0, at);
    if (end < 0) throw new RangeError('a key is not terminated');
    return decodeText(this.#bytes.subarray(at, end));
  }

  #isKey(at: number, key: string): boolean {
    for (let index = 0; index < key.length; index += 1)
      if (this.#view.getUint8(at + index) !== key.charCodeAt(index)) return false;
    return this.#view.getUint8(at + key.length) === 0;
  }

  /** An offset counts backwards from its own position. */
  #follow(at: number, width: number): number {
    return at - this.#size(at, width);
  }

  /** Rejects a count above the size of the buffer, so that a damaged count cannot exhaust the memory. */
  #count(at: number, width: number): number {
    const count = this.#size(at - width, width);
    if (count > this.#bytes.byteLength)
      throw new RangeError(`${count} elements cannot fit in ${this.#bytes.byteLength} bytes`);
    return count;
  }

  /** Like `#uint`, for an offset or a count. It avoids the cost of a bigint. */
  #size(at: number, width: number): number {
    if (width === 1) return this.#view.getUint8(at);
    return width === 2 ? this.#view.getUint16(at, true) : Number(this.#uint(at, width));
  }

  #uint(at: number, width: number): bigint {
    if (width === 1) return BigInt(this.#view.getUint8(at));
    if (width === 2) return BigInt(this.#view.getUint16(at, true));
    if (width === 4) return BigInt(this.#view.getUint32(at, true));
    if (width === 8) return this.#view.getBigUint64(at, true);
    throw new RangeError(`invalid width of ${width} bytes`);
  }

  #int(at: number, width: number): bigint {
    return BigInt.asIntN(width * 8, this.#uint(at, width));
  }

  #float(at: number, width: number): number {
    if (width === 4) return this.#view.getFloat32(at, true);
    if (width === 8) return this.#view.getFloat64(at, true);
    throw new RangeError(`invalid float size of ${width} bytes`);
  }
}

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

function decodeText(bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes);
  } catch (cause) {
    throw new RangeError('a string is not valid UTF-8', { cause });
  }
}

function elementOf(type: number, isFixed: boolean): number {
  if (type === TYPE.bools) return TYPE.bool;
  if (isFixed) return ((type - TYPE.firstFixed) % 3) + TYPE.int;
  return type === TYPE.stringsOfOld ? TYPE.string : type - TYPE.firstTyped + TYPE.int;
}
