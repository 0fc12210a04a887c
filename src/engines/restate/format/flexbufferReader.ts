import { INPUT_LIMITS } from '../../../core/limits.ts';
import type { Value } from '../../../core/restate/values.ts';

/**
 * Reads FlexBuffers (the schema-less sibling of FlatBuffers), the encoding of Restate's registers. We have
 * our own reader because the published one mixes number and bigint and fails on real values. Throws
 * `RangeError` on invalid input: every offset is checked, and nesting is bounded.
 */
export function readFlexbuffer(bytes: Uint8Array): Value {
  return new Reader(bytes).value(findRoot(bytes), 0);
}

/**
 * A value inside a FlexBuffer that has not been decoded yet. Reading a few members through it is much faster
 * than decoding the whole buffer. Damage is noticed only in the parts that are read.
 */
export interface LazyValue extends Slot {
  readonly bytes: Uint8Array;
}

/** The keys that lead through nested maps, each with its terminating zero. */
export type Path = readonly Uint8Array[];

export function toPath(...keys: string[]): Path {
  return keys.map((key) => new TextEncoder().encode(`${key}\0`));
}

/** The last two bytes hold the type and the width of the root value, which precedes them. */
export function findRoot(bytes: Uint8Array): LazyValue {
  const width = readByte(bytes, bytes.length - 1);
  return { bytes, at: bytes.length - 2 - width, width, packed: readByte(bytes, bytes.length - 2) };
}

/** A restore calls this several times for every record, so it allocates only its result. */
export function findMember(value: LazyValue | undefined, path: Path): LazyValue | undefined {
  if (value === undefined) return undefined;
  let { bytes, at, width, packed } = value;
  for (const key of path) {
    if (packed >> 2 !== TYPE.map) return undefined;
    const map = follow(bytes, at, width);
    width = 1 << (packed & 3);
    const index = findKey(bytes, map, width, key);
    if (index < 0) return undefined;
    at = map + index * width;
    packed = readByte(bytes, map + readSize(bytes, map - width, width) * width + index);
  }
  return { bytes, at, width, packed };
}

export function isMap(value: LazyValue | undefined): boolean {
  return value !== undefined && value.packed >> 2 === TYPE.map;
}

