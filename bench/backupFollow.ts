import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { isPortError } from '../src/core/errors.ts';
import { type LogId, logId, logletId } from '../src/core/ids.ts';
import { type Chain, extendChain, identityOf, lastSegment, trimChain } from '../src/core/native/chain.ts';
import type { FollowEvent } from '../src/engines/common/follow/status.ts';
import { splitLines } from '../src/log/http/connection.ts';
import { documentRefs } from '../src/repository/native/snapshots/read.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { atMost } from './harness/lines.ts';
import { single, statisticsOf } from './harness/measure.ts';
import { BIN } from './harness/programs.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = { changesPerSecond: 50, lagMs: 1_000 };
/** After a restart, the follower has caught up once a version reaches the repository within this time. */
const CAUGHT_UP_MS = 250;
const LOGS = 20;

/**
 * Runs a follower against a MetaStore whose registers change constantly, and kills and restarts the follower
 * once. The changes look like reconfigurations but touch only the registers, because the LogServers would
 * otherwise be the bottleneck.
 */
export const backupFollow: Benchmark = {
  name: 'backup-follow',
  async run(setting) {
    const missing = s3Missing();
    if (missing.length > 0) return { lines: [], missing };
    const { flags } = await startS3(setting);
    const logs = Array.from({ length: LOGS }, (_, index) => logId(String(index + 1)));
    const cluster = await BenchCluster.up(setting, 'one', '--logs', String(LOGS), '--servers', '3', ...flags);
    const seen = new Seen();
    const first = await Follower.start(setting, cluster, seen);
    const seconds = setting.quick ? 4 : 40;
    const restart = async () => {
      await sleep((1_000 * seconds) / 2);
      const killedAt = performance.now();
      await first.kill();
      return { killedAt, second: await Follower.start(setting, cluster, seen) };
    };
    const changes = new Changes(cluster, seen, GOAL.changesPerSecond);
    const [made, { killedAt, second }] = await Promise.all([changes.run(logs, seconds), restart()]);
    await seen.caughtUp(60_000);
    await second.stop();
    const missed = single(await countMissed(cluster, seen, logs), 'versions');
    return {
      lines: [
        atMost(`missing from the repository, of ${made.toLocaleString('en')} versions`, missed, 0),
        ...(await describeLag(seen.lags(killedAt), Math.round(made / seconds))),
      ],
    };
  },
};

async function describeLag({ steady, behind }: ReturnType<Seen['lags']>, rate: number): Promise<Line[]> {
  // On a slow machine, the follower may never keep up.
  const { p99 } = await statisticsOf(steady.length > 0 ? steady : behind);
  const goal = {
    says: `≤ ${GOAL.lagMs / 1_000} s at ${GOAL.changesPerSecond}/s`,
    met: p99 <= GOAL.lagMs && rate >= GOAL.changesPerSecond,
  };
  return [
    { what: `lag at ${rate} changes/s, p99`, ours: single(p99), goal },
    { what: 'greatest lag during the restart', ours: single(Math.max(0, ...behind)) },
  ];
}

/** Records when each version was created, and when the follower reported it as stored in the repository. */
class Seen {
  readonly #made = new Map<string, number>();
  readonly #kept = new Map<string, number>();
  #onKept: () => void = () => {};

  made(log: LogId, version: number): void {
    this.#made.set(`${log}/${version}`, performance.now());
  }

  kept(log: string, version: number): void {
    const name = `${log}/${version}`;
    if (!this.#kept.has(name)) this.#kept.set(name, performance.now());
    this.#onKept();
  }

  /**
   * Waits until the follower has reached the last version of every log, or until `patienceMs` has passed.
   *
   * Only the newest versions are compared, because the follower may be killed after it writes a version but
   * before it reports that version.
   */
  async caughtUp(patienceMs: number): Promise<void> {
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, patienceMs);
      this.#onKept = () => {
        if (this.#behind() > 0) return;
        clearTimeout(timer);
        resolve();
      };
      this.#onKept();
    });
  }

  #behind(): number {
    const [made, kept] = [newest(this.#made.keys()), newest(this.#kept.keys())];
    return [...made].reduce((sum, [log, version]) => sum + Math.max(0, version - (kept.get(log) ?? 0)), 0);
  }

  versions(): Iterable<string> {
    return this.#made.keys();
  }

  /**
   * Returns the lag of each version. Versions that were delayed by the follower's downtime or catch-up go
   * into `behind`.
   */
  lags(killedAt: number): { steady: number[]; behind: number[] } {
    const lags = [...this.#made].flatMap(([name, made]) => {
      const kept = this.#kept.get(name);
      return kept === undefined ? [] : [{ made, lag: Math.max(0, kept - made) }];
    });
    const inTime = lags.find(({ made, lag }) => made > killedAt && lag <= CAUGHT_UP_MS);
    const caughtUpAt = inTime?.made ?? Number.POSITIVE_INFINITY;
    const isBehind = ({ made, lag }: { made: number; lag: number }) =>
      made + lag > killedAt && made < caughtUpAt;
    return {
      steady: lags.filter((one) => !isBehind(one)).map(({ lag }) => lag),
      behind: lags.filter(isBehind).map(({ lag }) => lag),
    };
  }
}

