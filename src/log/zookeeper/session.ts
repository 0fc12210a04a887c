import { attempt, isPortError, PortError } from '../../core/errors.ts';
import { currentValue, type Renewable } from '../../system/files.ts';
import { waitAtMost } from '../../system/hedge.ts';
import { systemClock } from '../../system/machine.ts';
import { isLoopback } from '../../system/network.ts';
import {
  formatServer,
  formatZooKeeperUrl,
  parseZooKeeperUrl,
  type ZooKeeperAddress,
  type ZooKeeperServer,
} from './address.ts';
import type { Connection, Reply } from './connection.ts';
import { type DigestAuth, digestAuthNow } from './credentials.ts';
import { ConnectionLost, closedError, connectError, replyError } from './failures.ts';
import {
  MAX_REQUEST_BYTES,
  type Operation,
  operationBytes,
  REPLICATION_BYTES,
  type Rejection,
  type WriteOutcome,
  type ZnodeStat,
} from './operations.ts';
import { readServerSettings, readServerStatus, type ServerStatus } from './serverStatus.ts';
import type { ZooKeeperTls } from './socket.ts';
import { SplitGuard } from './splitGuard.ts';

export interface SessionOptions {
  /** For example `zk://host1:2181,host2:2181/path`. */
  readonly url: string;
  /** Limits each call, and separately the search for a server if there is no connection. */
  readonly timeoutMs: number;
  /**
   * The default comes from the environment (see `readDigestAuth`). New znodes are accessible only to this
   * user.
   */
  readonly auth?: Renewable<DigestAuth | undefined>;
  /** Used only with a `zks://` URL. */
  readonly tls?: Renewable<ZooKeeperTls> | undefined;
  /**
   * The servers' algorithm for passwords. If it is given, the ACLs of new znodes name only the user of `auth`.
   * Otherwise the server also adds the subject of the client certificate.
   */
  readonly aclAlgorithm?: string;
  /** The servers' `jute.maxbuffer`, if it is not the default. */
  readonly maxBufferBytes?: number | undefined;
  /** If true, every call throws `EnsembleSplit` while the servers of the URL do not form one ensemble. */
  readonly refusesSplit?: boolean;
}

const REJECTIONS: Readonly<Record<string, Rejection>> = {
  NO_NODE: 'noNode',
  NODE_EXISTS: 'nodeExists',
  BAD_VERSION: 'badVersion',
  NOT_EMPTY: 'notEmpty',
};
/**
 * A server that has not granted a session after this time may be frozen, so the next one is tried as well.
 */
const NEXT_SERVER_MS = 300;
/** A transaction that changes nothing. See `sync`. */
const BARRIER: readonly Operation[] = [{ type: 'check', path: '/' }];

/**
 * A client of one ensemble. It connects on the first call, and opens a new session on the next call after a
 * connection or session is lost. Paths are relative to the path of the URL, and `/` is that znode itself.
 *
 * No request is ever retried. Every call may throw `PortError`: `unavailable` means that it had no effect,
 * `outcomeUnknown` that a write was sent but not answered, and `denied` that it can never succeed. A write
 * with an unknown outcome may still take effect after later calls.
 *
 * Reads come from one server, which may lag. Call `sync` first if the result decides anything.
 */
export class ZooKeeperSession {
  readonly address: ZooKeeperAddress;
  /** The normalized URL. It never contains secrets. */
  readonly url: string;
  /** The largest request that is sent. */
  readonly maxRequestBytes: number;
  readonly #timeoutMs: number;
  readonly #auth: Renewable<DigestAuth | undefined>;
  readonly #tls: Renewable<ZooKeeperTls | undefined>;
  readonly #aclAlgorithm: string | undefined;
  readonly #splitGuard: SplitGuard | undefined;
  readonly #candidates = new Set<Connection>();
  #connection: Connection | undefined;
  #connecting: Promise<Connection> | undefined;
  #nextServer: number;
  #runningSync: Promise<unknown> = Promise.resolve();
  #nextSync: Promise<void> | undefined;
  #isClosed = false;

