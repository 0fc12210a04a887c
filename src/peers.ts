import { loadConfig } from './cli/configFile.ts';
import { causeOf } from './core/errors.ts';
import type { ServerId } from './core/ids.ts';
import { credentialsNow } from './engines/credentials.ts';
import type { Credentials } from './log/http/connection.ts';
import { HttpLogServer } from './log/http/httpLogServer.ts';
import type { LogServer } from './log/LogServer.ts';
import { filesNow } from './system/files.ts';

interface Peer {
  readonly url: string;
  readonly client: LogServer;
}

/**
 * How a LogServer reaches the others: by the addresses of a configuration file, which is read again when it changes. Servers are added
 * while others run, and one that lost its machine comes back at another address: no entry could be stored there until all others
 * were restarted.
 */
export class Peers {
  readonly #file: string;
  readonly #warn: (message: string) => void;
  #peers: ReadonlyMap<ServerId, Peer> = new Map();
  #credentials: () => Credentials = () => ({});
  #assess = () => {};

  private constructor(file: string, warn: (message: string) => void) {
    this.#file = file;
    this.#warn = warn;
  }

  /** Throws `E_CONFIG`: a server should not start with peers that it can never reach. */
  static async from(file: string, warn: (message: string) => void): Promise<Peers> {
    const peers = new Peers(file, warn);
    await peers.#load();
    let loading = Promise.resolve();
    peers.#assess = filesNow(
      [file],
      () => {
        // A file that is broken at this moment leaves the peers as they were.
        loading = loading.then(() => peers.#load()).catch((error: unknown) => warn(causeOf(error)));
      },
      (error) => warn(causeOf(error)),
    );
    return peers;
  }

  /** `undefined` when the file does not name it yet. */
  readonly connect = (serverId: ServerId): LogServer | undefined => {
    this.#assess();
    return this.#peers.get(serverId)?.client;
  };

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
    // What is under way to an address that it has left may never be answered.
    const left = [...before].flatMap(([id, peer]) => (this.#peers.get(id) === peer ? [] : [peer]));
    await Promise.all(left.map(({ client }) => client.disconnect()));
  }

  #getClient(serverId: ServerId, url: string, requestTimeoutMs: number): LogServer {
    return new HttpLogServer({ serverId, url, requestTimeoutMs, credentials: () => this.#credentials() });
  }
}