/** Returns the newest version of each log. */
function newest(names: Iterable<string>): Map<string, number> {
  const found = new Map<string, number>();
  for (const name of names) {
    const [log = '', version] = name.split('/');
    found.set(log, Math.max(found.get(log) ?? 0, Number(version)));
  }
  return found;
}

/** Runs `vlog-dr backup --follow` in a separate process. */
class Follower {
  readonly #child: ChildProcess;

  private constructor(child: ChildProcess) {
    this.#child = child;
  }

  static async start({ defer }: Setting, cluster: BenchCluster, seen: Seen): Promise<Follower> {
    const args = [
      BIN,
      'backup',
      '--follow',
      '--no-data',
      '--json',
      '--config',
      cluster.config,
      '--assess-every',
      '0',
    ];
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    const follower = new Follower(child);
    defer(() => follower.kill());
    let following = 0;
    await new Promise<void>((resolve, reject) => {
      child.once('exit', () => reject(new Error('the follower ended')));
      const listen = async () => {
        for await (const line of splitLines(child.stdout)) {
          const event = JSON.parse(line) as FollowEvent;
          if (event.event === 'following' && ++following === LOGS) resolve();
          if (event.event !== 'snapshot') continue;
          for (const version of [...event.added, event.version]) seen.kept(event.logId, version);
        }
      };
      listen().catch(reject);
    });
    return follower;
  }

  kill(): Promise<void> {
    return this.#end('SIGKILL');
  }

  /** Stops the follower after it has finished its current snapshot. */
  stop(): Promise<void> {
    return this.#end('SIGINT');
  }

  async #end(signal: NodeJS.Signals): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    const gone = once(this.#child, 'exit');
    this.#child.kill(signal);
    await gone;
  }
}

class Changes {
  readonly #cluster: BenchCluster;
  readonly #seen: Seen;
  readonly #perSecond: number;

  constructor(cluster: BenchCluster, seen: Seen, perSecond: number) {
    this.#perSecond = perSecond;
    this.#cluster = cluster;
    this.#seen = seen;
  }

  /** Returns the number of changes made. */
  async run(logs: readonly LogId[], seconds: number): Promise<number> {
    const made = await Promise.all(logs.map((log) => this.#change(log, seconds)));
    return made.reduce((sum, count) => sum + count, 0);
  }

  async #change(log: LogId, seconds: number): Promise<number> {
    const { metaStore } = this.#cluster.connection.cluster;
    const began = performance.now();
    let chain = await metaStore.get(log);
    for (let count = 0; ; count += 1) {
      const due = began + (count * 1_000 * LOGS) / this.#perSecond;
      if (due >= began + seconds * 1_000 || performance.now() >= began + seconds * 1_000) return count;
      await sleep(Math.max(0, due - performance.now()));
      if (chain === undefined) throw new Error(`log ${log} is gone`);
      const next = this.#next(chain);
      chain = await this.#install(log, chain, next);
      if (chain === undefined) throw new Error(`the register of log ${log} was changed by another`);
      this.#seen.made(log, next.version);
    }
  }

  /**
   * Writes `next` with a compare-and-set, and retries after a port error until the outcome is known. Returns
   * undefined if the register holds a different version.
   */
  async #install(log: LogId, before: Chain, next: Chain): Promise<Chain | undefined> {
    const { metaStore } = this.#cluster.connection.cluster;
    for (;;) {
      try {
        const { outcome } = await metaStore.compareAndSet(log, identityOf(before), next);
        if (outcome === 'installed') return next;
        const current = await metaStore.get(log);
        return current?.version === next.version ? current : undefined;
      } catch (error) {
        if (!isPortError(error)) throw error;
        // A closed connection fails at once, and the loop would block the cleanup after a signal.
        await sleep(10);
      }
    }
  }

  /** Adds a segment. Every tenth change is a trim instead, which keeps the chains at a realistic length. */
  #next(chain: Chain): Chain {
    const last = lastSegment(chain);
    if (chain.version % 10 === 0) return trimChain(chain, chain.segments.at(-10)?.start ?? chain.trimPoint);
    const { random } = this.#cluster.connection.cluster;
    const successor = {
      ...last,
      index: last.index + 1,
      logletId: logletId(random.ulid()),
      start: last.start + 100n,
    };
    return extendChain(chain, successor, chain);
  }
}

/**
 * Counts the versions that are missing from the repository itself, regardless of what the follower reported.
 * Listing the snapshot names is enough, because each snapshot was read back when it was written.
 */
async function countMissed(cluster: BenchCluster, seen: Seen, logs: readonly LogId[]): Promise<number> {
  const { snapshots, clusterId } = cluster.connection.cluster;
  if (snapshots === undefined) throw new Error('there is no repository');
  const kept = new Set<string>();
  for (const log of logs)
    for (const { version } of await documentRefs({ repository: snapshots.repository, clusterId }, log))
      kept.add(`${log}/${version}`);
  return [...seen.versions()].filter((name) => !kept.has(name)).length;
}
