import type { Value } from '../../../core/restate/values.ts';

/**
 * Writes a value as FlexBuffers. The `flatbuffers` package cannot be used, because it loses 64-bit numbers.
 */
export function writeFlexbuffer(value: Value): Uint8Array {
  const writer = new Writer();
  return writer.finish(writer.add(value));
}

const TYPE = {
  null: 0,
  int: 1,
  uint: 2,
  float: 3,
  key: 4,
  string: 5,
  map: 9,
  vector: 10,
  keys: 14,
  blob: 25,
  bool: 26,
} as const;
const WIDTHS = [1, 2, 4, 8] as const;

/**
 * An element of a vector: a scalar that is stored inline, or a reference to data that was written earlier
 * with its own width.
 */
type Element =
  | { readonly type: number; readonly scalar: bigint | number }
  | { readonly type: number; readonly offset: number; readonly width: number };

const unsigned = (value: number): Element => ({ type: TYPE.uint, scalar: BigInt(value) });

class Writer {
  readonly #chunks: Uint8Array[] = [];
  #length = 0;

  add(value: Value): Element {
    if (value === null) return { type: TYPE.null, scalar: 0n };
    if (typeof value === 'boolean') return { type: TYPE.bool, scalar: BigInt(value) };
    if (typeof value === 'bigint') return { type: value < 0n ? TYPE.int : TYPE.uint, scalar: value };
    if (typeof value === 'number') return { type: TYPE.float, scalar: value };
    if (typeof value === 'string') return this.#sized(TYPE.string, Buffer.from(value));
    if (value instanceof Uint8Array) return this.#sized(TYPE.blob, value);
    if (Array.isArray(value))
      return this.#vector(
        TYPE.vector,
        [],
        value.map((item: Value) => this.add(item)),
      );
    return this.#map(Object.entries(value));
  }

  finish(root: Element): Uint8Array {
    const { width } = this.#writeElements([root]);
    this.#write(Uint8Array.of(packedType(root, width), width));
    return Buffer.concat(this.#chunks);
  }

  #sized(type: number, bytes: Uint8Array): Element {
    const { width } = this.#writeElements([unsigned(bytes.byteLength)]);
    const offset = this.#write(bytes);
    if (type === TYPE.string) this.#write(Uint8Array.of(0));
    return { type, offset, width };
  }

  /** Readers find a key by binary search, so the keys are sorted by their bytes. */
  #map(entries: readonly (readonly [string, Value])[]): Element {
    const sorted = entries
      .map(([key, value]) => ({ key: Buffer.from(`${key}\0`), value }))
      .sort((a, b) => Buffer.compare(a.key, b.key));
    const values = sorted.map(({ value }) => this.add(value));
    const names = sorted.map(({ key }) => ({ type: TYPE.key, offset: this.#write(key), width: 1 }));
    const keys = this.#vector(TYPE.keys, [], names);
    return this.#vector(TYPE.map, [keys, unsigned(keys.width)], values);
  }

  #vector(
    type: number,
    prefix: readonly Element[],
    items: readonly Element[],
  ): Extract<Element, { width: number }> {
    const { start, width } = this.#writeElements([...prefix, unsigned(items.length), ...items]);
    if (type !== TYPE.keys) this.#write(Uint8Array.from(items, (item) => packedType(item, width)));
    return { type, offset: start + (prefix.length + 1) * width, width };
  }

  /** Writes the elements, aligned, with the smallest width that holds all of them. */
  #writeElements(elements: readonly Element[]): { readonly start: number; readonly width: number } {
    for (const width of WIDTHS) {
      const start = Math.ceil(this.#length / width) * width;
      const encoded = elements.map((element, index) => encodeElement(element, start + index * width, width));
      if (!encoded.every((bytes) => bytes !== undefined)) continue;
      this.#write(Buffer.concat([Buffer.alloc(start - this.#length), ...encoded]));
      return { start, width };
    }
    throw new RangeError('a number does not fit into 64 bits');
  }

  /** Returns the offset at which the bytes begin. */
  #write(bytes: Uint8Array): number {
    this.#chunks.push(bytes);
    this.#length += bytes.byteLength;
    return this.#length - bytes.byteLength;
  }
}

/** Returns `undefined` if the element does not fit into `width` bytes. */
function encodeElement(element: Element, position: number, width: number): Uint8Array | undefined {
  const value = 'scalar' in element ? element.scalar : BigInt(position - element.offset);
  const bytes = Buffer.allocUnsafe(8);
  if (typeof value === 'number') {
    bytes.writeDoubleLE(value);
    return width === 8 ? bytes : undefined;
  }
  const truncated = value < 0n ? BigInt.asIntN(width * 8, value) : BigInt.asUintN(width * 8, value);
  if (truncated !== value) return undefined;
  bytes.writeBigUInt64LE(BigInt.asUintN(64, value));
  return bytes.subarray(0, width);
}

function packedType(element: Element, parentWidth: number): number {
  return (element.type << 2) | Math.log2('width' in element ? element.width : parentWidth);
}