export function readMember(value: LazyValue | undefined, path: Path = []): Value | undefined {
  const member = findMember(value, path);
  return member && new Reader(member.bytes).value(member, 0);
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

class Reader {
  readonly #bytes: Uint8Array;
  #values = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** A view is costly to create, and only wide numbers need one. */
  get #view(): DataView {
    return new DataView(this.#bytes.buffer, this.#bytes.byteOffset, this.#bytes.byteLength);
  }

  value({ at, width, packed }: Slot, depth: number): Value {
    if (depth > INPUT_LIMITS.flexbufferDepth)
      throw new RangeError(`a value is nested deeper than ${INPUT_LIMITS.flexbufferDepth} levels`);
    // Each value has its own slot, unless vectors are shared. A few of those can expand to billions of values.
    this.#values += 1;
    if (this.#values > this.#bytes.length) throw new RangeError('it has more than one value for each byte');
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
        return this.#int(follow(this.#bytes, at, width), inner);
      case TYPE.indirectUint:
        return this.#uint(follow(this.#bytes, at, width), inner);
      case TYPE.indirectFloat:
        return this.#float(follow(this.#bytes, at, width), inner);
      case TYPE.key:
        return this.#key(follow(this.#bytes, at, width));
      case TYPE.string:
        return decodeText(this.#sized(follow(this.#bytes, at, width), inner));
      case TYPE.blob:
        return this.#sized(follow(this.#bytes, at, width), inner).slice();
      case TYPE.map:
        return this.#map(follow(this.#bytes, at, width), inner, depth);
      case TYPE.vector:
        return this.#vector(follow(this.#bytes, at, width), inner, depth);
      default:
        return this.#typedVector(type, follow(this.#bytes, at, width), inner, depth);
    }
  }

  withNumber(key: string, number: bigint): Uint8Array {
    const end = this.#bytes.byteLength;
    const { at: rootAt, width: rootWidth, packed } = findRoot(this.#bytes);
    if (packed >> 2 !== TYPE.map) throw new RangeError('the value is not a map');
    const width = 1 << (packed & 3);
    const at = follow(this.#bytes, rootAt, rootWidth);
    const count = readCount(this.#bytes, at, width);
    const keys = follow(this.#bytes, at - 3 * width, width);
    const keyWidth = readSize(this.#bytes, at - 2 * width, width);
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
      const own = readByte(this.#bytes, at + count * width + index);
      const isNumber = this.#key(follow(this.#bytes, keys + index * keyWidth, keyWidth)) === key;
      const type = isNumber ? TYPE.uint : own >> 2;
      made[types + index] = isInline(type) ? (type << 2) | WIDE_BITS : own;
      if (isNumber) write(to, number);
      else if (type === TYPE.float) out.setFloat64(to, this.#float(from, width), true);
      else if (type === TYPE.int) out.setBigInt64(to, this.#int(from, width), true);
      else write(to, isInline(type) ? this.#uint(from, width) : to - follow(this.#bytes, from, width));
    }
    write(root, root - elements);
    made.set([(TYPE.map << 2) | WIDE_BITS, WIDE], root + WIDE);
    return made;
  }

  #map(at: number, width: number, depth: number): Value {
    const keys = follow(this.#bytes, at - 3 * width, width);
    const keyWidth = readSize(this.#bytes, at - 2 * width, width);
    const keyAt = (index: number) => this.#key(follow(this.#bytes, keys + index * keyWidth, keyWidth));
    return Object.fromEntries(this.#vector(at, width, depth).map((value, index) => [keyAt(index), value]));
  }

  #vector(at: number, width: number, depth: number): Value[] {
    const count = readCount(this.#bytes, at, width);
    const types = at + count * width;
    return Array.from({ length: count }, (_, index) =>
      this.value({ at: at + index * width, width, packed: readByte(this.#bytes, types + index) }, depth + 1),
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
    const count = isFixed ? Math.floor((type - TYPE.firstFixed) / 3) + 2 : readCount(this.#bytes, at, width);
    const packed = elementOf(type, isFixed) << 2;
    return Array.from({ length: count }, (_, index) =>
      this.value({ at: at + index * width, width, packed }, depth + 1),
    );
  }

  #sized(at: number, width: number): Uint8Array {
    const length = readCount(this.#bytes, at, width);
    return this.#bytes.subarray(at, at + length);
  }

  #key(at: number): string {
    const end = this.#bytes.indexOf(0, at);
    if (end < 0) throw new RangeError('a key is not terminated');
    return decodeText(this.#bytes.subarray(at, end));
  }

  #uint(at: number, width: number): bigint {
    return width === WIDE ? this.#view.getBigUint64(at, true) : BigInt(readSize(this.#bytes, at, width));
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

function readByte(bytes: Uint8Array, at: number): number {
  const byte = bytes[at];
  if (byte === undefined) throw new RangeError('an offset is outside the buffer');
  return byte;
}

/** Reads an unsigned integer without the cost of a bigint. It is exact below 2⁵³. */
function readSize(bytes: Uint8Array, at: number, width: number): number {
  if (at < 0 || at + width > bytes.length) throw new RangeError('an offset is outside the buffer');
  if (width === 1) return bytes[at] as number;
  return width === 2
    ? (bytes[at] as number) | ((bytes[at + 1] as number) << 8)
    : readWideSize(bytes, at, width);
}

function readWideSize(bytes: Uint8Array, at: number, width: number): number {
  if (width !== 4 && width !== WIDE) throw new RangeError(`invalid width of ${width} bytes`);
  let size = 0;
  for (let index = width - 1; index >= 0; index -= 1) size = size * 256 + readByte(bytes, at + index);
  return size;
}

/** An offset counts backwards from its own position. */
function follow(bytes: Uint8Array, at: number, width: number): number {
  return at - readSize(bytes, at, width);
}

/** Rejects a count above the size of the buffer, so that a damaged count cannot exhaust the memory. */
function readCount(bytes: Uint8Array, at: number, width: number): number {
  const count = readSize(bytes, at - width, width);
  if (count > bytes.length) throw new RangeError(`${count} elements cannot fit in ${bytes.length} bytes`);
  return count;
}

/** Returns the index of a key in the map whose values begin at `map`, or -1. */
function findKey(bytes: Uint8Array, map: number, width: number, key: Uint8Array): number {
  const count = readCount(bytes, map, width);
  const keys = follow(bytes, map - 3 * width, width);
  const keyWidth = readSize(bytes, map - 2 * width, width);
  const { length } = key;
  for (let index = 0; index < count; index += 1) {
    const at = follow(bytes, keys + index * keyWidth, keyWidth);
    if (at < 0) throw new RangeError('a key is outside the buffer');
    let same = 0;
    while (same < length && bytes[at + same] === key[same]) same += 1;
    if (same === length) return index;
  }
  return -1;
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
