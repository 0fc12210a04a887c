import { setImmediate as nextTurn } from 'node:timers/promises';
import type * as api from './api.ts';
import { loadConfig } from './cli/configFile.ts';
import { parseLogId } from './cli/options.ts';
import { unattendedPrompter } from './cli/terminal/prompter.ts';
import { DrError } from './core/errors.ts';
import { type LogId, serverId } from './core/ids.ts';
import { awaitArchived } from './engines/native/archive/beforeTrim.ts';
import { newLogIn, type Cluster as Servers } from './engines/native/cluster.ts';
import { connect as connectTo } from './engines/native/connect.ts';
import { openLog } from './engines/native/connection.ts';
import { currentRegister, registerToExtend } from './engines/native/registers/currentRegister.ts';
import type { LogReader } from './log/client/reader/logReader.ts';
import type { VirtualLog } from './log/client/virtualLog.ts';
import { NotCopiedYet } from './log/loglets/archive.ts';
import { systemClock, systemRandom } from './system/machine.ts';
import { readPackageVersion } from './system/packageFiles.ts';
import { silentReporter, withMethods } from './system/ports.ts';

/** How long `follow` waits before it polls again, once it has read all entries. */
const POLL_MS = 100;
/** The same, while the next entry is only in the repository. Each attempt asks every copy and the MetaStore. */
const COPY_POLL_MS = 500;

export const connect: typeof api.connect = async ({ onWarning = () => {}, ...flags } = {}) => {
  const config = await loadConfig(flags, process.env, process.cwd());
  const version = readPackageVersion();
  const open = (create: boolean) =>
    connectTo(config, {
      clock: systemClock,
      random: systemRandom(),
      reporter: { ...silentReporter, warn: onWarning },
      prompter: unattendedPrompter,
      version,
      create,
      isClient: true,
    });
  const { connection, disconnect } = await open(false);
  // The search for the store's credentials begins now, so that neither this call nor a failover waits for it.
  connection.cluster.policy.renew?.().catch(() => {});
  const calls = new Calls();
  const log = (name: string) =>
    new ConnectedLog(openLog(connection, parseLogId(name)), connection.cluster, calls);
  const close = async () => {
    await calls.end();
    await disconnect();
  };
  return {
    log,
    createLog: (name) =>
      calls.run(async () => {
        // The client that creates the first log may be the first to use the repository, so connect with
        // `create`.
        const making = await open(true);
        try {
          // The main connection reports a lack of access, so that the client warns only once.
          const policy = withMethods(making.connection.cluster.policy, {
            onNoAccess: (error) => connection.cluster.policy.onNoAccess?.(error),
          });
          const cluster = { ...making.connection.cluster, policy };
          await openLog({ ...making.connection, cluster }, parseLogId(name)).create(await newLogIn(cluster));
        } finally {
          await making.disconnect();
        }
        return log(name);
      }),
    close,
    [Symbol.asyncDispose]: close,
  };
};

/**
 * Tracks the running calls of one client. Closing waits for them, because an aborted call would have an
 * unknown outcome.
 */
class Calls {
  readonly #running = new Set<Promise<unknown>>();
  readonly #ended = new AbortController();

  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  assertOpen(): void {
    if (!this.#ended.signal.aborted) return;
    throw new DrError('E_USAGE', {
      message: 'The client is already closed. Nothing was done.',
      hint: 'Create a new client with `connect()`.',
    });
  }

  async run<T>(call: () => Promise<T>): Promise<T> {
    this.assertOpen();
    const running = call();
    this.#running.add(running);
    try {
      return await running;
    } finally {
      this.#running.delete(running);
    }
  }

  async end(): Promise<void> {
    this.#ended.abort();
    await Promise.allSettled(this.#running);
  }
}

class ConnectedLog implements api.Log {
  readonly name: LogId;
  readonly #log: VirtualLog;
  readonly #reader: LogReader;
  readonly #cluster: Servers;
  readonly #calls: Calls;

  constructor(log: VirtualLog, cluster: Servers, calls: Calls) {
    this.name = log.logId;
    this.#log = log;
    this.#reader = log.reader();
    this.#cluster = cluster;
    this.#calls = calls;
  }

  async append(entry: Uint8Array | string): Promise<bigint> {
    const payload = typeof entry === 'string' ? Buffer.from(entry) : entry;
    const { outcome, positions } = await this.#calls.run(() => this.#log.append([payload]));
    const [position] = positions;
    if (outcome === 'acknowledged' && position !== undefined) return position;
    throw new DrError('E_OUTCOME_UNKNOWN', {
      message: `The outcome of the append is unknown: the entry may or may not be in log ${this.name}.`,
      hint: 'Read the log from its last known position, then append again if the entry is missing.',
      context: { logId: this.name, ...(position !== undefined && { position: String(position) }) },
    });
  }

  async *read(options: api.ReadOptions = {}): AsyncGenerator<api.ReadEntry> {
    this.#calls.assertOpen();
    try {
      for await (const entries of this.#reader.readWhole(options)) {
        for (const entry of entries) {
          yield entry;
          this.#calls.assertOpen();
        }
        // The next chunks may be in memory already. Prefetches advance only while the event loop runs.
        await nextTurn();
      }
    } catch (error) {
      // If the client was closed, report that instead: it is the reason why no server answers.
      this.#calls.assertOpen();
      throw error;
    }
  }

  async *follow({ signal, ...start }: api.FollowOptions = {}): AsyncGenerator<api.ReadEntry> {
    const over = AbortSignal.any([this.#calls.ended, ...(signal ? [signal] : [])]);
    let after: string | undefined;
    let hasWarned = false;
    while (!over.aborted) {
      const before = after;
      let pollMs = POLL_MS;
      try {
        for await (const entries of this.#reader.readAvailable(after === undefined ? start : { after })) {
          for (const entry of entries) {
            if (over.aborted) return;
            after = entry.cursor;
            yield entry;
          }
        }
      } catch (error) {
        if (over.aborted) return;
        if (!(error instanceof NotCopiedYet)) throw error;
        if (!hasWarned)
          this.#cluster.reporter.warn(
            `${error.problem} The reader waits until a restore or a repair has copied it.`,
          );
        hasWarned = true;
        pollMs = COPY_POLL_MS;
      }
      if (after === before) await systemClock.sleep(pollMs, over).catch(() => {});
    }
  }

  async checkTail(): Promise<bigint> {
    return (await this.#calls.run(() => this.#log.checkTail({ finish: true }))).tail;
  }

  async trim(before: bigint): Promise<void> {
    await this.#calls.run(async () => {
      // Trimming based on an outdated register would delete entries by mistake.
      const { trimPoint } = await currentRegister(this.#cluster, this.name);
      if (before > trimPoint) await awaitArchived(this.#cluster, this.name, before);
      await this.#log.trim(before);
    });
  }

  async reconfigure({ kind, servers, exclude }: api.ReconfigureOptions = {}): Promise<void> {
    await this.#calls.run(async () => {
      await registerToExtend(this.#cluster, this.name);
      await this.#log.reconfigure({
        ...(kind && { kind }),
        ...(servers && { servers: servers.map(serverId) }),
        ...(exclude && { exclude: exclude.map(serverId) }),
      });
    });
  }
}
