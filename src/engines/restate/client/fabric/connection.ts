import type { Client } from '@grpc/grpc-js';
import { fromJSON, type MessageTypeDefinition } from '@grpc/proto-loader';
import { NotOffered, PortError } from '../../../../core/errors.ts';
import { translate } from '../client.ts';
import type { Endpoint } from '../dialer.ts';
import { type MessageStream, openChannelStream, openDirectStream, type StreamListener } from './streams.ts';

/** Restate 1.6 to 1.8 speak this version. The messages of other versions are encoded differently. */
const PROTOCOL_VERSION = 3;
/**
 * Nodes remember the highest generation of each peer, so borrowing a real node's id could lock that node out.
 */
const OWN_NODE = { id: 4_000_000, generation: 1 };
/** We send requests over the connection, and the node sends only replies. */
const FORWARD = 2;
/** The signal that a node sends on every connection when it shuts down gracefully. */
const SHUTDOWN = 1;

const field = (id: number, type: string): { id: number; type: string } => ({ id, type });

/** The frames of a connection, limited to the fields that a client needs. */
export const FRAME = fromJSON(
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
).Frame as unknown as MessageTypeDefinition<object, IncomingFrame>;

interface IncomingFrame {
  readonly control?: { readonly signal?: number };
  readonly welcome?: { readonly version?: number; readonly node?: { readonly id?: number } };
  readonly datagram?: {
    readonly reply?: { readonly id: number; readonly status?: number; readonly payload?: Uint8Array };
  };
}

export interface FabricCall {
  readonly service: number;
  readonly type: string;
  /** Selects the loglet or the partition that handles the call. */
  readonly sortCode: bigint;
  readonly payload: Uint8Array;
  /** The call writes, so its outcome is unknown if no reply arrives. */
  readonly changes: boolean;
  /** Replaces the timeout of the connection. */
  readonly timeoutMs?: number | undefined;
  /** A larger reply is discarded, and the call throws `OversizedReply`. */
  readonly maxReplyBytes?: number | undefined;
}

export class OversizedReply extends Error {}

interface PendingCall {
  readonly settle: (outcome: IncomingFrame | Error) => void;
  readonly maxReplyBytes: number;
}

/**
 * The statuses with which a node declines a call without processing it. After any other status the call may
 * have had its effect.
 */
const DECLINED: Readonly<Record<number, string>> = {
  1: 'the node does not run this service',
  2: 'the service has stopped',
  3: 'the service has not started yet',
  4: 'the node does not serve this loglet or partition now',
  6: 'the node is overloaded',
};
const UNRECOGNIZED = 7;
/** The handshake's key in the map of pending calls. Call ids begin at 1. */
const HANDSHAKE = 0;

interface Target {
  readonly address: string;
  readonly clusterName: string;
  readonly timeoutMs: number;
}

/**
 * One stream of Restate's node-to-node protocol, the fabric. It is internal to Restate, and the only way to
 * read or store records. A node accepts the connection only after it has joined its cluster. All failures except
 * `OversizedReply` are `PortError`s.
 */
export class FabricConnection {
  /** The id of the node at the other end. */
  nodeId: number | undefined;
  /** Whether that node has announced that its process is shutting down. */
  hasAnnouncedShutdown = false;
  readonly #stream: MessageStream;
  readonly #target: Target;
  readonly #pending = new Map<number, PendingCall>();
  #lastId = HANDSHAKE;
  #failure: Error | undefined;

  /** Connects over an existing channel, or directly to an endpoint. */
  static async open(route: Client | Endpoint, target: Target): Promise<FabricConnection> {
    const connection = new FabricConnection(route, target);
    try {
      await connection.#shakeHands();
      return connection;
    } catch (error) {
      connection.close();
      throw error;
    }
  }

  private constructor(route: Client | Endpoint, target: Target) {
    this.#target = target;
    const listener: StreamListener = {
      accepts: (start, size) => this.#accepts(start, size),
      receive: (message) => this.#receive(FRAME.deserialize(message)),
      fail: (error) => this.#fail(error),
    };
    this.#stream =
      'dialled' in route ? openDirectStream(route, listener) : openChannelStream(route, listener);
  }

  get isOpen(): boolean {
    return this.#failure === undefined;
  }

