import { loadConfig } from './cli/configFile.ts';
import { causeOf } from './core/errors.ts';
import type { ServerId } from './core/ids.ts';
import { credentialsNow } from './engines/common/credentials.ts';
import type { Credentials } from './log/http/connection.ts';
import { HttpLogServer } from './log/http/httpLogServer.ts';
import type { LogServer } from './log/logServer.ts';
import { filesNow } from './system/files.ts';

/** Every append asks for each of its peers, so the file is not checked on every call. */
const CHECK_MS = 10;

interface Peer {
  readonly url: string;
  readonly client: LogServer;
}

/**
 * A LogServer's clients for the other servers. Their addresses come from a configuration file, which is
 * reloaded when it changes. Servers are added to a running cluster, and a server that lost its machine
 * returns at a new address. Without the reload, no entry could be stored on such a server until all others
 * were restarted.
 */
export class Peers {
  readonly #file: string;
  readonly #warn: (message: string) => void;
  #peers: ReadonlyMap<ServerId, Peer> = new Map();
  #credentials: () => Credentials = () => ({});
  #assess = () => {};
  #checkedAt = -Infinity;
  #loading = Promise.resolve();

  private constructor(file: string, warn: (message: string) => void) {
    this.#file = file;
    this.#warn = warn;
  }

  /**
   * Throws `E_CONFIG` for an unusable file, because a server should not start with peers that it can never
   * reach.
   */
  static async from(file: string, warn: (message: string) => void): Promise<Peers> {
    const peers = new Peers(file, warn);
    await peers.#load();
    peers.#assess = filesNow(
      [file],
      () => {
        // If the file is currently invalid, keep the previous peers.
        peers.#loading = peers.#loading
          .then(() => peers.#load())
          .catch((error: unknown) => warn(causeOf(error)));
      },
      (error) => warn(causeOf(error)),
    );
    return peers;
  }

  /** Returns `undefined` if the file does not list the server yet. */
  readonly connect = (serverId: ServerId): LogServer | undefined => {
    const now = performance.now();
    if (now - this.#checkedAt >= CHECK_MS) {
      this.#checkedAt = now;
      this.#assess();
    }
    return this.#peers.get(serverId)?.client;
  };

  /** Resolves once `connect` reflects the file as it is now. `connect` itself never waits for a reload. */
  async reload(): Promise<void> {
    this.#assess();
    await this.#loading;
  }

  async disconnect(): Promise<void> {
    await Promise.all([...this.#peers.values()].map(({ client }) => client.disconnect()));
  }

  async #load(): Promise<void> {
    const { credentials, logServers, timeouts } = await loadConfig({ config: this.#file }, {}, process.cwd());
    this.#credentials = credentialsNow(credentials, (failure) => this.#warn(causeOf(failure)));
    const before = this.#peers;
    this.#peers = new Map(
      logServers.map(({ id, url }) => {
        const known = before.get(id);
        return [
          id,
          known?.url === url ? known : { url, client: this.#getClient(id, url, timeouts.requestMs) },
        ];
      }),
    );
    // Disconnect from old addresses, because requests in flight to them may never be answered.
    const left = [...before].flatMap(([id, peer]) => (this.#peers.get(id) === peer ? [] : [peer]));
    await Promise.all(left.map(({ client }) => client.disconnect()));
  }

  #getClient(serverId: ServerId, url: string, requestTimeoutMs: number): LogServer {
    return new HttpLogServer({ serverId, url, requestTimeoutMs, credentials: () => this.#credentials() });
  }
}
