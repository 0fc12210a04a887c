import { randomBytes } from 'node:crypto';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { sumBy } from '../src/core/compare.ts';
import { type LogId, logId } from '../src/core/ids.ts';
import { plural } from '../src/core/text.ts';
import { requireArchive } from '../src/engines/native/cluster.ts';
import { listPeriods, readBatch } from '../src/repository/native/moments/periods.ts';
import { TaskPool } from '../src/system/concurrency.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { listCores, pin } from './harness/cores.ts';
import { compare } from './harness/lines.ts';
import { single, statisticsOf, timed } from './harness/measure.ts';
import { type NativeFollower, startNativeFollower, type Trace } from './harness/nativeFollower.ts';
import { listDescendants, readPeakMegabytes } from './harness/processUsage.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = { rate: 2_000, lagMs: 1_000, momentMs: 5_000, megabytes: 400, cost: 0.1 };
const ENTRY_BYTES = 200;
const ENTRIES_PER_APPEND = 10;
const FULL = {
  busy: 100,
  idle: 1_000,
  rate: GOAL.rate,
  loadMs: 20_000,
  idleMs: 15_000,
  turns: 12,
  turnMs: 3_000,
};
const QUICK = { busy: 3, idle: 5, rate: 200, loadMs: 1_000, idleMs: 1_000, turns: 1, turnMs: 300 };
type Sizes = typeof FULL;

interface Window {
  readonly from: number;
  readonly to: number;
}

interface Load extends Window {
  readonly acknowledged: readonly { readonly logId: LogId; readonly position: bigint; readonly at: number }[];
}

/** Measures `backup --follow` on a native cluster with three LogServers and an S3 server. */
export const nativeArchive: Benchmark = {
  name: 'native-archive',
  async run(setting) {
    const missing = s3Missing();
    if (missing.length > 0) return { lines: [], missing };
    const sizes = setting.quick ? QUICK : FULL;
    const { flags } = await startS3(setting);
    const cluster = await BenchCluster.up(setting, 'archived', '--servers', '3', '--logs', '1', ...flags);
    const addLogs = (from: number, to: number) =>
      TaskPool.each(listLogs(to).slice(from), 16, (id) => cluster.create(id));
    const oneIdle = await measureIdle(setting, cluster, 1, sizes);
    const oneBusy = await measureBusy(setting, cluster, 1, sizes);
    await addLogs(1, sizes.busy);
    const manyBusy = await measureBusy(setting, cluster, sizes.busy, sizes);
    await addLogs(sizes.busy, sizes.idle);
    const manyIdle = await measureIdle(setting, cluster, sizes.idle, sizes);
    return {
      lines: [
        ...[oneBusy, manyBusy, manyIdle].flatMap(({ lines }) => lines),
        compareRequests(manyBusy, oneBusy, { most: 2 }),
        compareRequests(manyIdle, oneIdle),
        // Moments fall on rounds, so their rate varies a little. The count for each moment is exact.
        compare(
          `${manyIdle.name}, requests for each moment`,
          single(manyIdle.perMoment, 'requests'),
          [oneIdle.name, single(oneIdle.perMoment, 'requests')],
          { most: 1 },
        ),
      ],
      notes: [
        `The lag lasts from an entry's acknowledgement until the store confirms its batch. Each append has ${ENTRIES_PER_APPEND} entries.`,
        'The requests of idle logs leave out the background checks, which take one request for each 1,000 objects that they list.',
      ],
    };
  },
};

interface Result {
  readonly name: string;
  readonly lines: readonly Line[];
  /** Requests to the store per second. */
  readonly requests: number;
}

function listLogs(count: number): LogId[] {
  return Array.from({ length: count }, (_, index) => logId(String(index + 1)));
}

async function measureBusy(
  setting: Setting,
  cluster: BenchCluster,
  count: number,
  sizes: Sizes,
): Promise<Result> {
  const name = plural(count, 'busy log');
  setting.say(name);
  const follower = await startNativeFollower(setting, cluster);
  const load = await appendAtRate(cluster, count, sizes);
  const loadBytes = load.acknowledged.length * ENTRIES_PER_APPEND * ENTRY_BYTES;
  if (!setting.quick) await fillPeriod(cluster, count);
  await follower.caughtUp();
  const cost = count > 1 ? await measureCost(cluster, follower, sizes) : [];
  const memory = await toLine(`${name}, peak memory`, readPeakMegabytes(follower.pid), 'MB', GOAL.megabytes);
  const trace = await follower.stop();
  const batches = await readBatches(cluster, trace);
  // The load bears the share of the first compaction that its bytes have in that period.
  const closedAt = trace.find(
    ({ at, method, path }) => at > load.from && method === 'PUT' && path.includes('.index'),
  )?.at;
  const compaction = trace.filter(
    ({ at, path }) => at >= load.to && at <= closedAt && path.includes('objects'),
  );
  const periodBytes = sumBy(
    batches.filter(({ period }) => period === batches[0].period),
    ({ bytes }) => bytes,
  );
  const requests = countPerSecond(load, trace, (compaction.length * loadBytes) / periodBytes);
  return { name, lines: [...(await describeLag(name, load, batches)), memory, ...cost], requests };
}