  async call(request: FabricCall): Promise<Uint8Array> {
    const { service, type, sortCode, payload, changes } = request;
    this.#lastId += 1;
    const call = { id: this.#lastId, service, type, sortCode: sortCode.toString(), payload };
    const { datagram } = await this.#exchange(call.id, { datagram: { call } }, request);
    const { status, payload: reply = new Uint8Array() } = datagram?.reply ?? {};
    if (status === undefined) return reply;
    const subject = `restate ${type} at ${this.#target.address}`;
    if (status === UNRECOGNIZED)
      throw new NotOffered({ subject, message: 'this version of Restate does not know the request' });
    const declined = DECLINED[status];
    throw new PortError(changes && declined === undefined ? 'outcomeUnknown' : 'unavailable', {
      subject,
      message: declined ?? 'the node dropped the request',
    });
  }

  close(): void {
    this.#fail(new Error('the connection was closed'));
    this.#stream.close();
  }

  /** Declines a reply that is too large, or whose call has timed out. */
  #accepts(start: Buffer, size: number): boolean {
    const id = peekReplyId(start);
    if (id === undefined) return true;
    const call = this.#pending.get(id);
    if (call !== undefined && size <= call.maxReplyBytes) return true;
    call?.settle(new OversizedReply(`the reply has ${size} bytes`));
    return false;
  }

  #receive(frame: IncomingFrame): void {
    this.nodeId ??= frame.welcome?.node?.id;
    if (frame.control?.signal === SHUTDOWN) {
      this.hasAnnouncedShutdown = true;
      // The node waits for its peers to end their streams before it exits.
      if (this.#pending.size === 0) this.close();
    }
    const id = frame.welcome === undefined ? frame.datagram?.reply?.id : HANDSHAKE;
    if (id !== undefined) this.#pending.get(id)?.settle(frame);
  }

  async #shakeHands(): Promise<void> {
    const { clusterName: cluster, address } = this.#target;
    const hello = {
      lowest: PROTOCOL_VERSION,
      highest: PROTOCOL_VERSION,
      cluster,
      node: OWN_NODE,
      direction: FORWARD,
    };
    const unsupported = (detail: string): NotOffered =>
      new NotOffered({
        subject: `restate node-to-node protocol at ${address}`,
        message:
          `vlog-dr speaks version ${PROTOCOL_VERSION} of this protocol (Restate 1.6 to 1.8), ` +
          `and the node does not (${detail})`,
      });
    const { welcome } = await this.#exchange(
      HANDSHAKE,
      { hello },
      { type: 'handshake', changes: false },
    ).catch((error: Error) => {
      throw /protocol version/i.test(error.message) ? unsupported(error.message) : error;
    });
    if (welcome?.version !== PROTOCOL_VERSION) throw unsupported(`it chose version ${welcome?.version ?? 0}`);
  }

  #exchange(
    id: number,
    frame: object,
    call: Pick<FabricCall, 'type' | 'changes' | 'timeoutMs' | 'maxReplyBytes'>,
  ): Promise<IncomingFrame> {
    const { type, changes, timeoutMs = this.#target.timeoutMs, maxReplyBytes = Infinity } = call;
    const { address } = this.#target;
    const subject = `${type} at ${address}`;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => settle(new Error(`no reply within ${timeoutMs} ms`)), timeoutMs);
      const settle = (outcome: IncomingFrame | Error): void => {
        clearTimeout(timer);
        this.#pending.delete(id);
        if (outcome instanceof Error) reject(toPortError(outcome, { subject, changes }));
        else resolve(outcome);
      };
      if (this.#failure !== undefined) return settle(this.#failure);
      this.#pending.set(id, { settle, maxReplyBytes });
      this.#stream.send(FRAME.serialize({ header: {}, ...frame }));
    });
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    for (const { settle } of this.#pending.values()) settle(this.#failure);
  }
}

function toPortError(error: Error, call: { readonly subject: string; readonly changes: boolean }): Error {
  const translated = translate(call, error);
  if (translated instanceof PortError || translated instanceof OversizedReply) return translated;
  return new PortError(call.changes ? 'outcomeUnknown' : 'unavailable', {
    subject: `restate ${call.subject}`,
    message: error.message,
  });
}

/** The Protobuf keys of the fields that precede a reply's payload: the field's number and its wire type. */
const KEY = { header: (1 << 3) | 2, datagram: (5 << 3) | 2, reply: (2 << 3) | 2, id: 1 << 3 } as const;

/** Reads the id of a reply from the start of its frame. Returns `undefined` for any other frame. */
function peekReplyId(start: Buffer): number | undefined {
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
