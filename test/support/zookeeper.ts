import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  findZooKeeper,
  prepareZooKeeperServer,
  type ServerOptions,
  type ZooKeeperPorts,
} from '../../src/engines/metastore/zookeeper/server.ts';
import { readServerStatus } from '../../src/log/zookeeper/serverStatus.ts';
import { type SessionOptions, ZooKeeperSession } from '../../src/log/zookeeper/session.ts';
import { freePorts } from '../../src/system/network.ts';
import { freeze } from './freeze.ts';

/** A real ZooKeeper server or ensemble on loopback. Use it inside `describeWith('zookeeper', …)`. */
export class ZooKeeper {
  readonly dir: string;
  readonly members: readonly ZooKeeperPorts[];
  readonly #options: ServerOptions;
  readonly #processes = new Map<number, ChildProcess>();
  readonly #sessions: ZooKeeperSession[] = [];
  #roots = 0;

  private constructor(dir: string, members: readonly ZooKeeperPorts[], options: ServerOptions) {
    this.dir = dir;
    this.members = members;
    this.#options = options;
  }

  /** `settings` are additional lines for zoo.cfg. `observer` is the index of a member that has no vote. */
  static async start({
    members = 1,
    settings = [],
    maxBufferBytes,
    observer,
  }: {
    members?: number;
    settings?: readonly string[];
    maxBufferBytes?: number;
    observer?: number;
  } = {}): Promise<ZooKeeper> {
    const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-zookeeper-'));
    const ports = await freePorts(members * 3);
    const all = Array.from({ length: members }, (_, index) => {
      const [port = 0, peerPort = 0, electionPort = 0] = ports.slice(index * 3);
      return { port, peerPort, electionPort };
    });
    // A later line of zoo.cfg replaces an earlier one with the same key.
    const roles = all.flatMap(({ peerPort, electionPort }, index) =>
      index === observer ? `server.${index + 1}=127.0.0.1:${peerPort}:${electionPort}:observer` : [],
    );
    const zookeeper = new ZooKeeper(dir, all, { extraSettings: [...settings, ...roles], maxBufferBytes });
    await zookeeper.begin(...all.keys()).catch(async (error: unknown) => {
      await zookeeper.stop();
      throw error;
    });
    return zookeeper;
  }

  /** Returns a URL of the ensemble. Its path is unique unless one is given. */
  url(root = `/test/${++this.#roots}`): string {
    return `zk://${this.members.map(({ port }) => `127.0.0.1:${port}`).join(',')}${root}`;
  }

  /** Returns a client that is closed when the ensemble stops. Its root znode does not exist yet. */
  session(options: Partial<SessionOptions> = {}): ZooKeeperSession {
    const session = new ZooKeeperSession({ url: this.url(), timeoutMs: 20_000, ...options });
    this.#sessions.push(session);
    return session;
  }

  /**
   * Starts the members with these indexes, and waits until they serve. A majority must be running afterwards.
   */
  async begin(...indexes: number[]): Promise<void> {
    await Promise.all(indexes.map((index) => this.#begin(index)));
  }

  /** Kills members with SIGKILL. Their data remains. */
  async kill(...indexes: number[]): Promise<void> {
    for (const index of indexes) {
      const child = this.#processes.get(index);
      this.#processes.delete(index);
      if (child === undefined || child.exitCode !== null || child.signalCode !== null) continue;
      const gone = once(child, 'exit');
      child.kill('SIGKILL');
      await gone;
    }
  }

  /** Kills members and deletes their data. */
  async destroy(...indexes: number[]): Promise<void> {
    await this.kill(...indexes);
    for (const index of indexes) await rm(this.dataDir(index), { recursive: true, force: true });
  }

  freeze(index: number): Promise<void> {
    return freeze(this.#processes.get(index));
  }

  thaw(index: number): void {
    this.#processes.get(index)?.kill('SIGCONT');
  }

  dataDir(index: number): string {
    return join(this.dir, `z${index + 1}`);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#sessions.map((session) => session.close()));
    await this.kill(...this.#processes.keys());
    await rm(this.dir, { recursive: true, force: true });
  }

  async #begin(index: number): Promise<void> {
    const installed = await findZooKeeper();
    const args = await prepareZooKeeperServer(
      installed,
      this.members,
      index,
      this.dataDir(index),
      this.#options,
    );
    const child = spawn(installed.java, args, { stdio: ['ignore', 'ignore', 'pipe'] });
    let output = '';
    child.stderr?.on('data', (chunk) => {
      output = `${output}${chunk}`.slice(-4_000);
    });
    this.#processes.set(index, child);
    const server = { host: '127.0.0.1', port: this.members[index]?.port ?? 0 };
    while ((await readServerStatus(server, { timeoutMs: 1_000 })).state !== 'serving') {
      if (child.exitCode !== null || child.signalCode !== null)
        throw new Error(`ZooKeeper exited: ${output}`);
      await sleep(100);
    }
  }
}
