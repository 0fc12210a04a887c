/** The part of Protocol Buffers that etcd's files use: fields that are integers or byte strings. */

export type Fields = ReadonlyMap<number, bigint | Buffer>;

/** Returns the last field with each number. Throws `RangeError` if the message ends within a field. */
export function decodeFields(message: Buffer): Fields {
  return new Map(listFields(message));
}

/** Returns each field with its number, including repeated ones. */
export function listFields(message: Buffer): [number, bigint | Buffer][] {
  const fields: [number, bigint | Buffer][] = [];
  let offset = 0;
  const readInteger = (): bigint => {
    for (let value = 0n, shift = 0n; ; shift += 7n) {
      const byte = message.readUInt8(offset++);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
  };
  while (offset < message.length) {
    const tag = Number(readInteger());
    const value = readInteger();
    const end = tag % 8 === 0 ? offset : offset + Number(value);
    if (end > message.length) throw new RangeError('the message ends within a field');
    fields.push([tag >> 3, tag % 8 === 0 ? value : message.subarray(offset, end)]);
    offset = end;
  }
  return fields;
}

export function integerIn(fields: Fields, number: number): bigint {
  const value = fields.get(number);
  return typeof value === 'bigint' ? value : 0n;
}

export function bytesIn(fields: Fields, number: number): Buffer {
  const value = fields.get(number);
  return typeof value === 'object' ? value : Buffer.alloc(0);
}

export function encodeInteger(number: number, value: bigint): Buffer {
  const bytes = [number << 3];
  let rest = value;
  for (; rest > 0x7fn; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  return Buffer.from([...bytes, Number(rest)]);
}

export function encodeBytes(number: number, value: Buffer): Buffer {
  const head = encodeInteger(number, BigInt(value.length));
  head[0] = (number << 3) | 2;
  return Buffer.concat([head, value]);
}
