import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { logId } from '../src/core/ids.ts';
import type { SandboxState } from '../src/lab/sandbox/results.ts';
import { TaskPool } from '../src/system/concurrency.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { requireEtcd } from './harness/etcdPeer.ts';
import { createEvent, EVENT_BYTES } from './harness/events.ts';
import { single } from './harness/measure.ts';
import { type Ran, vlogDr } from './harness/programs.ts';
import { configureNodes, fillPartitions, post, requireRestate, startLab } from './harness/restateLab.ts';
import { type SandboxS3, s3Missing, startS3 } from './harness/s3Peer.ts';

const MIB = 1024 * 1024;
const EVENTS_PER_APPEND = 1_000;

/** Times the repairs of docs/disasters.md for which the cluster stays in service. */
export const repairs: Benchmark = {
  name: 'repairs',
  async run(setting) {
    if (s3Missing().length > 0) return { lines: [], missing: s3Missing() };
    const s3 = await startS3(setting);
    const mebibytes = setting.sizeMib ?? (setting.quick ? 2 : 128);
    const lines: Line[] = [];
    for (const measure of [repairNative, restoreObjects, replaceNode])
      lines.push(...(await measure(setting, s3, mebibytes)));
    return { lines };
  },
};

async function timeApply(what: string, config: string, ...command: string[]): Promise<Line> {
  const { ms } = await vlogDr([...command, '--apply', '--yes', '--config', config]);
  return { what, ours: single(ms / 1_000, 's') };
}

async function repairNative(setting: Setting, s3: SandboxS3, mebibytes: number): Promise<Line[]> {
  await requireEtcd(setting);
  const cluster = await BenchCluster.up(
    setting,
    'native',
    '--servers',
    '3',
    '--metastore',
    'etcd',
    ...s3.flags,
  );
  const { config } = cluster;
  const log = cluster.log();
  const events: Buffer[] = [];
  while (events.length * EVENT_BYTES < mebibytes * MIB) {
    const batch = Array.from({ length: EVENTS_PER_APPEND }, (_, index) => createEvent(events.length + index));
    await log.append(batch);
    events.push(...batch);
  }
  await cluster.run('restore-point', 'create', '--name', 'native', '--config', config);
  await log.trim(BigInt(events.length));
  const restore = ['restore', '1', '--to', 'native', '--as', 'past'];
  const past = await timeApply(`\`restore --as\`, ${mebibytes} MiB of JSON events`, config, ...restore);
  await cluster.sandbox('wipe', 'm3');
  const replace = ['force-new-cluster', '--replace', 'm3'];
  const member = await timeApply(
    '`force-new-cluster --replace`, one of three etcd members',
    config,
    ...replace,
  );

  let equal = 0;
  for await (const entries of cluster.log(logId('past')).reader().readWhole())
    equal += entries.filter(({ position, payload }) => events[Number(position)]?.equals(payload)).length;
  if (equal !== events.length) throw new Error(`${equal} of ${events.length} entries were restored`);
  await cluster.sandbox('down', '--delete');
  return [past, member];
}

async function restoreObjects(setting: Setting, s3: SandboxS3, mebibytes: number): Promise<Line[]> {
  const { ingress, configFile, sandbox } = await startLab(setting, s3);
  const counters = listCounters(setting, ingress);
  await fillPartitions(ingress, mebibytes);
  await increment(counters);
  await vlogDr(['restore-point', 'create', '--name', 'objects', '--config', configFile]);
  await increment(counters);
  const what = `\`restore --service\`, ${counters.length.toLocaleString('en')} objects in ${mebibytes} MiB of state`;
  const restore = ['restore', '--service', 'counter', '--to', 'objects', '--accept-overwrite', 'all'];
  const line = await timeApply(what, configFile, ...restore);
  await requireOnes(counters);
  await sandbox('kill', 'n1');
  return [line];
}

async function replaceNode(setting: Setting, s3: SandboxS3, mebibytes: number): Promise<Line[]> {
  await requireRestate(setting);
  setting.defer(configureNodes(s3, `s3://${s3.bucket}/replaced`));
  const dir = join(setting.dir, 'replaced');
  const sandbox = (...args: string[]): Promise<Ran> => vlogDr(['sandbox', ...args, '--dir', dir]);
  await sandbox('up', '--driver', 'restate', '--logs', '4');
  setting.defer(() => sandbox('down', '--delete'));
  const { restate } = JSON.parse(await readFile(join(dir, 'sandbox.json'), 'utf8')) as SandboxState;
  const ingress = `http://127.0.0.1:${restate?.nodes[0]?.ingressPort}`;
  const counters = listCounters(setting, ingress);
  await fillPartitions(ingress, mebibytes);
  await increment(counters);
  await sandbox('replace', 'n3', 'n4');
  const what = `\`repair --replace\`, one of three Restate nodes, ${mebibytes} MiB of state`;
  const line = await timeApply(what, join(dir, 'vlog-dr.yaml'), 'repair', '--replace', 'n3');
  await requireOnes(counters);
  return [line];
}

function listCounters({ quick }: Setting, ingress: string): string[] {
  return Array.from({ length: quick ? 10 : 1_000 }, (_, index) => `${ingress}/counter/c${index}`);
}

async function increment(counters: readonly string[]): Promise<void> {
  await TaskPool.each(counters, 8, (counter) => post(`${counter}/add`));
}

async function requireOnes(counters: readonly string[]): Promise<void> {
  await TaskPool.each(counters, 8, async (counter) => {
    const count = await post(`${counter}/get`);
    if (count !== 1) throw new Error(`${counter} is ${count} instead of 1`);
  });
}
