import { join } from 'node:path';
import { logId } from '../src/core/ids.ts';
import { limitRequests } from '../src/repository/limited.ts';
import { TaskPool } from '../src/system/concurrency.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { etcdMissing } from './harness/etcdPeer.ts';
import { statisticsOf } from './harness/measure.ts';
import { vlogDr } from './harness/programs.ts';
import { vlogDrCounted } from './harness/requests.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = { requests: 1_500, assessments: 6 };
const LOGS = 1_000;
/** Requests to a repository are not batched, so a small cluster shows their number for each log. */
const LOGS_ON_S3 = 100;

interface Variant {
  readonly name: string;
  readonly rounds: number;
  /** Flags for `sandbox up`, given a private directory. */
  readonly flags: (dir: string) => readonly string[];
}

/** Rebuilds the registers of a thousand logs after the MetaStore and one of five servers are lost. */
export const manyLogs: Benchmark = {
  name: 'many-logs',
  async run(setting) {
    const variants: Variant[] = [
      { name: 'file MetaStore', rounds: 3, flags: () => [] },
      { name: 'repository in a directory', rounds: 2, flags: (dir) => ['--repo', `file://${dir}`] },
    ];
    if (etcdMissing().length === 0)
      variants.push({ name: 'on etcd', rounds: 2, flags: () => ['--metastore', 'etcd'] });
    const lines: Line[] = [];
    for (const variant of setting.quick ? variants.slice(0, 1) : variants)
      lines.push(...(await measure(setting, variant)));
    if (!setting.quick && !setting.goalsOnly && s3Missing().length === 0)
      lines.push(await countRepositoryRequests(setting));
    return {
      lines,
      missing: [...etcdMissing(), ...s3Missing()],
      notes: ['the goal counts the requests to the MetaStore and the servers, including the dead one'],
    };
  },
};

async function measure(setting: Setting, variant: Variant): Promise<Line[]> {
  const logs = setting.quick ? 10 : LOGS;
  const samples: Sample[] = [];
  for (let round = 1; round <= (setting.quick ? 1 : variant.rounds); round += 1) {
    setting.say(`${logs} logs, ${variant.name}, round ${round}`);
    samples.push(
      await sample(setting, variant, { logs, name: `${variant.name.split(' ').at(-1)}-${round}` }),
    );
  }
  const statistics = (key: keyof Sample, unit: string) =>
    statisticsOf(
      samples.map((one) => one[key]),
      unit,
    );
  const rebuild = await statistics('rebuild', 's');
  const assess = await statistics('assess', 's');
  const requests = await statistics('requests', 'requests');
  const what = `${logs} logs, one server dead, ${variant.name}`;
  const ratio = rebuild.median / assess.median;
  return [
    { what, ours: requests, goal: { says: `≤ ${GOAL.requests}`, met: requests.max <= GOAL.requests } },
    {
      what,
      ours: rebuild,
      peer: { name: 'assess while healthy', measured: assess },
      ratio,
      goal: { says: `≤ ${GOAL.assessments} ×`, met: ratio <= GOAL.assessments },
    },
  ];
}

async function countRepositoryRequests(setting: Setting): Promise<Line> {
  setting.say(`${LOGS_ON_S3} logs, repository on S3`);
  const { flags } = await startS3(setting);
  const { repositoryRequests } = await sample(
    setting,
    { flags: () => flags },
    { logs: LOGS_ON_S3, name: 's3' },
  );
  return {
    what: `${LOGS_ON_S3} logs, one server dead, requests to S3`,
    ours: await statisticsOf([repositoryRequests / LOGS_ON_S3], 'per log'),
  };
}

interface Sample {
  readonly assess: number;
  readonly rebuild: number;
  readonly requests: number;
  readonly repositoryRequests: number;
}

/** A rebuild changes the chains, so every sample starts its own cluster. */
async function sample(
  setting: Setting,
  { flags }: Pick<Variant, 'flags'>,
  { logs, name }: { logs: number; name: string },
): Promise<Sample> {
  const own = flags(join(setting.dir, `${name}-repository`));
  const cluster = await BenchCluster.up(setting, name, '--logs', '0', ...own);
  await createLogs(cluster, logs);
  const config = ['--config', cluster.config];
  const assess = await vlogDr(['assess', ...config]);
  await cluster.sandbox('kill', 's2');
  await cluster.sandbox('lose-metastore');
  const args = ['rebuild-metastore', '--from-loglets', '--apply', '--yes', ...config];
  const { ms, requests, repositoryRequests } = await vlogDrCounted(setting, args);
  await cluster.sandbox('down', '--delete');
  return { assess: assess.ms / 1_000, rebuild: ms / 1_000, requests, repositoryRequests };
}

/**
 * Logs that are created concurrently share their requests. `sandbox up --logs` creates only a few at a time.
 */
const CREATED_AT_A_TIME = 250;
const REPOSITORY_REQUESTS = 32;

async function createLogs(cluster: BenchCluster, count: number): Promise<void> {
  const snapshots = cluster.connection.cluster.snapshots?.through((repository) =>
    limitRequests(repository, REPOSITORY_REQUESTS),
  );
  const logIds = Array.from({ length: count }, (_, index) => logId(String(index + 1)));
  await TaskPool.each(logIds, CREATED_AT_A_TIME, (id) => cluster.create(id, snapshots && { snapshots }));
}
