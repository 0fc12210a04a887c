import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { request } from 'undici';
import { parse, stringify } from 'yaml';
import { serverProgram } from '../../src/engines/restate/nodes/local.ts';
import type { SandboxState } from '../../src/lab/sandbox/results.ts';
import { openS3Repository } from '../../src/repository/backends/s3/s3.ts';
import { listed } from '../../src/repository/repository.ts';
import type { StepReport } from '../../src/runs/journal.ts';
import { TaskPool } from '../../src/system/concurrency.ts';
import { systemClock } from '../../src/system/machine.ts';
import { pollUntil } from '../../src/system/retry.ts';
import type { Setting } from './benchmark.ts';
import { timed } from './measure.ts';
import { type Ran, readVersion, vlogDr } from './programs.ts';
import type { S3Peer, SandboxS3 } from './s3Peer.ts';

export const PARTITIONS = 4;
/** Enough keys that every partition owns some of them. */
const COUNTERS = Array.from({ length: 24 }, (_, index) => `counter/key-${index}`);

/** One Restate node whose repository and snapshots are on S3. */
export interface Lab {
  readonly dir: string;
  readonly s3: S3Peer;
  readonly configFile: string;
  readonly address: string;
  readonly ingress: string;
  readonly admin: string;
  readonly sandbox: (...args: string[]) => Promise<Ran>;
  /** Aborts when the benchmark ends, so that nothing keeps waiting for a restore that has failed. */
  readonly signal: AbortSignal;
}

/** Records the version of Restate. Throws if Restate is not installed. */
export async function requireRestate({ uses }: Setting): Promise<void> {
  uses('Restate', await readVersion(await serverProgram(), '--version'));
}

export async function startLab(setting: Setting, s3: SandboxS3, partitions = PARTITIONS): Promise<Lab> {
  await requireRestate(setting);
  const dir = join(setting.dir, 'sandbox');
  const configFile = join(dir, 'vlog-dr.yaml');
  const sandbox = (...args: string[]) => vlogDr(['sandbox', ...args, '--dir', dir]);
  const { endpoint, region } = s3;
  const partitionSnapshots = { url: `s3://${s3.bucket}/snapshots`, endpoint, region };
  setting.defer(configureNodes(s3, partitionSnapshots.url));
  await sandbox('up', '--driver', 'restate', '--servers', '1', '--logs', String(partitions), ...s3.flags);
  setting.defer(async () => existsSync(dir) && (await sandbox('down', '--delete')));
  await writeFile(
    configFile,
    stringify({ ...parse(await readFile(configFile, 'utf8')), partitionSnapshots }),
  );
  const { restate, logServers } = JSON.parse(
    await readFile(join(dir, 'sandbox.json'), 'utf8'),
  ) as SandboxState;
  const { ingressPort, adminPort } = restate?.nodes[0] ?? {};
  const [ingress, admin] = [`http://127.0.0.1:${ingressPort}`, `http://127.0.0.1:${adminPort}`];
  const address = `http://127.0.0.1:${logServers[0]?.port}`;
  const ended = new AbortController();
  setting.defer(async () => ended.abort());
  return { dir, s3, configFile, address, ingress, admin, sandbox, signal: ended.signal };
}

/** Changes the state of every partition, so that `awaitState` can recognize this moment. */
export async function markState({ ingress }: Lab): Promise<void> {
  await TaskPool.each(COUNTERS, 4, (counter) => post(`${ingress}/${counter}/add`));
}

/** A delayed invocation keeps its argument in the partition's state. Random bytes do not compress. */
export async function fillPartitions(ingress: string, mebibytes: number): Promise<void> {
  await TaskPool.each(Array.from({ length: mebibytes }), 4, () =>
    post(`${ingress}/teller/transfer/send?delay=1000h`, randomBytes(1024 * 1024)),
  );
}

/** Calls one counter at a time, so that the waiting costs the node almost nothing. */
export async function awaitState({ ingress, signal }: Lab): Promise<void> {
  for (const counter of COUNTERS) {
    const read = () => post(`${ingress}/${counter}/get`, undefined, AbortSignal.timeout(500)).catch(() => {});
    const count = await pollUntil(
      systemClock,
      { ...POLLING, signal },
      read,
      (answer) => answer !== undefined,
    );
    if (count !== 1) throw new Error(`${counter} is ${count} instead of 1`);
  }
}

