import { join } from 'node:path';
import { EXIT } from '../src/core/errorCatalogue.ts';
import { ignorePortError } from '../src/core/errors.ts';
import { lastReplicated } from '../src/core/restate/values.ts';
import type { RestateCluster } from '../src/engines/restate/cluster.ts';
import { restateClusterAt } from '../src/engines/restate/connect.ts';
import { readChains } from '../src/lab/sandbox/restate/settle.ts';
import type { SandboxStatus } from '../src/lab/sandbox/results.ts';
import { TaskPool } from '../src/system/concurrency.ts';
import { systemClock } from '../src/system/machine.ts';
import { pollUntil } from '../src/system/retry.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { statisticsOf } from './harness/measure.ts';
import { vlogDr } from './harness/programs.ts';
import { type CountedRun, vlogDrCounted } from './harness/requests.ts';

const NODES = 5;
const PARTITIONS = 24;
const SEGMENTS = 500;
const ROUNDS = 3;

/**
 * Times the whole `assess` command on a healthy Restate cluster whose logs have been reconfigured many times.
 */
export const restateAssess: Benchmark = {
  name: 'restate-assess',
  isFullOnly: true,
  async run(setting) {
    const dir = join(setting.dir, 'sandbox');
    setting.defer(() => vlogDr(['sandbox', 'down', '--delete', '--dir', dir], { mayFail: true }));
    const size = ['--servers', String(NODES), '--logs', String(PARTITIONS)];
    const up = await vlogDr(['sandbox', 'up', '--driver', 'restate', ...size, '--json', '--dir', dir]);
    const [node] = (JSON.parse(up.stdout) as SandboxStatus).logServers;
    const cluster = restateClusterAt(node?.url ?? '', 10_000);
    setting.defer(() => cluster.close());

    setting.say('reconfiguring the logs');
    const segments = await addSegments(cluster, setting.segments ?? SEGMENTS);
    const config = join(dir, 'vlog-dr.yaml');
    const first = await assess(setting, config);
    const later: CountedRun[] = [];
    while (later.length < ROUNDS) later.push(await assess(setting, config));

    const what = `${NODES} nodes, ${PARTITIONS} partitions, ${segments} segments`;
    return {
      lines: [
        ...(await toLines(`${what}, first run`, [first])),
        ...(await toLines(`${what}, later runs`, later)),
      ],
      notes: [
        'later runs need fewer requests, ' +
          'because one query lists the loglets that the nodes have loaded since they started',
      ],
    };
  },
};

async function toLines(what: string, runs: readonly CountedRun[]): Promise<Line[]> {
  const time = await statisticsOf(runs.map(({ ms }) => ms));
  const counts = runs.map(({ requests }) => requests);
  return [
    { what, ours: time },
    { what, ours: await statisticsOf(counts, 'requests') },
  ];
}

/** Reconfigures all logs until they have at least `wanted` segments in total, and returns the total. */
async function addSegments(cluster: RestateCluster, wanted: number): Promise<number> {
  let total = 0;
  const isDone = await pollUntil(systemClock, { forMs: 180_000, everyMs: 10 }, async () => {
    const logs = [...(await readChains(cluster)).logs];
    total = logs.flatMap(([, segments]) => segments).length;
    if (total >= wanted) return true;
    // Restate drops an empty segment from the chain, so each segment first gets the record of a call.
    await TaskPool.each(logs, PARTITIONS, async ([logId, segments]) => {
      const last = lastReplicated(segments);
      await cluster.answers(logId);
      if (last !== undefined)
        await ignorePortError(() => cluster.sealAndExtend({ ...last, logId, sequencer: last.sequencer.id }));
    });
    return false;
  });
  if (!isDone) throw new Error(`the logs have only ${total} of ${wanted} segments`);
  return total;
}

/**
 * The sandbox has no backup, so `assess` asks for attention. A run that did not see every log working does
 * not count.
 */
async function assess(setting: Setting, config: string): Promise<CountedRun> {
  const run = await vlogDrCounted(setting, ['assess', '--json', '--config', config], { mayFail: true });
  if (run.code !== EXIT.attention) throw new Error(`assess exited with ${run.code}: ${run.stderr}`);
  const { logs } = JSON.parse(run.stdout) as { logs: { writable: boolean }[] };
  const writable = logs.filter((log) => log.writable).length;
  if (writable !== PARTITIONS) throw new Error(`only ${writable} of ${PARTITIONS} logs are writable`);
  return run;
}
