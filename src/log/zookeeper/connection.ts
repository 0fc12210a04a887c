import type { Socket } from 'node:net';
import { ACL, type Client, createClient, Id, Permission, type Stat } from 'node-zookeeper-client';
import { toBuffer } from '../../core/codec/common.ts';
import { messageOf } from '../../core/errors.ts';
import { INPUT_LIMITS, tooLarge } from '../../core/limits.ts';
import { errorCodes, explainClosedConnection, isClosedConnection, tlsFailure } from '../../system/network.ts';
import type { ZooKeeperServer } from './address.ts';
import { type DigestAuth, formatDigestId } from './credentials.ts';
import { ConnectionLost, explainUndecoded } from './failures.ts';
import type { Operation, ZnodeStat } from './operations.ts';
import { openSocket, type ZooKeeperTls } from './socket.ts';

/** The server's reply: ZooKeeper's name for the error, such as `NO_NODE`, or the result. */
export type Reply<T> = { readonly error: string; readonly index?: number } | { readonly value: T };

export interface ConnectionOptions {
  readonly auth: DigestAuth | undefined;
  readonly tls: ZooKeeperTls | undefined;
  readonly aclAlgorithm?: string | undefined;
}

/** The internals of node-zookeeper-client that this file relies on. package.json pins its version. */
interface ConnectionManager {
  socket: Socket;
  /** The start of an incomplete reply, which begins with its length. */
  readonly pendingBuffer?: Buffer | null;
  setState(state: number): void;
  onSocketConnected(): void;
  onSocketData(chunk: Buffer): void;
  onSocketDrain(): void;
}
interface MultiResult {
  readonly err?: number;
  readonly stat?: Stat;
}
type Callback<T> = (error: { name: string } | null | undefined, value: () => T, index?: number) => void;

const CONNECTING = 1;
/**
 * vlog-dr creates no ephemeral znodes, so this only limits how long a server remembers an abandoned session.
 */
const SESSION_TIMEOUT_MS = 20_000;
const CLOSE_MS = 250;
const ACLS = ACL as unknown as Readonly<Record<'OPEN_ACL_UNSAFE' | 'CREATOR_ALL_ACL', ACL[]>>;
const ANYONE_MAY_ADD = new ACL(Permission.READ | Permission.CREATE, new Id('world', 'anyone'));

/**
 * One session on one socket to one server. It never reconnects.
 *
 * The library encodes requests and matches replies, but this class owns the socket. Left to itself, the
 * library reconnects forever, and sends queued writes long after their callers have timed out.
 */
export class Connection {
  readonly server: ZooKeeperServer;
  readonly auth: DigestAuth | undefined;
  /** Resolves when the server has granted a session, and rejects with `ConnectionLost` otherwise. */
  readonly ready: Promise<void>;
  readonly #client: Client;
  readonly #socket: Socket;
  readonly #acl: ACL[];
  readonly #onLoss = new Set<(loss: ConnectionLost) => void>();
  #loss: ConnectionLost | undefined;

  constructor(server: ZooKeeperServer, options: ConnectionOptions) {
    const { auth, tls } = options;
    this.server = server;
    this.auth = auth;
    this.#acl = chooseAcl(options);
    // The library requires an address, but never uses it, because its `connect` is not called.
    const client = createClient('unused', { sessionTimeout: SESSION_TIMEOUT_MS, retries: 0 });
    const manager = (client as unknown as { connectionManager: ConnectionManager }).connectionManager;
    if (auth !== undefined) client.addAuthInfo('digest', Buffer.from(`${auth.username}:${auth.password}`));
    manager.setState(CONNECTING);
    // The timer of each call keeps the process alive while a reply is outstanding.
    const socket = openSocket(server, tls, () => manager.onSocketConnected()).unref();
    manager.socket = socket;
    socket.on('drain', () => manager.onSocketDrain());
    socket.on('data', (chunk: Buffer) => {
      try {
        manager.onSocketData(chunk);
        assertReplyFits(manager);
      } catch (error) {
        // The library throws on malformed replies and on error codes that are newer than itself.
        const { reason, isDenied } = explainUndecoded(messageOf(error));
        this.destroy(reason, isDenied);
      }
    });
    socket.on('error', (error) => {
      if (isClosedConnection(error)) return;
      const codes = errorCodes(error);
      const refusal = tlsFailure(codes);
      this.destroy(refusal ?? codes[0] ?? error.message, refusal !== undefined, error);
    });
    let hasSession = false;
    client.once('connected', () => {
      hasSession = true;
    });
    socket.on('close', () => {
      const expired = hasSession ? undefined : explainClosedConnection(tls?.cert?.toString());
      this.destroy(expired?.message ?? 'the server closed the connection', expired !== undefined, expired);
    });
    client.on('expired', () => this.destroy('the session expired'));
    client.on('authenticationFailed', () => this.destroy('the server rejected the credentials', true));
    this.#client = client;
    this.#socket = socket;
    this.ready = new Promise((resolve, reject) => {
      this.#onLoss.add(reject);
      client.once('connected', resolve);
    });
  }

