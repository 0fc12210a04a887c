import { randomBytes } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { parse, stringify } from 'yaml';
import { type LogId, logId } from '../../src/core/ids.ts';
import { type Connection, openLog } from '../../src/engines/native/connection.ts';
import type { VirtualLog } from '../../src/log/client/virtualLog.ts';
import { parseSummary } from '../../src/repository/native/moments/format.ts';
import { PrivateKey } from '../../src/repository/signed/key.ts';
import { keyOf } from '../../src/repository/signed/names.ts';
import { TaskPool, toArray } from '../../src/system/concurrency.ts';
import { systemClock } from '../../src/system/machine.ts';
import { pollUntil } from '../../src/system/retry.ts';
import type { Distance } from '../../test/support/distance/network.ts';
import type { Traffic } from '../../test/support/distance/traffic.ts';
import type { Setting } from './benchmark.ts';
import { BenchCluster, connectTo } from './cluster.ts';
import { CountingS3 } from './countingS3.ts';
import { configureRepository } from './dataPeers.ts';
import { FarMachine, type FarRun } from './farMachine.ts';
import { startNativeFollower } from './nativeFollower.ts';

const SERVERS = ['s1', 's2', 's3'];
const MEMBERS = ['m1', 'm2', 'm3'];
const LOGS_AT_A_TIME = 16;
const ENTRIES_PER_APPEND = 10;
const RESTORE = ['restore', '--to', 'latest', '--apply', '--yes'];
const OPENED = 'Appends are accepted';

/**
 * Three LogServers and three etcd members with a signed and encrypted repository, and a machine at a distance from
 * them. It remembers every appended entry, so that it can check a recovery.
 */
export class FarSite {
  readonly s3: CountingS3;
  readonly #setting: Setting;
  readonly #cluster: BenchCluster;
  readonly #machine: FarMachine;
  readonly #config: string;
  #entries = new Map<LogId, Buffer[]>();

