import type { Client } from '@grpc/grpc-js';
import { NotOffered, PortError } from '../../../../core/errors.ts';
import { translate } from '../client.ts';
import type { Endpoint } from '../dialer.ts';
import { encodeCall, FRAME, type IncomingFrame, peekReplyId } from './frames.ts';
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

export interface FabricCall {
  readonly service: number;
  readonly type: string;
  /** Selects the loglet or the partition that handles the call. */
  readonly sortCode: bigint;
  /** A large payload is given in pieces, which are sent without being joined. */
  readonly payload: Uint8Array | readonly Uint8Array[];
  /** The call writes, so its outcome is unknown if no reply arrives. */
  readonly changes: boolean;
  /** Replaces the timeout of the connection. */
  readonly timeoutMs?: number | undefined;
  /** The call may wait behind large earlier ones, so each reply to one of those restarts its timeout. */
  readonly isPipelined?: boolean;
  /** A larger reply is discarded, and the call throws `OversizedReply`. */
  readonly maxReplyBytes?: number | undefined;
}

export class OversizedReply extends Error {}

interface PendingCall {
  readonly settle: (outcome: IncomingFrame | Error) => void;
  readonly timer: NodeJS.Timeout;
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

/** A transfer counts as moving if this much passes within one check. The node's pings are far smaller. */
const PROGRESS = { bytes: 4_096, checksPerTimeout: 16 };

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
  /** The timers of the pending calls that are pipelined. */
  readonly #pipeline = new Map<number, NodeJS.Timeout>();
  readonly #watch: NodeJS.Timeout;
  #bytes = 0;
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
    this.#watch = setInterval(
      () => this.#checkProgress(),
      target.timeoutMs / PROGRESS.checksPerTimeout,
    ).unref();
  }

  get isOpen(): boolean {
    return this.#failure === undefined;
  }

  async call(request: FabricCall): Promise<Uint8Array> {
    const { service, type, sortCode, payload, changes } = request;
    this.#lastId += 1;
    const frame = encodeCall({ id: this.#lastId, service, type, sortCode }, [payload].flat());
    const { datagram } = await this.#exchange(this.#lastId, frame, request);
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

  /** On a slow link, a large message delays every call behind it. A call therefore times out only if no bytes move. */
  #checkProgress(): void {
    const before = this.#bytes;
    this.#bytes = this.#stream.countBytes?.() ?? 0;
    if (this.#bytes - before >= PROGRESS.bytes)
      for (const { timer } of this.#pending.values()) timer.refresh();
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
    if (id === undefined) return;
    this.#pending.get(id)?.settle(frame);
    for (const [waiting, timer] of this.#pipeline) if (waiting > id) timer.refresh();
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
    const { welcome } = await this.#exchange(HANDSHAKE, [FRAME.serialize({ header: {}, hello })], {
      type: 'handshake',
      changes: false,
    }).catch((error: Error) => {
      throw /protocol version/i.test(error.message) ? unsupported(error.message) : error;
    });
    if (welcome?.version !== PROTOCOL_VERSION) throw unsupported(`it chose version ${welcome?.version ?? 0}`);
  }

  #exchange(
    id: number,
    frame: readonly Uint8Array[],
    call: Pick<FabricCall, 'type' | 'changes' | 'timeoutMs' | 'isPipelined' | 'maxReplyBytes'>,
  ): Promise<IncomingFrame> {
    const { type, changes, timeoutMs = this.#target.timeoutMs, maxReplyBytes = Infinity } = call;
    const { address } = this.#target;
    const subject = `${type} at ${address}`;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => settle(new Error(`no reply within ${timeoutMs} ms`)), timeoutMs);
      const settle = (outcome: IncomingFrame | Error): void => {
        clearTimeout(timer);
        this.#pending.delete(id);
        this.#pipeline.delete(id);
        if (outcome instanceof Error) reject(toPortError(outcome, { subject, changes }));
        else resolve(outcome);
      };
      if (this.#failure !== undefined) return settle(this.#failure);
      this.#pending.set(id, { settle, timer, maxReplyBytes });
      if (call.isPipelined) this.#pipeline.set(id, timer);
      this.#stream.send(frame);
    });
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    clearInterval(this.#watch);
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