export const POLLING = { forMs: 900_000, everyMs: 50 };

/** Every round starts without the node's data and without Restate's own snapshots. */
export async function wipe({ sandbox, s3 }: Lab): Promise<void> {
  await sandbox('wipe', 'n1');
  const destination = await openS3Repository(`s3://${s3.bucket}/snapshots`, s3);
  await TaskPool.each(await listed(destination, '', (key) => key), 4, (key) => destination.delete(key));
  await destination.close();
}

/**
 * Returns a function that removes the traces of later restores from the repository and the configuration.
 * Otherwise each round would restore a cluster with one more predecessor than the round before.
 */
export async function saveLineage({ defer }: Setting, { s3, configFile }: Lab): Promise<() => Promise<void>> {
  const repository = await openS3Repository(`s3://${s3.bucket}/dr`, s3);
  defer(() => repository.close());
  const [config, saved] = [await readFile(configFile), new Set(await listed(repository, '', (key) => key))];
  return async () => {
    const added = await listed(repository, '', (key) => (saved.has(key) ? undefined : key));
    await TaskPool.each(added, 4, (key) => repository.delete(key));
    await writeFile(configFile, config);
  };
}

function listSteps({ stdout }: Ran): StepReport[] {
  return (JSON.parse(stdout) as { steps: StepReport[] }).steps;
}

/** Times the start of the stopped node without its partition store, which it rebuilds by itself. */
export async function measureOwnRecovery(lab: Lab): Promise<number> {
  await rm(join(lab.dir, 'data', 'n1', 'n1', 'db'), { recursive: true });
  return await timed(() => Promise.all([lab.sandbox('start', 'n1'), awaitState(lab)]));
}

export interface Restored {
  readonly restore: Ran;
  readonly answeredMs: number;
}

export async function measureRestore(lab: Lab, to: string): Promise<Restored> {
  const [restore, answeredMs] = await Promise.all([
    vlogDr(['restore', '--to', to, '--apply', '--yes', '--json', '--config', lab.configFile]),
    timed(() => awaitState(lab)),
  ]);
  return { restore, answeredMs };
}

export function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`;
}

export function describeRestore({ restore, answeredMs }: Restored): string {
  const slow = listSteps(restore).flatMap(({ step, startedAt = 0, finishedAt = 0 }) =>
    finishedAt - startedAt >= 100 ? [`${step} ${seconds(finishedAt - startedAt)}`] : [],
  );
  return `answered after ${seconds(answeredMs)}, ended after ${seconds(restore.ms)} (${slow.join(', ')})`;
}

/** Nodes inherit these settings from the environment. Returns a function that removes them. */
export function configureNodes({ endpoint, region }: S3Peer, destination: string): () => Promise<void> {
  const settings = {
    RESTATE_WORKER__SNAPSHOTS__DESTINATION: destination,
    RESTATE_WORKER__SNAPSHOTS__AWS_REGION: region,
    RESTATE_WORKER__SNAPSHOTS__AWS_ENDPOINT_URL: endpoint,
    RESTATE_WORKER__SNAPSHOTS__AWS_ALLOW_HTTP: 'true',
    // Restore points on a single node need this mode.
    RESTATE_WORKER__DURABILITY_MODE: 'balanced',
    // This is Restate's default. The sandbox's own limit is too small for this much data.
    RESTATE_ROCKSDB_TOTAL_MEMORY_SIZE: '2 GiB',
  };
  Object.assign(process.env, settings);
  return async () => {
    for (const name of Object.keys(settings)) delete process.env[name];
  };
}

export async function post(url: string, body?: string | Buffer, signal?: AbortSignal): Promise<unknown> {
  const response = await request(url, {
    method: 'POST',
    headers: {
      accept: 'application/json',
      ...(body !== undefined && { 'content-type': 'application/json' }),
    },
    body: body ?? null,
    signal,
  });
  if (response.statusCode < 300) return await response.body.json();
  throw new Error(`${url} responded with ${response.statusCode}: ${await response.body.text()}`);
}
