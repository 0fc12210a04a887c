import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Chain, extendChain, identityOf, lastSegment, trimChain } from '../src/core/chain.ts';
import { isPortError } from '../src/core/errors.ts';
import { type LogId, logId, logletId } from '../src/core/ids.ts';
import type { FollowEvent } from '../src/engines/common/follow/status.ts';
import { splitLines } from '../src/log/http/connection.ts';
import { documentRefs } from '../src/repository/native/snapshots/read.ts';
import type { Benchmark, Line, Outcome, Setting } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { statisticsOf } from './harness/measure.ts';
import { listDescendants, readCpuMs } from './harness/processUsage.ts';
import { BIN } from './harness/programs.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = { changesPerSecond: 50, lagMs: 1_000 };
/** After a restart, the follower has caught up once a version reaches the repository within this time. */
const CAUGHT_UP_MS = 250;
/** Chain changes per second. */
const RATES = [GOAL.changesPerSecond, 150];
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
    // A quick run measures no CPU time, because that needs Linux.
    const listChildren = (): number[] => (setting.quick ? [] : listDescendants(process.pid));
    const others = listChildren();
    const s3 = missing.length > 0 ? undefined : await startS3(setting);
    const s3Pids = listChildren().filter((pid) => !others.includes(pid));
    const repository = { flags: s3?.flags ?? ['--repo', `file://${setting.dir}/repo`], pids: s3Pids };
    const outcomes: Outcome[] = [];
    const rates = setting.goalsOnly ? [GOAL.changesPerSecond] : RATES;
    for (const rate of setting.quick ? rates.slice(0, 1) : rates)
      outcomes.push(await follow(setting, rate, repository));
    return {
      lines: outcomes.flatMap(({ lines }) => lines),
      notes: outcomes.flatMap(({ notes = [] }) => notes),
      missing,
    };
  },
};

async function follow(
  setting: Setting,
  rate: number,
  repository: { readonly flags: readonly string[]; readonly pids: readonly number[] },
): Promise<Outcome> {
  const { quick, say } = setting;
  const logs = Array.from({ length: LOGS }, (_, index) => logId(String(index + 1)));
  const flags = ['--logs', String(LOGS), '--servers', '3', ...repository.flags];
  const cluster = await BenchCluster.up(setting, `at-${rate}`, ...flags);
  const seen = new Seen();
  const first = await Follower.start(setting, cluster, seen);
  const seconds = quick ? 1 : 60;
  const changing = new Changes(cluster, seen, rate).run(logs, seconds);
  // The promise is awaited below. This prevents an unhandled rejection until then.
  changing.catch(() => undefined);
  const cpu = await measureCpu(
    seen,
    { follower: quick ? [] : [first.pid], 'S3 server': repository.pids },
    seconds / 2,
  );
  say('killing the follower');
  const killedAt = performance.now();
  await first.kill();
  const second = await Follower.start(setting, cluster, seen);
  const made = await changing;
  const left = await seen.caughtUp(quick ? 20_000 : 180_000);
  await second.stop();
  const missed = await countMissed(cluster, seen, logs);
  const { steady, behind } = seen.lags(killedAt);
  const at = `${(made / seconds).toFixed(0)}/s`;
  const ours = await statisticsOf([missed], 'versions');
  const hasGoal = rate === GOAL.changesPerSecond;
  const isAtRate = made >= rate * seconds * 0.95;
  const lines: Line[] = [
    {
      what: `${at}, missed of ${made} versions`,
      ours,
      ...(hasGoal && { goal: { says: '0', met: missed === 0 } }),
    },
  ];
  const notes: string[] = [];
  // On a slow machine, the follower may never keep up.
  if (steady.length === 0) notes.push(`at ${at} the follower never kept up while it ran`);
  else {
    const lag = await statisticsOf(steady);
    const goal = { says: `≤ ${GOAL.lagMs} ms`, met: isAtRate && lag.p99 <= GOAL.lagMs };
    lines.push({
      what: `${at}, lag while it runs, p99`,
      ours: { ...lag, median: lag.p99, samples: [] },
      ...(hasGoal && { goal }),
    });
  }
  if (hasGoal && steady.length === 0)
    lines.push({
      what: `${at}, stored while it kept up`,
      ours: await statisticsOf([0], 'versions'),
      goal: { says: `p99 ≤ ${GOAL.lagMs} ms`, met: false },
    });
  if (behind.length > 0)
    lines.push({
      what: `${at}, lag from its death until it caught up`,
      ours: { ...(await statisticsOf(behind)), samples: [] },
    });
  for (const [who, ms] of cpu)
    lines.push({ what: `${at}, CPU of the ${who} for each stored version`, ours: await statisticsOf([ms]) });
  if (!isAtRate) notes.push(`${rate} changes a second were not reached`);
  if (left > 0) notes.push(`at ${at} the follower was still ${left} versions behind when it was stopped`);
  return { lines, notes };
}

/** Waits, and returns the CPU time that each group of processes has used meanwhile for one stored version. */
async function measureCpu(
  seen: Seen,
  groups: Readonly<Record<string, readonly number[]>>,
  seconds: number,
): Promise<(readonly [who: string, ms: number])[]> {
  const running = Object.entries(groups).filter(([, pids]) => pids.length > 0);
  const before = { stored: seen.stored, ms: running.map(([, pids]) => readCpuMs(pids)) };
  await sleep(seconds * 1_000);
  const stored = Math.max(1, seen.stored - before.stored);
  return running.map(([who, pids], index) => [who, (readCpuMs(pids) - (before.ms[index] ?? 0)) / stored]);
}

/** Records when each version was created, and when the follower reported it as stored in the repository. */
class Seen {
  readonly #made = new Map<string, number>();
  readonly #kept = new Map<string, number>();
  #onKept: () => void = () => {};

  get stored(): number {
    return this.#kept.size;
  }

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
   * Returns the number of versions that the follower is still behind.
   *
   * Only the newest versions are compared, because the follower may be killed after it writes a version but
   * before it reports that version.
   */
  async caughtUp(patienceMs: number): Promise<number> {
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, patienceMs);
      this.#onKept = () => {
        if (this.#behind() > 0) return;
        clearTimeout(timer);
        resolve();
      };
      this.#onKept();
    });
    return this.#behind();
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
      return kept === undefined ? [] : [{ made, lag: kept - made }];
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
    const args = [BIN, 'backup', '--follow', '--json', '--config', cluster.config, '--assess-every', '0'];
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

  get pid(): number {
    return this.#child.pid ?? 0;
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