  constructor(options: SessionOptions) {
    const { url, timeoutMs, auth = digestAuthNow(process.env), tls, maxBufferBytes } = options;
    this.address = parseZooKeeperUrl(url);
    this.url = formatZooKeeperUrl(this.address);
    this.maxRequestBytes =
      maxBufferBytes === undefined ? MAX_REQUEST_BYTES : maxBufferBytes - REPLICATION_BYTES;
    this.#timeoutMs = timeoutMs;
    this.#auth = auth;
    this.#tls = this.address.usesTls ? (tls ?? {}) : undefined;
    this.#aclAlgorithm = options.aclAlgorithm;
    this.#nextServer = Math.floor(Math.random() * this.address.servers.length);
    if (options.refusesSplit)
      this.#splitGuard = new SplitGuard(this.address.servers, (one) => this.readStatus(one));
  }

  /** Returns `undefined` if the znode does not exist. */
  async get(path: string): Promise<{ data: Buffer; stat: ZnodeStat } | undefined> {
    return await this.#read('get', (connection) => connection.get(this.#absolute(path)));
  }

  /** Returns `undefined` if the znode does not exist. */
  async stat(path: string): Promise<ZnodeStat | undefined> {
    return await this.#read('stat', (connection) => connection.stat(this.#absolute(path)));
  }

  /**
   * Returns the names in no particular order, or `undefined` if the znode does not exist. This client accepts
   * a list of any size, but ZooKeeper's own tools cannot read one that exceeds 1 MB.
   */
  async children(path: string): Promise<string[] | undefined> {
    return await this.#read('children', (connection) => connection.children(this.#absolute(path)));
  }