  private constructor(setting: Setting, parts: readonly [BenchCluster, CountingS3, FarMachine, string]) {
    this.#setting = setting;
    [this.#cluster, this.s3, this.#machine, this.#config] = parts;
  }

  static async up(setting: Setting, logs: number): Promise<FarSite> {
    const s3 = await CountingS3.start(setting);
    const flags = ['--servers', '3', '--logs', '0', '--metastore', 'etcd'];
    const cluster = await BenchCluster.up(setting, `site-${logs}`, ...flags);
    const config = await configureRepository(cluster, { describe: () => s3.repository }, 'encrypted');
    const addresses = (await readFile(cluster.config, 'utf8')).match(/http:\/\/127\.0\.0\.1:\d+/g) ?? [];
    const machine = await FarMachine.start(setting, s3.repository.endpoint, addresses);
    const site = new FarSite(setting, [cluster, s3, machine, config]);
    await site.near('backup', '--no-data');
    for (let index = 1; index <= logs; index += 1) site.#entries.set(logId(String(index)), []);
    await site.#withEachLog((log, _, { cluster: { clusterId } }) => log.create({ clusterId }));
    return site;
  }

  async near(...args: string[]): Promise<void> {
    await this.#cluster.run(...args, '--config', this.#config);
  }

  far(distance: Distance, ...args: string[]): Promise<FarRun> {
    return this.#machine.run(distance, [...args, '--config', this.#config]);
  }

  sandbox(verb: string, ...args: string[]): Promise<void> {
    return this.#cluster.sandbox(verb, ...args);
  }

  /** Appends `count` entries to every log. */
  async append(
    count: number,
    createPayload = (index: number, _: LogId) => Buffer.from(`entry ${index}`),
  ): Promise<void> {
    await this.#withEachLog(async (log, entries) => {
      for (let left = count; left > 0; left -= 256) {
        const payloads = Array.from({ length: Math.min(left, 256) }, (_, at) =>
          createPayload(entries.length + at, log.logId),
        );
        await appendTo(log, entries, payloads);
      }
    });
  }

  async reconfigure(): Promise<void> {
    await this.#withEachLog((log) => log.reconfigure());
  }

  /** Signs with a new key from now on, and returns the old one, which stays trusted. */
  async rotateKey(): Promise<string> {
    const config = parse(await readFile(this.#config, 'utf8'));
    const { keys } = config.repository;
    const { key, pem } = PrivateKey.generate();
    keys.file += '.next';
    keys.trusted.push(key.text);
    await writeFile(keys.file, pem, { mode: 0o600 });
    await writeFile(this.#config, stringify(config));
    return keys.trusted[0];
  }

  /** Lets a follower archive further entries, and kills it, so that those exist only in its open batches. */
  async leaveOpenBatches(): Promise<void> {
    const place = { dir: this.#cluster.dir, config: this.#config };
    const follower = await startNativeFollower({ ...this.#setting, quick: true }, place);
    for (let round = 0; round < 3; round += 1) {
      await this.append(5);
      await follower.caughtUp();
    }
    process.kill(follower.pid, 'SIGKILL');
  }

  /**
   * Appends to the logs in turn at `rate` entries per second, while a follower at a distance archives them. Returns
   * the greatest age that the newest stored moment has had, which is what a total loss would have cost at most.
   */
  async measureMomentAge(
    distance: Distance,
    { rate, forMs }: { rate: number; forMs: number },
  ): Promise<number> {
    const stop = new AbortController();
    const args = ['backup', '--follow', '--config', this.#config];
    const following = this.#machine.run(distance, args, { mayFail: true, signal: stop.signal });
    // A single backup leaves a moment too, which does not show that the follower has started.
    const startedAt = Date.now();
    const hasMoment = () =>
      this.s3.store.page('', '', Infinity).some((key) => readMomentTime(key) > startedAt);
    try {
      await pollUntil(systemClock, { forMs: 120_000, everyMs: 500 }, async () => hasMoment(), Boolean);
      const from = Date.now();
      const everyMs = (1_000 * ENTRIES_PER_APPEND * this.#entries.size) / rate;
      const appendSteadily = async (log: VirtualLog, entries: Buffer[]): Promise<void> => {
        for (let at = from + Math.random() * everyMs; at < from + forMs; at += everyMs) {
          await sleep(Math.max(0, at - Date.now()));
          await appendTo(
            log,
            entries,
            Array.from({ length: ENTRIES_PER_APPEND }, () => randomBytes(200)),
          );
        }
      };
      await this.#withEachLog(appendSteadily, Infinity);
      const to = Date.now();
      if (to - from > 1.1 * forMs) throw new Error(`the logs did not take ${rate} entries a second`);
      stop.abort();
      return findGreatestAge((await following).traffic, { from, to });
    } finally {
      stop.abort();
    }
  }

  /** Returns a function that erases all disks, and returns the bucket and the configuration to their present state. */
  async saveForTotalLoss(): Promise<() => Promise<void>> {
    const { store } = this.s3;
    const listKeys = () => store.page('', '', Infinity);
    const [keys, config] = [new Set(listKeys()), await readFile(this.#config)];
    const entries = [...this.#entries].map(([id, own]) => [id, [...own]] as const);
    return async () => {
      await this.sandbox('wipe', ...SERVERS, ...MEMBERS);
      await this.sandbox('start', ...SERVERS, ...MEMBERS);
      for (const key of listKeys()) if (!keys.has(key)) store.delete(key);
      await writeFile(this.#config, config);
      this.#entries = new Map(entries.map(([id, own]) => [id, [...own]]));
    };
  }

  async restore(distance: Distance, ...flags: string[]): Promise<FarRun> {
    const run = await this.far(distance, ...RESTORE, ...flags);
    await this.assertComplete();
    return run;
  }

  /** Restores with `--append-first`, and times how long a new client of the last log waits for its first append. */
  async restoreAndAppend(distance: Distance): Promise<FarRun & { readonly firstAppendMs: number }> {
    const began = performance.now();
    const [id, entries] = [...this.#entries].at(-1);
    let appending: Promise<number> | undefined;
    const append = () =>
      this.#withClient(async (connection) => {
        await appendTo(openLog(connection, id), entries, [Buffer.from('after the restore')]);
        return performance.now() - began;
      });
    const onStderr = (text: string): void => {
      if (text.includes(OPENED)) appending ??= append();
    };
    const args = [...RESTORE, '--append-first', '--config', this.#config];
    const run = await this.#machine.run(distance, args, { onStderr });
    if (appending === undefined) throw new Error('the restore did not open the logs before its copy');
    const firstAppendMs = await appending;
    await this.assertComplete();
    return { ...run, firstAppendMs };
  }

  /** Throws unless a new client reads exactly the appended entries. */
  async assertComplete(): Promise<void> {
    await this.#withEachLog(async (log, entries) => {
      const read = await toArray(log.read({ from: 0n }));
      const isSame =
        read.length === entries.length && read.every(({ payload }, at) => entries[at].equals(payload));
      if (!isSame)
        throw new Error(`a log has ${read.length} entries, which differ from the ${entries.length} appended`);
    });
  }

  #withEachLog(
    work: (log: VirtualLog, entries: Buffer[], connection: Connection) => Promise<unknown>,
    atATime = LOGS_AT_A_TIME,
  ) {
    return this.#withClient((connection) =>
      TaskPool.each([...this.#entries], atATime, ([id, entries]) =>
        work(openLog(connection, id, { cached: false }), entries, connection),
      ),
    );
  }

  async #withClient<T>(work: (connection: Connection) => Promise<T>): Promise<T> {
    const { connection, disconnect } = await connectTo(this.#config);
    return await work(connection).finally(disconnect);
  }
}

/** The key of a batch shows the time of its last moment. Returns 0 for any other key. */
function readMomentTime(name: string): number {
  return name.includes('/incomplete/') ? 0 : (parseSummary(keyOf(name))?.lastAt ?? 0);
}

function findGreatestAge({ exchanges }: Traffic, { from, to }: { from: number; to: number }): number {
  let [newest, greatest] = [from, 0];
  for (const { line, endedAt } of exchanges) {
    const momentAt = line.startsWith('PUT ') ? readMomentTime(line.replace(/\?.*/, '')) : 0;
    if (endedAt === undefined || momentAt <= newest) continue;
    greatest = Math.max(greatest, performance.timeOrigin + endedAt - newest);
    newest = momentAt;
  }
  return Math.max(greatest, to - newest);
}

async function appendTo(log: VirtualLog, entries: Buffer[], payloads: readonly Buffer[]): Promise<void> {
  const appended = await log.append(payloads);
  if (appended.outcome !== 'acknowledged' || appended.positions[0] !== BigInt(entries.length))
    throw new Error(`a log did not continue at ${entries.length}`);
  entries.push(...payloads);
}
