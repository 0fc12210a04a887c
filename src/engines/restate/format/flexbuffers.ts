import type { Decoded } from '../../../core/codec/chain.ts';
import { toBuffer } from '../../../core/codec/common.ts';
import { JsonGauge, parseJson } from '../../../core/codec/json.ts';
import type { NodeIncarnation } from '../../../core/restate/evidence.ts';
import type { Replication, Value } from '../../../core/restate/values.ts';
import { readFlexbuffer, withNumber } from './flexbufferReader.ts';
import { writeFlexbuffer } from './flexbufferWriter.ts';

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
    return parseExactJson(new TextDecoder('utf-8', { fatal: true }).decode(bytes.subarray(1)));
  if (codec !== FLEXBUFFERS) throw new RangeError(`unknown encoding ${codec ?? 'none'}`);
  return readFlexbuffer(unframeFlexbuffer(bytes, 1));
}

/** Returns the FlexBuffer that follows its length at `from`. Throws `RangeError` if the length is wrong. */
export function unframeFlexbuffer(bytes: Uint8Array, from: number): Uint8Array {
  const length = (Buffer.isBuffer(bytes) ? bytes : toBuffer(bytes)).readUInt32LE(from);
  const body = bytes.subarray(from + LENGTH_BYTES);
  if (body.byteLength !== length) throw new RangeError(`found ${body.byteLength} bytes instead of ${length}`);
  return body;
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
 * Parses integers as bigint. They are first wrapped in tagged strings, so that the parser cannot round
 * them.
 */
export function parseExactJson(text: string): Value {
  new JsonGauge().add(text);
  // The closing quote is optional, because a search that fails at each of many quotes takes quadratic time.
  const marked = text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"?|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?/g, (token) => {
    if (token.startsWith('"')) return `"s${token.slice(1)}`;
    return /^-?\d+$/.test(token) ? `"n${token}"` : token;
  });
  return unmark(parseJson(marked));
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

/** Parses a name such as `N1:2`, which means node 1 after its second start. */
export function parseIncarnation(text: string): NodeIncarnation | undefined {
  const found = /^N(\d{1,9}):(\d{1,9})$/.exec(text);
  return found === null ? undefined : { id: Number(found[1]), generation: Number(found[2]) };
}

export function formatIncarnation({ id, generation }: NodeIncarnation): string {
  return `N${id}:${generation}`;
}