/** Appends larger entries until the follower has compacted a period, which would take minutes at the goal's rate. */
async function fillPeriod(cluster: BenchCluster, count: number): Promise<void> {
  const countClosed = async () =>
    (await listPeriods(requireArchive(cluster.connection.cluster))).filter(({ isOpen }) => !isOpen).length;
  const logs = listLogs(count).map((id) => cluster.log(id));
  const before = await countClosed();
  for (let index = 0; (await countClosed()) === before; index += 1) {
    await logs[index % count].append(Array.from({ length: 256 }, () => randomBytes(4_096)));
    await sleep(150);
  }
}

async function appendAtRate(cluster: BenchCluster, count: number, { rate, loadMs }: Sizes): Promise<Load> {
  const logs = listLogs(count).map((id) => ({
    id,
    log: cluster.log(id),
  }));
  await TaskPool.each(logs, 8, ({ log }) => log.append([randomBytes(ENTRY_BYTES)]));
  const acknowledged: Load['acknowledged'][number][] = [];
  const everyMs = (1_000 * ENTRIES_PER_APPEND) / rate;
  const pool = new TaskPool(128);
  const from = Date.now();
  for (let index = 0; Date.now() - from < loadMs; index += 1) {
    const { id, log } = logs[index % count];
    const waitMs = from + index * everyMs - Date.now();
    if (waitMs > 0) await sleep(waitMs);
    await pool.begin(async () => {
      const appended = await log.append(
        Array.from({ length: ENTRIES_PER_APPEND }, () => randomBytes(ENTRY_BYTES)),
      );
      acknowledged.push({
        logId: id,
        position: appended.positions.at(-1),
        at: Date.now(),
      });
    });
  }
  await pool.end();
  return { from, to: Date.now(), acknowledged };
}

/** The lag is derived from the stored batches, so it does not depend on the follower's own metric. */
async function readBatches(cluster: BenchCluster, trace: Trace) {
  const { repository } = requireArchive(cluster.connection.cluster);
  const written = trace.flatMap(({ at, method, path }) => {
    // The batches of incomplete moments are in another folder, and hold no entries.
    const key = /clusters\/[^/]+\/batches\/.*\.batch/.exec(path)?.[0];
    return method === 'PUT' && key !== undefined ? { key, at } : [];
  });
  return await TaskPool.each(written, 8, async ({ key, at }) => {
    const batch = await readBatch(repository, key);
    if (!batch.ok) throw new Error(`${key}: ${batch.problem}`);
    return {
      at,
      period: dirname(key),
      bytes: sumBy(batch.value.runs, ({ bytes }) => bytes.length),
      momentAt: batch.value.moments[0]?.at,
      ends: new Map(batch.value.runs.map((run) => [run.logId, run.to])),
    };
  });
}

async function describeLag(
  name: string,
  load: Load,
  batches: Awaited<ReturnType<typeof readBatches>>,
): Promise<Line[]> {
  const lags = load.acknowledged.map(({ logId: id, position, at }) => {
    const batch = batches.find(({ ends }) => (ends.get(id) ?? 0n) > position);
    if (batch === undefined) throw new Error(`no batch holds position ${position} of log ${id}`);
    return Math.max(0, batch.at - at);
  });
  const moments = batches.filter(({ momentAt }) => momentAt !== undefined);
  const ages = moments.slice(1).flatMap(({ at }, index) => {
    const since = Math.max(load.from, moments[index].momentAt);
    return since < load.to ? at - since : [];
  });
  const rate = Math.round((1_000 * lags.length * ENTRIES_PER_APPEND) / (load.to - load.from));
  const { p99 } = await statisticsOf(lags);
  const goal = {
    says: `≤ ${GOAL.lagMs} ms at ${GOAL.rate}/s`,
    met: p99 <= GOAL.lagMs && rate >= 0.95 * GOAL.rate,
  };
  return [
    { ...(await toLine(`${name}, lag at ${rate} entries/s, p99`, p99, 'ms')), goal },
    await toLine(`${name}, greatest age of the latest moment`, Math.max(...ages), 'ms', GOAL.momentMs),
  ];
}

