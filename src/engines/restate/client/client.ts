import {
  type ChannelCredentials,
  Client,
  connectivityState,
  credentials,
  type Metadata,
  status,
} from '@grpc/grpc-js';
import type { PackageDefinition, ServiceDefinition } from '@grpc/proto-loader';
import { socketPath } from '../../../config/restateAddresses.ts';
import { NotAdmin, NotOffered, PortError, type PortFailure } from '../../../core/errors.ts';
import type { AccessFailure } from '../../../core/evidence.ts';
import { INPUT_LIMITS, tooLarge } from '../../../core/limits.ts';
import { toArray } from '../../../system/concurrency.ts';
import { Dialer, type DialerOptions, type Endpoint, isSameEndpoint } from './dialer.ts';
import { type Method, reflect } from './reflection.ts';
import { UnaryReplies } from './unaryReply.ts';
import { UncompressedReplies } from './uncompressedReplies.ts';

export interface RestateClientOptions extends DialerOptions {
  readonly requestTimeoutMs: number;
}

/** The service of the cluster controller. Every supported version has it, but only on nodes with the role `admin`. */
export const CONTROLLER = 'cluster_ctrl.ClusterCtrlSvc';

/** One request to one node. */
export interface Call {
  /** `node_ctl_svc.NodeCtlSvc/GetIdent`, without the engine's own prefix. */
  readonly method: string;
  readonly request?: object;
  /** The call may change state, so its outcome is unknown if no reply arrives. */
  readonly changes?: boolean;
  /** Set for calls that may take longer than the default request timeout. */
  readonly timeoutMs?: number;
}

/** Registers with many chains are large. */
export const MESSAGE_BYTES: number = INPUT_LIMITS.messageBytes;
/**
 * A node sends at most one window of data for each round trip. HTTP/2's default of 64 KiB would limit a link
 * with 50 ms of delay to 1.3 MB/s.
 */
const WINDOW_BYTES = 16 * 1024 * 1024;
const PACKAGE = 'restate';

/**
 * A gRPC client for any node, by its advertised address. It learns each node's methods once, by reflection.
 * Calling a method that the node lacks throws `notFound` with the method's name. The only retry is a single
 * one for a read that timed out.
 */
export class RestateClient {
  readonly dialer: Dialer;
  readonly #options: RestateClientOptions;
  readonly #clients = new Map<string, { readonly endpoint: Endpoint; readonly client: Client }>();
  readonly #replies = new UnaryReplies();
  readonly #offers = new Map<string, Promise<PackageDefinition>>();
  /** The nodes that offered no controller. A restart may give them the role, so they are then asked again. */
  readonly #withoutController = new Set<string>();

  constructor(options: RestateClientOptions) {
    this.#options = options;
    this.dialer = new Dialer(options);
  }

  async ask<Reply extends object>(address: string, call: Call): Promise<Reply> {
    const ask = () => this.#ask<Reply>(address, call);
    return await (call.changes ? ask() : askedAgain(ask));
  }