  /**
   * Guarantees that later reads see every write that was acknowledged, to any client, before this call.
   *
   * ZooKeeper's own `sync` request is answered by the leader alone, which may have been deposed without
   * knowing it. This call commits a transaction that changes nothing, which needs a quorum. Concurrent
   * callers share a transaction, but never one that was sent before they called.
   */
  sync(): Promise<void> {
    this.#nextSync ??= this.#runningSync.then(() => {
      this.#nextSync = undefined;
      const barrier = this.#call('sync', false, (connection) => this.#commitBarrier(connection));
      this.#runningSync = barrier.catch(() => undefined);
      return barrier;
    });
    return this.#nextSync;
  }

  create(path: string, data?: Uint8Array): Promise<WriteOutcome> {
    return this.multi([{ type: 'create', path, data }]);
  }

  set(path: string, data: Uint8Array, version?: number): Promise<WriteOutcome> {
    return this.multi([{ type: 'set', path, data, version }]);
  }

  delete(path: string, version?: number): Promise<WriteOutcome> {
    return this.multi([{ type: 'delete', path, version }]);
  }

  /**
   * Applies all operations atomically, or none. Throws `denied` if they exceed `maxRequestBytes` in total.
   */
  multi(operations: readonly Operation[]): Promise<WriteOutcome> {
    return this.#write(operations.map((one) => ({ ...one, path: this.#absolute(one.path) })));
  }

  /**
   * Creates a znode and its missing ancestors, including the path of the URL, without data. It is idempotent.
   * Other clusters may need the ancestors above the path of the URL, so every user may add children to those.
   */
  ensurePath(path: string): Promise<void> {
    return this.#ensure(this.#absolute(path));
  }

  /** Returns the `myid` of the server that holds the session. */
  readServerId(): Promise<number> {
    return this.#call('connect', false, async ({ serverId }) => serverId);
  }

  /** Asks one server for its state, outside the session. */
  readStatus(server: ZooKeeperServer): Promise<ServerStatus> {
    return readServerStatus(server, { timeoutMs: this.#timeoutMs, tls: currentValue(this.#tls) });
  }

  readSettings(server: ZooKeeperServer): Promise<string> {
    return readServerSettings(server, { timeoutMs: this.#timeoutMs, tls: currentValue(this.#tls) });
  }

  /** Asks every server of the URL for its state. */
  readStatuses(): Promise<{ server: ZooKeeperServer; status: ServerStatus }[]> {
    const ask = async (server: ZooKeeperServer) => ({ server, status: await this.readStatus(server) });
    return Promise.all(this.address.servers.map(ask));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const candidate of this.#candidates) candidate.destroy('the client was closed');
    await this.#connection?.close();
  }

  /** Works upwards, so that it needs no permission on the ancestors above the first one that exists. */
  async #ensure(path: string): Promise<void> {
    if (path === '' || (await this.#exists(path))) return;
    const parent = path.slice(0, path.lastIndexOf('/'));
    await this.#ensure(parent);
    const isShared = path.length < this.address.root.length;
    const created = await attempt(() => this.#write([{ type: 'create', path, isShared }]), 'denied');
    // Another client may have created the znode in the meantime, and ZooKeeper checks the permission first.
    if (!isPortError(created) || (await this.#exists(path))) return;
    throw new PortError('denied', {
      subject: 'zookeeper create',
      message: `${path} cannot be created (${created.detail})`,
      hint:
        `Check the credentials, or let this user create children of ${parent || '/'}. ` +
        'If another cluster created that znode, ' +
        `its user can run \`setAcl ${parent || '/'} auth::cdrwa,world:anyone:cr\` in zkCli.sh.`,
      cause: created,
    });
  }

  /**
   * Since ZooKeeper 3.8.4 and 3.9.2, `exists` is denied for a znode that exists but that the user may not
   * read.
   */
  async #exists(path: string): Promise<boolean> {
    const reply = await this.#call('stat', false, (connection) => connection.stat(path));
    if ('value' in reply) return reply.value !== undefined;
    if (reply.error === 'NO_AUTH') return true;
    throw replyError('stat', reply.error, false);
  }

  #absolute(path: string): string {
    return (path === '/' ? this.address.root : this.address.root + path) || '/';
  }

  async #write(operations: readonly Operation[]): Promise<WriteOutcome> {
    const bytes = operations.reduce((sum, operation) => sum + operationBytes(operation, ''), 0);
    if (bytes > this.maxRequestBytes)
      throw new PortError('denied', {
        subject: 'zookeeper write',
        message:
          `the request has ${bytes} bytes, but ZooKeeper accepts at most ${this.maxRequestBytes}. ` +
          'It was not sent',
        hint: 'Write less data at once.',
      });
    const reply = await this.#call('write', true, (connection) => connection.multi(operations));
    if ('value' in reply) return { ok: true, stats: reply.value };
    const reason = REJECTIONS[reply.error];
    if (reason === undefined) throw replyError('write', reply.error, true);
    return { ok: false, reason, index: reply.index ?? 0 };
  }

  async #read<T>(name: string, send: (connection: Connection) => Promise<Reply<T>>): Promise<T | undefined> {
    const reply = await this.#call(name, false, send);
    if ('value' in reply) return reply.value;
    if (reply.error === 'NO_NODE') return undefined;
    throw replyError(name, reply.error, false);
  }

  async #commitBarrier(connection: Connection): Promise<void> {
    const reply = await connection.multi(BARRIER);
    // A transaction that an ACL rejects is also ordered by the quorum, so it is an equally good barrier.
    if ('error' in reply && reply.error !== 'NO_AUTH') throw replyError('sync', reply.error, false);
  }

  async #call<T>(name: string, isWrite: boolean, send: (connection: Connection) => Promise<T>): Promise<T> {
    // The password is part of a session's identity, so a new password needs a new session.
    if (this.#connection?.isOpen && this.#connection.auth?.password !== currentValue(this.#auth)?.password)
      this.#connection.destroy('the password was renewed');
    const connection = this.#connection?.isOpen ? this.#connection : await this.#connect();
    const subject = `zookeeper ${name}`;
    await this.#splitGuard?.assertWhole(connection);
    if (this.#isClosed) throw closedError();
    if (!connection.isOpen)
      throw new PortError('unavailable', { subject, message: 'the connection was lost' });
    // Replies arrive in order, so a late reply blocks all others. The next call connects to another server.
    const timer = setTimeout(() => connection.destroy(`no reply in ${this.#timeoutMs} ms`), this.#timeoutMs);
    try {
      return await send(connection);
    } catch (cause) {
      if (!(cause instanceof ConnectionLost)) throw cause;
      const message = `${formatServer(connection.server)}: ${cause.message}`;
      if (!isWrite) throw new PortError('unavailable', { subject, message, cause });
      throw new PortError('outcomeUnknown', {
        subject,
        message: `${message}. The write may have happened`,
        cause,
      });
    } finally {
      clearTimeout(timer);
    }
  }

  #connect(): Promise<Connection> {
    this.#connecting ??= this.#findServer().finally(() => {
      this.#connecting = undefined;
    });
    return this.#connecting;
  }

  /** Tries each server once, and keeps the first session that can commit a transaction. */
  async #findServer(): Promise<Connection> {
    const { servers } = this.address;
    this.#refuseCleartextPassword();
    const { Connection } = await import('./connection.ts');
    const options = {
      auth: currentValue(this.#auth),
      tls: currentValue(this.#tls),
      aclAlgorithm: this.#aclAlgorithm,
    };
    const attempts: Promise<Connection>[] = [];
    const failures: { server: string; cause: unknown }[] = [];
    let chosen: Connection | undefined;
    const dropCandidates = (reason: string): void => {
      for (const candidate of this.#candidates) if (candidate !== chosen) candidate.destroy(reason);
      this.#candidates.clear();
    };
    const timer = setTimeout(() => dropCandidates(`no reply in ${this.#timeoutMs} ms`), this.#timeoutMs);
    const staggerMs = Math.min(NEXT_SERVER_MS, this.#timeoutMs / (servers.length + 1));
    const first = this.#nextServer;
    for (const server of [...servers.slice(first), ...servers.slice(0, first)]) {
      if (chosen !== undefined || this.#isClosed) break;
      const candidate = new Connection(server, options);
      this.#candidates.add(candidate);
      // The barrier keeps `sync` valid if the connection is replaced between it and the read that follows.
      const granted = candidate.ready
        .then(() => this.#commitBarrier(candidate))
        .then(() => (chosen ??= candidate));
      attempts.push(granted);
      const settled = granted.catch((cause: unknown) =>
        failures.push({ server: formatServer(server), cause }),
      );
      await waitAtMost(
        systemClock,
        staggerMs,
        Promise.race([settled, Promise.any(attempts).catch(() => undefined)]),
      );
    }
    // The timer is restarted in case it fired while the process was too busy to start the last attempt.
    timer.refresh();
    await Promise.any(attempts).catch(() => undefined);
    clearTimeout(timer);
    dropCandidates('another server answered first');
    if (this.#isClosed) {
      chosen?.destroy('the client was closed');
      throw closedError();
    }
    if (chosen === undefined) throw connectError(failures);
    this.#nextServer = (servers.indexOf(chosen.server) + 1) % servers.length;
    this.#connection = chosen;
    return chosen;
  }

  #refuseCleartextPassword(): void {
    const { servers, usesTls } = this.address;
    if (currentValue(this.#auth) === undefined || usesTls || servers.every(({ host }) => isLoopback(host)))
      return;
    throw new PortError('denied', {
      subject: 'zookeeper connect',
      message: `the password would cross the network unencrypted to ${this.url}, so it was not sent`,
      hint: "Use a zks:// URL with the servers' secureClientPort.",
    });
  }
}