  get isOpen(): boolean {
    return this.#loss === undefined;
  }

  /** A server puts its `myid` into the first byte of each session id. */
  get serverId(): number {
    return this.#client.getSessionId().readUInt8(0);
  }

  get(path: string): Promise<Reply<{ data: Buffer; stat: ZnodeStat }>> {
    return this.#request((done) =>
      this.#client.getData(path, (error, data, stat) =>
        done(error, () => ({ data: data ?? Buffer.alloc(0), stat: convertStat(stat) })),
      ),
    );
  }

  stat(path: string): Promise<Reply<ZnodeStat | undefined>> {
    return this.#request((done) =>
      this.#client.exists(path, (error, stat) => done(error, () => (stat ? convertStat(stat) : undefined))),
    );
  }

  children(path: string): Promise<Reply<string[]>> {
    return this.#request((done) =>
      this.#client.getChildren(path, (error, names) => done(error, () => names ?? [])),
    );
  }

  multi(operations: readonly Operation[]): Promise<Reply<(ZnodeStat | undefined)[]>> {
    const transaction = this.#client.transaction();
    const queued = (transaction as unknown as { ops: { version?: number }[] }).ops;
    for (const operation of operations) {
      const { path } = operation;
      if (operation.type === 'create') {
        const acl = operation.isShared ? [...this.#acl, ANYONE_MAY_ADD] : this.#acl;
        transaction.create(path, toBuffer(operation.data ?? new Uint8Array()), acl);
        continue;
      }
      if (operation.type === 'set') transaction.setData(path, toBuffer(operation.data));
      else if (operation.type === 'delete') transaction.remove(path);
      else transaction.check(path);
      // The library's own methods turn an expected version of 0 into -1, which matches every version.
      Object.assign(queued.at(-1) ?? {}, { version: operation.version ?? -1 });
    }
    return this.#request((done) =>
      transaction.commit((error, results: readonly MultiResult[] = []) =>
        done(
          error,
          () => results.map(({ stat }) => stat && convertStat(stat)),
          results.findIndex(({ err }) => err !== undefined && err !== 0),
        ),
      ),
    );
  }

  /**
   * Drops the connection, and fails every outstanding request. Requests that were not sent yet are never
   * sent.
   */
  destroy(reason: string, isDenied = false, cause?: unknown): void {
    if (this.#loss !== undefined) return;
    this.#loss = new ConnectionLost(reason, isDenied, cause);
    this.#socket.destroy();
    for (const notify of this.#onLoss) notify(this.#loss);
    this.#onLoss.clear();
  }

  /** Ends the session, so that the server can forget it at once. Waits only briefly for the server. */
  async close(): Promise<void> {
    if (!this.isOpen) return;
    const timer = setTimeout(() => this.destroy('the client was closed'), CLOSE_MS);
    await new Promise((resolve) => {
      this.#onLoss.add(resolve);
      this.#client.close();
    });
    clearTimeout(timer);
  }

  #request<T>(send: (done: Callback<T>) => void): Promise<Reply<T>> {
    return new Promise((resolve, reject) => {
      if (this.#loss !== undefined) return reject(this.#loss);
      this.#onLoss.add(reject);
      send((error, value, index = 0) => {
        this.#onLoss.delete(reject);
        resolve(error ? { error: error.name, index } : { value: value() });
      });
    });
  }
}

function chooseAcl({ auth, aclAlgorithm }: ConnectionOptions): ACL[] {
  if (auth === undefined) return ACLS.OPEN_ACL_UNSAFE;
  if (aclAlgorithm === undefined) return ACLS.CREATOR_ALL_ACL;
  return [new ACL(Permission.ALL, new Id('digest', formatDigestId(auth, aclAlgorithm)))];
}

function convertStat(stat: Stat): ZnodeStat {
  return {
    version: stat.version,
    mzxid: stat.mzxid.readBigInt64BE(),
    pzxid: stat.pzxid.readBigInt64BE(),
    mtime: Number(stat.mtime.readBigInt64BE()),
    dataLength: stat.dataLength,
  };
}

/** The library would wait for a reply of any length, and copies all of it for each chunk. */
function assertReplyFits({ pendingBuffer: start }: ConnectionManager): void {
  if (start && start.length >= 4 && start.readUInt32BE(0) > INPUT_LIMITS.replyBytes)
    throw tooLarge(INPUT_LIMITS.replyBytes);
}