/** Each batch counts twice, because the follower deletes it later. */
function countRequests({ from, to }: Window, trace: Trace): number {
  const sent = trace.filter(({ at }) => at >= from && at < to);
  const batches = sent.filter(({ method, path }) => method === 'PUT' && path.includes('.batch'));
  return sent.length + batches.length;
}

function countPerSecond(window: Window, trace: Trace, more = 0): number {
  return (1_000 * (countRequests(window, trace) + more)) / (window.to - window.from);
}

function compareRequests(many: Result, one: Result, goal?: { readonly most: number }): Line {
  const [ours, peer] = [single(many.requests, 'requests/s'), single(one.requests, 'requests/s')];
  return compare(`${many.name}, requests to the store`, ours, [one.name, peer], goal);
}

/**
 * Two writers append to a log each, so every moment needs a pause. The follower and the S3 server get a core of
 * their own, and the follower is suspended during every other turn.
 */
async function measureCost(
  cluster: BenchCluster,
  follower: NativeFollower,
  { turns, turnMs }: Sizes,
): Promise<Line[]> {
  const cores = listCores();
  const application = [process.pid, ...(await cluster.listPids())];
  const backup = listDescendants(process.pid);
  pin(backup, cores.slice(-1));
  pin(application, cores.slice(0, Math.max(1, cores.length - 1)));
  const logs = ['1', '2'].map((name) => cluster.log(logId(name)));
  const turn = (samples: number[]) =>
    TaskPool.each(logs, logs.length, async (log) => {
      for (const end = Date.now() + turnMs; Date.now() < end; )
        samples.push(await timed(() => log.append([randomBytes(ENTRY_BYTES)])));
    });
  const [followed, alone]: number[][] = [[], []];
  try {
    await turn([]);
    for (let count = 0; count < turns; count += 1) {
      await turn(followed);
      await follower.caughtUp();
      process.kill(follower.pid, 'SIGSTOP');
      await turn(alone);
      process.kill(follower.pid, 'SIGCONT');
      await follower.caughtUp();
    }
  } finally {
    pin([...backup, ...application], cores);
  }
  const [ours, peer] = [await statisticsOf(followed), await statisticsOf(alone)];
  const seconds = (turns * turnMs) / 1_000;
  const pair = (unit: string, a: number, b: number) =>
    [single(a, unit), ['no follower', single(b, unit)]] as const;
  return [
    compare('append, p50', ...pair('ms', ours.median, peer.median), { most: 1 + GOAL.cost }),
    compare('append, p99', ...pair('ms', ours.p99, peer.p99)),
    compare('append rate', ...pair('appends/s', followed.length / seconds, alone.length / seconds), {
      least: 1 - GOAL.cost,
    }),
  ];
}

/** The window lasts from one batch to another, so that its length does not decide how many it contains. */
async function measureIdle(
  setting: Setting,
  cluster: BenchCluster,
  count: number,
  { idleMs }: Sizes,
): Promise<Result & { readonly perMoment: number }> {
  const name = plural(count, 'idle log');
  setting.say(name);
  const follower = await startNativeFollower(
    setting,
    cluster,
    '--assess-every=0',
    '--verify-every=1h',
    '--verify-budget=0',
  );
  const began = Date.now();
  await sleep(idleMs);
  const memory = await toLine(`${name}, peak memory`, readPeakMegabytes(follower.pid), 'MB', GOAL.megabytes);
  const trace = await follower.stop();
  const written = trace.filter(
    ({ at, method, path }) =>
      method === 'PUT' && path.includes('.batch') && at > began && at < began + idleMs,
  );
  const window =
    written.length > 1 ? { from: written[0].at, to: written.at(-1).at } : { from: began, to: began + idleMs };
  const perMoment = countRequests(window, trace) / Math.max(1, written.length - 1);
  return { name, lines: [memory], requests: countPerSecond(window, trace), perMoment };
}

async function toLine(what: string, value: number, unit: string, most?: number): Promise<Line> {
  const ours = await statisticsOf([value], unit);
  return {
    what,
    ours,
    ...(most !== undefined && { goal: { says: `≤ ${most} ${unit}`, met: value <= most } }),
  };
}