  /** The `Date` header of a node's reply, in milliseconds since 1970. */
  async readDate(address: string): Promise<number | undefined> {
    let date = Number.NaN;
    await this.#ask(address, { method: 'node_ctl_svc.NodeCtlSvc/GetIdent' }, (headers) => {
      date = Date.parse(headers.get('date').join(','));
    });
    return Number.isNaN(date) ? undefined : date;
  }

  async #ask<Reply extends object>(
    address: string,
    call: Call,
    onHeaders?: (headers: Metadata) => void,
  ): Promise<Reply> {
    const { path, requestSerialize, responseDeserialize } = await this.#findMethod(address, call.method);
    const channel = await this.channel(address);
    const stream = channel.makeServerStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      call.request ?? {},
      new UncompressedReplies(),
      { deadline: this.#deadline(call.timeoutMs) },
    );
    if (onHeaders !== undefined) stream.on('metadata', onHeaders);
    return (await this.#replies.read(stream).catch((error: unknown) => {
      throw translate(subjectOf(address, call), error);
    })) as Reply;
  }

  /** Collects all messages of a streamed reply. */
  askAll<Reply extends object>(address: string, call: Call): Promise<Reply[]> {
    return askedAgain(() => this.#askAll<Reply>(address, call));
  }

  async #askAll<Reply extends object>(address: string, call: Call): Promise<Reply[]> {
    const { path, requestSerialize, responseDeserialize } = await this.#findMethod(address, call.method);
    let bytes = 0;
    const decode = (message: Buffer): object => {
      bytes += message.length;
      if (bytes > INPUT_LIMITS.replyBytes) throw tooLarge(INPUT_LIMITS.replyBytes, 'The reply');
      return responseDeserialize(message);
    };
    const stream = (await this.channel(address)).makeServerStreamRequest(
      path,
      requestSerialize,
      decode,
      call.request ?? {},
      { deadline: this.#deadline(call.timeoutMs) },
    );
    return await toArray<Reply>(stream).catch((error: unknown) => {
      throw translate(subjectOf(address, call), error);
    });
  }

  /** The names in one enumeration of a node's API; none if its version lacks the enumeration. */
  async listEnum(address: string, name: string): Promise<string[]> {
    const definition = (await this.#loadDefinitions(address))[`${PACKAGE}.${name}`] as
      | { readonly type: { readonly value?: readonly { readonly name: string }[] } }
      | undefined;
    return definition?.type.value?.map((value) => value.name) ?? [];
  }

  close(): void {
    for (const { client } of this.#clients.values()) client.close();
    this.#clients.clear();
    this.dialer.close();
  }

  async #findMethod(address: string, name: string): Promise<Method> {
    const [service = '', method = ''] = name.split('/');
    const offered = (await this.#loadDefinitions(address))[`${PACKAGE}.${service}`] as
      | ServiceDefinition
      | undefined;
    const found = offered?.[method];
    if (found !== undefined) return found;
    const subject = `restate ${name} at ${address}`;
    if (offered === undefined && service === CONTROLLER) {
      this.#withoutController.add(address);
      throw new NotAdmin(subject);
    }
    throw new NotOffered({
      subject,
      message:
        'this node does not support the call. ' +
        'Restate 1.5 or later is required, and some calls need a newer version',
    });
  }

  /**
   * Nodes run different versions during an upgrade, so each node is asked separately. A failure is not
   * cached.
   */
  #loadDefinitions(address: string): Promise<PackageDefinition> {
    const known = this.#offers.get(address);
    if (known !== undefined) return known;
    const asked = this.channel(address)
      .then((channel) => reflect(channel, this.#deadline()))
      .catch((error: unknown) => {
        this.#offers.delete(address);
        throw translate({ subject: `reflection at ${address}`, changes: false }, error);
      });
    this.#offers.set(address, asked);
    return asked;
  }

  /**
   * The gRPC channel to a node. It is closed together with this client. Unless the channel is connected, the
   * address is resolved again, because a port-forward may have moved or a certificate may have been renewed.
   */
  async channel(address: string): Promise<Client> {
    const open = this.#clients.get(address)?.client;
    if (open?.getChannel().getConnectivityState(false) === connectivityState.READY) return open;
    if (this.#withoutController.delete(address)) this.#offers.delete(address);
    const endpoint = await this.dialer.resolve(address);
    const known = this.#clients.get(address);
    if (known !== undefined && isSameEndpoint(known.endpoint, endpoint)) return known.client;
    known?.client.close();
    const client = openChannel(endpoint);
    this.#clients.set(address, { endpoint, client });
    return client;
  }

  /**
   * The endpoint for a separate connection to a node. Returns `undefined` if grpc-js takes a proxy or its TLS
   * settings from the environment, so that only a channel is sure to reach the node.
   */
  async directEndpoint(address: string): Promise<Endpoint | undefined> {
    const target = (await this.channel(address)).getChannel().getTarget();
    const endpoint = await this.dialer.resolve(address);
    const { GRPC_DEFAULT_SSL_ROOTS_FILE_PATH: roots, GRPC_SSL_CIPHER_SUITES: ciphers } = process.env;
    if (endpoint.tls !== undefined && (roots || ciphers)) return undefined;
    return target.endsWith(socketPath(endpoint.dialled) ?? hostAndPort(endpoint.dialled))
      ? endpoint
      : undefined;
  }

  #deadline(timeoutMs = this.#options.requestTimeoutMs): number {
    return Date.now() + timeoutMs;
  }
}

function openChannel({ dialled, tls }: Endpoint): Client {
  const path = socketPath(dialled);
  return new Client(path === undefined ? hostAndPort(dialled) : `unix:${path}`, channelCredentials(tls), {
    'grpc.max_receive_message_length': MESSAGE_BYTES,
    'grpc.max_send_message_length': MESSAGE_BYTES,
    'grpc-node.flow_control_window': WINDOW_BYTES,
    // grpc-js would also apply `https_proxy` and `http_proxy`, which are meant for traffic that leaves the site.
    'grpc.enable_http_proxy': process.env.grpc_proxy ? 1 : 0,
    // Keep the backoff short, so that a node is reachable as soon as it comes back.
    'grpc.initial_reconnect_backoff_ms': 100,
    'grpc.max_reconnect_backoff_ms': 250,
    // Until it is idle, the channel to a removed node keeps reconnecting.
    'grpc.client_idle_timeout_ms': 60_000,
    ...(tls?.servername !== undefined && { 'grpc.ssl_target_name_override': tls.servername }),
  });
}

/** gRPC assumes port 443 even without TLS, so the port is always spelled out. */
function hostAndPort(address: string): string {
  const { protocol, hostname, port } = new URL(address);
  return `${hostname}:${port || (protocol === 'https:' ? 443 : 80)}`;
}

function channelCredentials(tls: Endpoint['tls']): ChannelCredentials {
  if (tls === undefined) return credentials.createInsecure();
  const { ca, key, cert, checkServerIdentity } = tls;
  const bytes = (text: string | undefined) => (text === undefined ? null : Buffer.from(text));
  return credentials.createSsl(bytes(ca), bytes(key), bytes(cert), { checkServerIdentity });
}

function subjectOf(address: string, call: Call): { subject: string; changes: boolean } {
  return { subject: `${call.method} at ${address}`, changes: call.changes === true };
}

/** What grpc-js rejects with. */
interface GrpcFailure extends Error {
  readonly code: number;
  readonly details: string;
}

function isGrpcFailure(error: unknown): error is GrpcFailure {
  return error instanceof Error && 'code' in error && typeof error.code === 'number' && 'details' in error;
}

/** Matches the errors that the client raises before it has sent anything. */
const NOT_SENT =
  /ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|No connection established|before (headers|connection)/i;

const MEANING: Readonly<Record<number, PortFailure>> = {
  [status.NOT_FOUND]: 'notFound',
  [status.UNIMPLEMENTED]: 'notFound',
  [status.FAILED_PRECONDITION]: 'conflict',
  [status.ALREADY_EXISTS]: 'conflict',
  [status.ABORTED]: 'conflict',
  [status.PERMISSION_DENIED]: 'denied',
  [status.UNAUTHENTICATED]: 'denied',
  [status.INVALID_ARGUMENT]: 'denied',
  [status.DATA_LOSS]: 'corrupt',
};

/**
 * Retries a request once if it timed out. A node under load is slow, not unreachable, and treating it as
 * unreachable would make logs look unsealable. Use this only for requests that change nothing.
 */
export async function askedAgain<T>(ask: () => Promise<T>): Promise<T> {
  try {
    return await ask();
  } catch (error) {
    const cause = error instanceof Error ? error.cause : undefined;
    if (!isGrpcFailure(cause) || cause.code !== status.DEADLINE_EXCEEDED) throw error;
    return await ask();
  }
}

/**
 * Converts a gRPC error to a `PortError`. If `changes` is set, a call that was sent but not answered has an
 * unknown outcome.
 */
export function translate(
  call: { readonly subject: string; readonly changes: boolean },
  error: unknown,
): Error {
  if (!isGrpcFailure(error)) return error instanceof Error ? error : new Error(String(error));
  const { code, details } = error;
  const subject = `restate ${call.subject}`;
  // The node has restarted without the role since it listed its services.
  if (
    code === status.UNIMPLEMENTED &&
    call.subject.startsWith(CONTROLLER) &&
    details.endsWith('status code 404')
  )
    return new NotAdmin(subject);
  const known = MEANING[code];
  if (known !== undefined) return new PortError(known, { subject, message: details, cause: error });
  const wasSent = code !== status.UNAVAILABLE || !NOT_SENT.test(details);
  return new PortError(call.changes && wasSent ? 'outcomeUnknown' : 'unavailable', {
    subject,
    message: details,
    cause: error,
  });
}

/** grpc-js reports a failed handshake as an unavailable server, and gives OpenSSL's reason only as text. */
const TLS_FAILURE = /certificate|SSL routines|ERR_TLS_|ERR_SSL_/i;

/** grpc-js also uses these codes for a connection that has failed, so they do not show that a server answers. */
const WITHOUT_ANSWER: readonly number[] = [status.UNAVAILABLE, status.DEADLINE_EXCEEDED, status.CANCELLED];

/** Distinguishes a node that this machine cannot use from one that does not answer. */
export function classifyNodeFailure(error: PortError): AccessFailure | undefined {
  const { cause } = error;
  if (error instanceof NotOffered) return 'reply';
  if (!isGrpcFailure(cause)) return undefined;
  if (cause.code === status.UNAUTHENTICATED || cause.code === status.PERMISSION_DENIED) return 'credentials';
  if (cause.code === status.UNAVAILABLE && TLS_FAILURE.test(cause.details)) return 'tls';
  return WITHOUT_ANSWER.includes(cause.code) || /RST_STREAM|ECONNRESET|EPIPE/.test(cause.details)
    ? undefined
    : 'reply';
}

/** Whether the server has accepted the connection, and then closed it. */
export function wasClosed({ cause }: PortError): boolean {
  if (!isGrpcFailure(cause) || cause.code !== status.UNAVAILABLE) return false;
  return !/ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|ETIMEDOUT/.test(cause.details);
}
