import { randomBytes } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { GetObjectCommand } from '@aws-sdk/client-s3';
import { request } from 'undici';
import { parse, stringify } from 'yaml';
import { restateClusterAt } from '../src/engines/restate/connect.ts';
import type { SandboxState } from '../src/lab/sandbox/results.ts';
import type { StepReport } from '../src/plans/runs/journal.ts';
import { openS3Repository } from '../src/repository/backends/s3/s3.ts';
import { listed } from '../src/repository/repository.ts';
import { TaskPool } from '../src/system/concurrency.ts';
import { systemClock } from '../src/system/machine.ts';
import { pollUntil, retry } from '../src/system/retry.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { statisticsOf, timed } from './harness/measure.ts';
import { type Ran, vlogDr } from './harness/programs.ts';
import { type S3Peer, s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = 1.5;
const MIB = 1024 * 1024;
const ROUNDS = 3;
const PARTITIONS = 4;
/** Enough keys that every partition owns some of them. */
const COUNTERS = Array.from({ length: 24 }, (_, index) => `counter/key-${index}`);

/**
 * Measures `restore --to POINT` onto one empty Restate node, from the start of the command until the
 * application answers with its old state from every partition. The baseline downloads the same objects and
 * discards them, and restarts the restored node until it gives the same answers.
 */
export const restateRestore: Benchmark = {
  name: 'restate-restore',
  async run(setting) {
    if (setting.quick) return { lines: [] };
    if (s3Missing().length > 0) return { lines: [], missing: s3Missing() };
    const lab = await startLab(setting, await startS3(setting));
    const sends = setting.sizeMib ?? 1024;
    setting.say('filling the partitions');
    await shrinkToOneNode(lab);
    await fill(lab, sends);
    setting.say('creating the restore point');
    await createPoint(lab);
    const rounds: Round[] = [];
    for (let round = 1; round <= ROUNDS; round += 1) {
      const measured = await measureRound(lab, sends);
      setting.say(describeRound(measured));
      rounds.push(measured);
    }
    const collect = (pick: (round: Round) => number) => statisticsOf(rounds.map(pick));
    const baseline = await collect(({ downloadMs, startMs }) => downloadMs + startMs);
    const compare = async (
      what: string,
      pick: (round: Round) => number,
    ): Promise<Line & { ratio: number }> => {
      const ours = await collect(pick);
      const peer = { name: 'a download and a node’s start', measured: baseline };
      const size = Math.round((rounds[0]?.bytes ?? 0) / MIB);
      return { what: `${size} MiB, ${what}`, ours, peer, ratio: ours.median / baseline.median };
    };
    const answered = await compare('until the application answers', ({ answeredMs }) => answeredMs);
    const residentMb = Math.max(...rounds.map(({ restore }) => restore.residentMb));
    return {
      lines: [
        { ...answered, goal: { says: `≤ ${GOAL} ×`, met: answered.ratio <= GOAL } },
        await compare(
          'the same, not counting the step that verifies and copies',
          (round) => round.answeredMs - measureCopy(round),
        ),
        await compare('until the command ends', ({ restore }) => restore.ms),
      ],
      notes: [`The restore used at most ${Math.round(residentMb)} MB of memory.`],
    };
  },
};

interface Lab {
  readonly s3: S3Peer;
  readonly configFile: string;
  readonly address: string;
  readonly ingress: string;
  readonly admin: string;
  readonly sandbox: (...args: string[]) => Promise<Ran>;
}

async function startLab(setting: Setting, s3: S3Peer): Promise<Lab> {
  const dir = join(setting.dir, 'sandbox');
  const configFile = join(dir, 'vlog-dr.yaml');
  const sandbox = (...args: string[]) => vlogDr(['sandbox', ...args, '--dir', dir]);
  const { endpoint, region } = s3;
  const partitionSnapshots = { url: `s3://${s3.bucket}/snapshots`, endpoint, region };
  setting.defer(configureNodes(s3, partitionSnapshots.url));
  await sandbox('up', '--driver', 'restate', '--logs', String(PARTITIONS), ...s3.flags);
  setting.defer(() => sandbox('down', '--delete'));
  await writeFile(
    configFile,
    stringify({ ...parse(await readFile(configFile, 'utf8')), partitionSnapshots }),
  );
  const { restate, logServers } = JSON.parse(
    await readFile(join(dir, 'sandbox.json'), 'utf8'),
  ) as SandboxState;
  const { ingressPort, adminPort } = restate?.nodes[0] ?? {};
  const [ingress, admin] = [`http://127.0.0.1:${ingressPort}`, `http://127.0.0.1:${adminPort}`];
  return { s3, configFile, address: `http://127.0.0.1:${logServers[0]?.port}`, ingress, admin, sandbox };
}

/** A sandbox starts with three nodes, but one node fills faster. */
async function shrinkToOneNode({ configFile, sandbox }: Lab): Promise<void> {
  await vlogDr(['restore-point', 'create', '--name', 'empty', '--config', configFile]);
  await sandbox('wipe', 'n1', 'n2', 'n3');
  const config = parse(await readFile(configFile, 'utf8'));
  await writeFile(
    configFile,
    stringify({ ...config, addresses: [config.addresses[0]], nodes: [config.nodes[0]] }),
  );
  await vlogDr(['restore', '--to', 'empty', '--apply', '--yes', '--config', configFile]);
}

/** A delayed invocation keeps its argument in the partition's state. Random bytes do not compress. */
async function fill({ ingress }: Lab, sends: number): Promise<void> {
  await TaskPool.each(COUNTERS, 4, (counter) => post(`${ingress}/${counter}/add`));
  await TaskPool.each(Array.from({ length: sends }), 4, () =>
    post(`${ingress}/teller/transfer/send?delay=1000h`, randomBytes(MIB)),
  );
}

/** Takes snapshots first. The point would otherwise reuse the empty ones, and hold the data as records. */
async function createPoint({ address, configFile }: Lab): Promise<void> {
  const cluster = restateClusterAt(address, 120_000);
  try {
    for (let id = 0; id < PARTITIONS; id += 1)
      await retry(systemClock, POLLING, () => cluster.snapshotPartition(id));
  } finally {
    await cluster.close();
  }
  await vlogDr(['restore-point', 'create', '--name', 'bench', '--config', configFile]);
}

interface Round {
  readonly restore: Ran;
  readonly answeredMs: number;
  readonly downloadMs: number;
  readonly startMs: number;
  readonly bytes: number;
}

async function measureRound(lab: Lab, sends: number): Promise<Round> {
  const { sandbox, configFile, s3 } = lab;
  await sandbox('wipe', 'n1');
  await emptyDestination(s3);
  const [restore, answeredMs] = await Promise.all([
    vlogDr(['restore', '--to', 'bench', '--apply', '--yes', '--json', '--config', configFile]),
    timed(() => awaitState(lab)),
  ]);
  const query = "SELECT count(*) AS sends FROM sys_invocation_status WHERE status = 'scheduled'";
  const { rows } = (await post(`${lab.admin}/query`, JSON.stringify({ query }))) as {
    rows: { sends: number }[];
  };
  if (rows[0]?.sends !== sends) throw new Error(`${rows[0]?.sends} of ${sends} delayed sends were restored`);
  await sandbox('kill', 'n1');
  const download = await measureDownload(s3);
  const startMs = await timed(() => Promise.all([sandbox('start', 'n1'), awaitState(lab)]));
  return { restore, answeredMs, startMs, ...download };
}

/** Calls one counter at a time, so that the waiting costs the node almost nothing. */
async function awaitState({ ingress }: Lab): Promise<void> {
  for (const counter of COUNTERS) {
    const read = () => post(`${ingress}/${counter}/get`, undefined, AbortSignal.timeout(500)).catch(() => {});
    const count = await pollUntil(systemClock, POLLING, read, (answer) => answer !== undefined);
    if (count !== 1) throw new Error(`${counter} is ${count} instead of 1`);
  }
}

const POLLING = { forMs: 120_000, everyMs: 50 };

async function measureDownload(s3: S3Peer): Promise<Pick<Round, 'downloadMs' | 'bytes'>> {
  const bucket = await openS3Repository(`s3://${s3.bucket}`, s3);
  const keys = await listed(bucket, 'dr/restate-bases/', (key) => (key.endsWith('.chunk') ? key : undefined));
  await bucket.close();
  let bytes = 0;
  const write = (chunk: Buffer, _: unknown, done: () => void): void => {
    bytes += chunk.length;
    done();
  };
  const downloadMs = await timed(() =>
    TaskPool.each(keys, 4, async (Key) => {
      const { Body } = await s3.client.send(new GetObjectCommand({ Bucket: s3.bucket, Key }));
      await pipeline(Body as NodeJS.ReadableStream, new Writable({ write }));
    }),
  );
  return { downloadMs, bytes };
}

/** Every round starts with nothing but the repository. */
async function emptyDestination(s3: S3Peer): Promise<void> {
  const destination = await openS3Repository(`s3://${s3.bucket}/snapshots`, s3);
  await TaskPool.each(await listed(destination, '', (key) => key), 4, (key) => destination.delete(key));
  await destination.close();
}

function listSteps({ stdout }: Ran): StepReport[] {
  return (JSON.parse(stdout) as { steps: StepReport[] }).steps;
}

function measureCopy({ restore }: Round): number {
  const copy = listSteps(restore).find(({ step }) => step === 'copy snapshots');
  if (copy?.finishedAt === undefined) throw new Error('the restore copied no snapshots');
  return copy.finishedAt - copy.startedAt;
}

function describeRound({ restore, answeredMs, downloadMs, startMs }: Round): string {
  const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;
  const slow = listSteps(restore).flatMap(({ step, startedAt = 0, finishedAt = 0 }) =>
    finishedAt - startedAt >= 100 ? [`${step} ${seconds(finishedAt - startedAt)}`] : [],
  );
  return (
    `answered after ${seconds(answeredMs)}, ended after ${seconds(restore.ms)} (${slow.join(', ')}); ` +
    `download ${seconds(downloadMs)}, start ${seconds(startMs)}`
  );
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
