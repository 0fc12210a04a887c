import { randomBytes } from 'node:crypto';
import { appendFile, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
import { restateClusterAt } from '../src/engines/restate/connect.ts';
import { openSandbox, paths, type Sandbox, urlOf } from '../src/lab/sandbox/layout.ts';
import { nodeConfigPath } from '../src/lab/sandbox/restate/members.ts';
import { createSecondSite } from '../src/lab/sandbox/restate/secondSite.ts';
import type { StepReport } from '../src/runs/journal.ts';
import { TaskPool } from '../src/system/concurrency.ts';
import { systemClock } from '../src/system/machine.ts';
import { retry } from '../src/system/retry.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { atMost } from './harness/lines.ts';
import { single, statisticsOf, timed } from './harness/measure.ts';
import { vlogDr } from './harness/programs.ts';
import { describePayment, RestateCalls } from './harness/restateCalls.ts';
import { RestateFollower } from './harness/restateFollower.ts';
import { configureNodes, post, requireRestate } from './harness/restateLab.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = { lagMs: 5_000, firstCallMs: 10_000 };
const MIB = 1024 * 1024;
const SMALL_MIB = 10;
/** The default of Restate. More partitions have fewer proven cuts. */
const PARTITIONS = 24;
const POLLING = { forMs: 120_000, everyMs: 50 };

/**
 * Measures the lag and the promotion of a standby while the bank makes payments between partitions. Each
 * round kills production under load and promotes the standby. The two sites then change roles.
 */
export const restateStandby: Benchmark = {
  name: 'restate-standby',
  async run(setting) {
    if (s3Missing().length > 0) return { lines: [], missing: s3Missing() };
    const { quick, sizeMib = quick ? 2 * SMALL_MIB : 1024 } = setting;
    const [east, west] = await startSites(setting);
    await fill(east, SMALL_MIB);
    const pair = await startPair(setting, east, west);
    const { lag, rate, sustained } = await measureLag(setting, pair);
    const small = await failOver(setting, pair, { rate, mib: SMALL_MIB });
    setting.say(`filling the partitions to ${sizeMib} MiB`);
    await fill(west, sizeMib - SMALL_MIB);
    const large = await failOver(setting, await startPair(setting, west, east), { rate, mib: sizeMib });
    return {
      lines: [
        atMost(`lag at ${Math.round(rate)} payments/s, p99`, single(lag.p99), GOAL.lagMs),
        ...small,
        ...large,
      ],
      notes: [`With both sites running, the machine sustains ${Math.round(sustained)} payments/s.`],
    };
  },
};

async function startSites(setting: Setting): Promise<[Sandbox, Sandbox]> {
  await requireRestate(setting);
  const s3 = await startS3(setting);
  const { endpoint, region } = s3;
  const locate = (name: string) => ({ url: `s3://${s3.bucket}/${name}`, endpoint, region });
  const dir = join(setting.dir, 'east');
  setting.defer(configureNodes(s3, locate('east').url));
  await vlogDr([
    'sandbox',
    'up',
    '--dir',
    dir,
    '--driver',
    'restate',
    '--logs',
    String(PARTITIONS),
    ...s3.flags,
  ]);
  const east = await openSandbox(dir);
  const west = await createSecondSite(east, join(setting.dir, 'west'));
  delete process.env.RESTATE_WORKER__SNAPSHOTS__DESTINATION;
  for (const [name, site] of Object.entries({ east, west })) {
    setting.defer(() => vlogDr(['sandbox', 'down', '--delete', '--dir', site.dir]));
    const [file, partitionSnapshots] = [paths.config(site.dir), locate(name)];
    await writeFile(file, stringify({ ...parse(await readFile(file, 'utf8')), partitionSnapshots }));
    for (const { id } of site.state.logServers)
      await appendFile(
        nodeConfigPath(site.dir, id),
        `[worker.snapshots]\ndestination = "${partitionSnapshots.url}"\n`,
      );
  }
  return [east, west];
}

function changeNodes({ dir, state }: Sandbox, verb: string): Promise<unknown> {
  return vlogDr(['sandbox', verb, ...state.logServers.map(({ id }) => id), '--dir', dir]);
}

function listOrigins({ state }: Sandbox, port: 'ingressPort' | 'adminPort' = 'ingressPort'): string[] {
  return state.restate?.nodes.map((node) => urlOf(node[port])) ?? [];
}

/**
 * A delayed invocation keeps its argument in the state. The logs are then trimmed, so that the data is only
 * there.
 */
async function fill(site: Sandbox, mib: number): Promise<void> {
  const url = `${listOrigins(site)[0]}/teller/transfer/send?delay=1000h`;
  await TaskPool.each(Array.from({ length: mib }), 4, () => post(url, randomBytes(MIB)));
  const cluster = restateClusterAt(urlOf(site.state.logServers[0]?.port ?? 0), 120_000);
  try {
    for (let id = 0; id < PARTITIONS; id += 1) {
      const last = (await cluster.findTail(id)).lsn - 1n;
      await retry(systemClock, POLLING, () => cluster.snapshotPartition(id, last));
      await cluster.trim(id, last);
    }
  } finally {
    await cluster.close();
  }
}

async function startPair(setting: Setting, production: Sandbox, standby: Sandbox) {
  setting.say('seeding the standby');
  await changeNodes(standby, 'wipe');
  const [archiver] = await Promise.all([
    RestateFollower.start(setting, paths.config(production.dir)),
    changeNodes(standby, 'start'),
  ]);
  const follower = await RestateFollower.start(setting, paths.config(standby.dir), 'standby');
  const calls = new RestateCalls(listOrigins(production), describePayment);
  setting.defer(async () => calls.close());
  return { production, standby, archiver, follower, calls };
}

type Pair = Awaited<ReturnType<typeof startPair>>;

async function measureLag({ quick, say }: Setting, { calls, follower }: Pair) {
  const [warmMs, lagMs] = quick ? [1_000, 2_000] : [5_000, 40_000];
  await calls.sustain(Infinity, warmMs);
  const sustained = await calls.sustain(Infinity, 2 * warmMs);
  await calls.sustain(sustained / 2, warmMs);
  const [rate, samples] = await Promise.all([calls.sustain(sustained / 2, lagMs), follower.sampleLag(lagMs)]);
  const lag = await statisticsOf(samples);
  say(
    `${Math.round(rate)} of ${Math.round(sustained)} payments/s; the lag's p99 is ${Math.round(lag.p99)} ms`,
  );
  return { sustained, rate, lag };
}

/** Each time runs from the start of `vlog-dr apply`, so it also includes the start of the program. */
async function failOver(
  { say, dir }: Setting,
  pair: Pair,
  { rate, mib }: { rate: number; mib: number },
): Promise<Line[]> {
  const { production, standby, archiver, follower, calls } = pair;
  await calls.sustain(rate, 5_000);
  // These calls fail when the nodes are killed.
  const interrupted = calls.sustain(rate, 30_000).catch(() => {});
  await changeNodes(production, 'kill');
  await Promise.all([archiver.stop('SIGKILL'), interrupted]);
  const [file, config] = [join(dir, `plan-${Date.now()}.json`), ['--config', paths.config(standby.dir)]];
  await vlogDr(['standby', 'promote', '--plan-out', file, ...config]);
  const pay = (count: number) => {
    const { path, body } = describePayment(count);
    return post(`${listOrigins(standby)[0]}${path}`, body, AbortSignal.timeout(1_000));
  };
  const [applied, firstMs] = await Promise.all([
    vlogDr(['apply', file, '--yes', '--json', ...config]),
    timed(() => retry(systemClock, POLLING, pay, () => true)),
  ]);
  await follower.stop('SIGKILL');
  const query = JSON.stringify({
    query: "SELECT count(*) AS sends FROM sys_invocation_status WHERE status = 'scheduled'",
  });
  const { rows } = (await post(`${listOrigins(standby, 'adminPort')[0]}/query`, query)) as {
    rows: { sends: number }[];
  };
  if (rows[0]?.sends !== mib)
    throw new Error(`the promoted cluster has ${rows[0]?.sends} of ${mib} delayed sends`);
  const { steps } = JSON.parse(applied.stdout) as { steps: StepReport[] };
  const times = steps.map(({ step, startedAt, finishedAt = NaN }) => `${step} ${finishedAt - startedAt}`);
  say(`first payment after ${Math.round(firstMs)} ms (${times.join(', ')})`);
  const what = `promotion with ${mib.toLocaleString('en')} MiB`;
  return [
    atMost(`${what}, until the first payment`, single(firstMs), GOAL.firstCallMs),
    { what: `${what}, until the command ends`, ours: single(applied.ms) },
  ];
}
