import type { Decoded } from '../../../core/codec/chain.ts';
import { SCOPES } from '../../../core/durability.ts';
import type { NodeIncarnation } from '../../../core/restate/evidence.ts';
import type { Replication, Value } from '../../../core/restate/values.ts';
import { writeFlexbuffer } from './flexbufferWriter.ts';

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
        return decoder.decode(this.#sized(this.#follow(at, width), inner));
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

  withNumber(key: string, number: bigint): Uint8Array {
    const end = this.#bytes.byteLength;
    const { at: rootAt, width: rootWidth, packed } = this.root();
    if (packed >> 2 !== TYPE.map) throw new RangeError('the value is not a map');
    const width = 1 << (packed & 3);
    const at = this.#follow(rootAt, rootWidth);
    const count = this.#count(at, width);
    const keys = this.#follow(at - 3 * width, width);
    const keyWidth = Number(this.#uint(at - 2 * width, width));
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
    const keyWidth = Number(this.#uint(at - 2 * width, width));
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
    return decoder.decode(this.#bytes.subarray(at, end));
  }

  /** An offset counts backwards from its own position. */
  #follow(at: number, width: number): number {
    return at - Number(this.#uint(at, width));
  }

  /** Rejects a count above the size of the buffer, so that a damaged count cannot exhaust the memory. */
  #count(at: number, width: number): number {
    const count = Number(this.#uint(at - width, width));
    if (count > this.#bytes.byteLength)
      throw new RangeError(`${count} elements cannot fit in ${this.#bytes.byteLength} bytes`);
    return count;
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

function elementOf(type: number, isFixed: boolean): number {
  if (type === TYPE.bools) return TYPE.bool;
  if (isFixed) return ((type - TYPE.firstFixed) % 3) + TYPE.int;
  return type === TYPE.stringsOfOld ? TYPE.string : type - TYPE.firstTyped + TYPE.int;
}

/**
 * The first byte of a register's value names its encoding. Servers write FlexBuffers, and read both
 * FlexBuffers and JSON.
 */
const FLEXBUFFERS = 2;
const JSON_TEXT = 5;
const LENGTH_BYTES = 4;

/** Decodes the value of any register, without a schema. */
export function decodeValue(bytes: Uint8Array): Decoded<Value> {
  try {
    return { ok: true, value: read(bytes) };
  } catch (error) {
    return {
      ok: false,
      problem: error instanceof Error ? `It cannot be read: ${error.message}.` : String(error),
    };
  }
}

/**
 * Encodes as JSON, which every server reads. A value that holds bytes has no JSON form, and is written as
 * FlexBuffers.
 */
export function encodeValue(value: Value): Uint8Array {
  if (holdsBytes(value)) return encodeFlexbuffers(value);
  return new Uint8Array(Buffer.concat([Uint8Array.of(JSON_TEXT), Buffer.from(formatJson(value))]));
}

/**
 * Changes the version of a value and keeps its encoding, because Restate 1.8 reads the registered services
 * only in its own encoding. Throws if the value has no version.
 */
export function withVersion(bytes: Uint8Array, version: number): Uint8Array {
  const value = read(bytes);
  if (value === null || typeof value !== 'object' || !('version' in value))
    throw new RangeError('the register has no version');
  if (bytes[0] === JSON_TEXT) return encodeValue({ ...(value as object), version: BigInt(version) });
  return frameFlexbuffer(withNumber(bytes.subarray(1 + LENGTH_BYTES), 'version', BigInt(version)));
}

export function encodeFlexbuffers(value: Value): Uint8Array {
  return frameFlexbuffer(writeFlexbuffer(value));
}

function holdsBytes(value: Value): boolean {
  if (value instanceof Uint8Array) return true;
  return typeof value === 'object' && value !== null && Object.values(value).some(holdsBytes);
}

function frameFlexbuffer(body: Uint8Array): Uint8Array {
  const made = new Uint8Array(1 + LENGTH_BYTES + body.byteLength);
  made[0] = FLEXBUFFERS;
  new DataView(made.buffer).setUint32(1, body.byteLength, true);
  made.set(body, 1 + LENGTH_BYTES);
  return made;
}

function read(bytes: Uint8Array): Value {
  const [codec] = bytes;
  if (codec === JSON_TEXT)
    return parseJson(new TextDecoder('utf-8', { fatal: true }).decode(bytes.subarray(1)));
  if (codec !== FLEXBUFFERS) throw new RangeError(`unknown encoding ${codec ?? 'none'}`);
  const length = new DataView(bytes.buffer, bytes.byteOffset).getUint32(1, true);
  const body = bytes.subarray(1 + LENGTH_BYTES);
  if (body.byteLength !== length) throw new RangeError(`found ${body.byteLength} bytes instead of ${length}`);
  return readFlexbuffer(body);
}

/** Formats a value as JSON, writing integers of any size exactly. */
export function formatJson(value: Value): string {
  if (typeof value === 'bigint') return value.toString();
  if (value === null || typeof value !== 'object') return JSON.stringify(value);
  if (value instanceof Uint8Array) throw new RangeError('bytes cannot be represented in JSON');
  if (Array.isArray(value)) return `[${value.map(formatJson).join(',')}]`;
  const members = Object.entries(value).map(
    ([key, member]) => `${JSON.stringify(key)}:${formatJson(member)}`,
  );
  return `{${members.join(',')}}`;
}

export type Fields = { readonly [key: string]: Value };

export function recordIn(value: Value | undefined): Fields {
  if (typeof value !== 'object' || value === null || Array.isArray(value) || value instanceof Uint8Array)
    return {};
  return value as Fields;
}

export function listOf(value: Value | undefined): readonly Value[] {
  return Array.isArray(value) ? (value as readonly Value[]) : [];
}

/**
 * Parses integers as bigint. They are first wrapped in tagged strings, so that `JSON.parse` cannot round
 * them.
 */
export function parseJson(text: string): Value {
  const marked = text.replace(/"(?:\\.|[^"\\])*"|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?/g, (token) => {
    if (token.startsWith('"')) return `"s${token.slice(1)}`;
    return /^-?\d+$/.test(token) ? `"n${token}"` : token;
  });
  return unmark(JSON.parse(marked));
}

function unmark(value: unknown): Value {
  if (typeof value === 'string') return value.startsWith('n') ? BigInt(value.slice(1)) : value.slice(1);
  if (Array.isArray(value)) return value.map(unmark);
  if (typeof value !== 'object' || value === null) return value as null | boolean | number;
  return Object.fromEntries(Object.entries(value).map(([key, member]) => [key.slice(1), unmark(member)]));
}

/**
 * Parses Restate's notation for copies per failure domain, such as `{zone: 2, node: 3}`. Returns `undefined`
 * for other text.
 */
export function parseReplication(text: string): Replication | undefined {
  const inner = /^\{(.*)\}$/.exec(text.trim())?.[1];
  if (inner === undefined) return undefined;
  const parts = inner.split(',').map((part) => /^\s*(node|zone|region)\s*:\s*(\d{1,9})\s*$/.exec(part));
  if (parts.some((part) => part === null)) return undefined;
  return Object.fromEntries(parts.map((part) => [part?.[1], Number(part?.[2])]));
}

export function formatReplication(replication: Replication): string {
  const parts = SCOPES.flatMap((scope) => {
    const copies = replication[scope];
    return copies === undefined ? [] : [`${scope}: ${copies}`];
  });
  return `{${parts.join(', ')}}`;
}

/** Parses a name such as `N1:2`, which means node 1 after its second start. */
export function parseIncarnation(text: string): NodeIncarnation | undefined {
  const found = /^N(\d{1,9}):(\d{1,9})$/.exec(text);
  return found === null ? undefined : { id: Number(found[1]), generation: Number(found[2]) };
}

export function formatIncarnation({ id, generation }: NodeIncarnation): string {
  return `N${id}:${generation}`;
}
