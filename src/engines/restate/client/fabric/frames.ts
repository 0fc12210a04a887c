import { fromJSON, type MessageTypeDefinition } from '@grpc/proto-loader';
import { sumBy } from '../../../../core/compare.ts';

const field = (id: number, type: string): { id: number; type: string } => ({ id, type });

/** The frames of a connection, limited to the fields that a client needs. */
const TYPES = fromJSON(
  {
    nested: {
      Frame: {
        fields: {
          header: field(1, 'Empty'),
          control: field(2, 'Control'),
          hello: field(3, 'Hello'),
          welcome: field(4, 'Welcome'),
          datagram: field(5, 'Datagram'),
        },
      },
      Empty: { fields: {} },
      Node: { fields: { id: field(1, 'uint32'), generation: field(2, 'uint32') } },
      Hello: {
        fields: {
          lowest: field(1, 'uint32'),
          highest: field(2, 'uint32'),
          cluster: field(3, 'string'),
          node: field(4, 'Node'),
          direction: field(5, 'uint32'),
        },
      },
      Control: { fields: { signal: field(1, 'uint32') } },
      Welcome: { fields: { version: field(2, 'uint32'), node: field(3, 'Node') } },
      Datagram: { fields: { call: field(1, 'Call'), reply: field(2, 'Reply') } },
      Call: {
        // A sort code of zero differs from none, so the field is in a group that tracks its presence.
        oneofs: { routing: { oneof: ['sortCode'] } },
        fields: {
          id: field(1, 'uint32'),
          service: field(2, 'uint32'),
          type: field(3, 'string'),
          sortCode: field(4, 'uint64'),
          payload: field(100, 'bytes'),
        },
      },
      Reply: {
        oneofs: { body: { oneof: ['status', 'payload'] } },
        fields: { id: field(1, 'uint32'), status: field(98, 'uint32'), payload: field(99, 'bytes') },
      },
    },
  },
  { keepCase: true, longs: String },
);
export const FRAME = TYPES.Frame as unknown as MessageTypeDefinition<object, IncomingFrame>;
const CALL = TYPES.Call as unknown as MessageTypeDefinition<object, object>;

export interface IncomingFrame {
  readonly control?: { readonly signal?: number };
  readonly welcome?: { readonly version?: number; readonly node?: { readonly id?: number } };
  readonly datagram?: {
    readonly reply?: { readonly id: number; readonly status?: number; readonly payload?: Uint8Array };
  };
}

/** The Protobuf keys of the fields that lead to a payload: the field's number and its wire type. */
const KEY = {
  header: (1 << 3) | 2,
  datagram: (5 << 3) | 2,
  reply: (2 << 3) | 2,
  id: 1 << 3,
  call: (1 << 3) | 2,
  payload: (100 << 3) | 2,
} as const;

/** Reads the id of a reply from the start of its frame. Returns `undefined` for any other frame. */
export function peekReplyId(start: Buffer): number | undefined {
  let at = 0;
  /** Reads the varint after a key, which is the value of a number and the length of a message. */
  const readField = (key: number): number | undefined => {
    if (start[at] !== key) return undefined;
    at += 1;
    for (let value = 0, weight = 1; at < start.length; weight *= 128) {
      const byte = start.readUInt8(at++);
      value += (byte & 127) * weight;
      if (byte < 128) return value;
    }
    return undefined;
  };
  const headerBytes = readField(KEY.header) ?? 0;
  at += headerBytes;
  return readField(KEY.datagram) && readField(KEY.reply) ? readField(KEY.id) : undefined;
}

interface CallHead {
  readonly id: number;
  readonly service: number;
  readonly type: string;
  readonly sortCode: bigint;
}

/** Returns the frame of a call in pieces, so that its payload is not copied. */
export function encodeCall(
  { id, service, type, sortCode }: CallHead,
  payload: readonly Uint8Array[],
): Uint8Array[] {
  const head = CALL.serialize({ id, service, type, sortCode: sortCode.toString() });
  const call = embed(KEY.call, [head, ...embed(KEY.payload, payload)]);
  return [...embed(KEY.header, []), ...embed(KEY.datagram, call)];
}

function embed(key: number, pieces: readonly Uint8Array[]): Uint8Array[] {
  const size = sumBy(pieces, ({ length }) => length);
  return [Uint8Array.of(...toVarint(key), ...toVarint(size)), ...pieces];
}

function toVarint(value: number): number[] {
  return value < 128 ? [value] : [(value & 127) | 128, ...toVarint(value >>> 7)];
}
