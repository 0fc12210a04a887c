import { createHash, randomBytes } from 'node:crypto';
import { appendFile, readFile, writeFile } from 'node:fs/promises';
import { type Readable, Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { GetObjectCommand } from '@aws-sdk/client-s3';
import { restateClusterAt } from '../src/engines/restate/connect.ts';
import { openS3Repository } from '../src/repository/backends/s3/s3.ts';
import { listed } from '../src/repository/repository.ts';
import { TaskPool } from '../src/system/concurrency.ts';
import { systemClock } from '../src/system/machine.ts';
import { retry } from '../src/system/retry.ts';
import type { Benchmark, Line } from './harness/benchmark.ts';
import { statisticsOf, timed } from './harness/measure.ts';
import { vlogDr } from './harness/programs.ts';
import {
  awaitState,
  describeRestore,
  type Lab,
  markState,
  measureOwnRecovery,
  measureRestore,
  PARTITIONS,
  POLLING,
  post,
  type Restored,
  saveLineage,
  seconds,
  startLab,
  wipe,
} from './harness/restateLab.ts';
import { type S3Peer, s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = 3;
const MIB = 1024 * 1024;
const ROUNDS = 3;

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
    await fill(lab, sends);
    setting.say('creating the restore point');
    await withCache(lab, () => createPoint(lab));
    const resetLineage = await saveLineage(setting, lab);
    const rounds: Round[] = [];
    for (let round = 1; round <= ROUNDS; round += 1) {
      const measured = await measureRound(lab, sends, resetLineage);
      setting.say(`with the cache: ${describeRestore(measured.cached)}`);
      setting.say(
        `${describeRestore(measured)}; download ${seconds(measured.downloadMs)}, start ${seconds(measured.startMs)}`,
      );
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
    const cached = await compare('with `snapshotCache`, until it answers', (one) => one.cached.answeredMs);
    const residentMb = Math.max(...rounds.map(({ restore }) => restore.residentMb));
    return {
      lines: [
        answered,
        { ...cached, goal: { says: `≤ ${GOAL} ×`, met: cached.ratio <= GOAL } },
        await compare('without the cache, until the command ends', ({ restore }) => restore.ms),
        await compare('loaded by Restate alone, without any check', ({ ownMs }) => ownMs),
        await compare(
          'the same, plus one download with SHA-256',
          ({ ownMs, hashingMs }) => ownMs + hashingMs,
        ),
      ],
      notes: [`The restore used at most ${Math.round(residentMb)} MB of memory.`],
    };
  },
};

/** A delayed invocation keeps its argument in the partition's state. Random bytes do not compress. */
async function fill(lab: Lab, sends: number): Promise<void> {
  await markState(lab);
  await TaskPool.each(Array.from({ length: sends }), 4, () =>
    post(`${lab.ingress}/teller/transfer/send?delay=1000h`, randomBytes(MIB)),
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

interface Round extends Restored {
  readonly cached: Restored;
  readonly downloadMs: number;
  /** A download that also hashes each object. */
  readonly hashingMs: number;
  readonly ownMs: number;
  readonly startMs: number;
  readonly bytes: number;
}

async function withCache<T>({ configFile, s3 }: Lab, work: () => Promise<T>): Promise<T> {
  await appendFile(configFile, `snapshotCache: s3://${s3.bucket}/cache\n`);
  const result = await work();
  await writeFile(configFile, (await readFile(configFile, 'utf8')).replace(/^snapshotCache:.*\n/m, ''));
  return result;
}

async function restoreAndCount(lab: Lab, sends: number): Promise<Restored> {
  await wipe(lab);
  const restored = await measureRestore(lab, 'bench');
  const query = "SELECT count(*) AS sends FROM sys_invocation_status WHERE status = 'scheduled'";
  const { rows } = (await post(`${lab.admin}/query`, JSON.stringify({ query }))) as {
    rows: { sends: number }[];
  };
  if (rows[0]?.sends !== sends) throw new Error(`${rows[0]?.sends} of ${sends} delayed sends were restored`);
  return restored;
}

async function measureRound(lab: Lab, sends: number, resetLineage: () => Promise<void>): Promise<Round> {
  const { sandbox, s3 } = lab;
  await resetLineage();
  const cached = await withCache(lab, () => restoreAndCount(lab, sends));
  await resetLineage();
  const restored = await restoreAndCount(lab, sends);
  await sandbox('kill', 'n1');
  const download = await measureDownload(s3);
  const startMs = await timed(() => Promise.all([sandbox('start', 'n1'), awaitState(lab)]));
  await sandbox('kill', 'n1');
  return { ...restored, cached, startMs, ownMs: await measureOwnRecovery(lab), ...download };
}

async function measureDownload(s3: S3Peer): Promise<Pick<Round, 'downloadMs' | 'hashingMs' | 'bytes'>> {
  const bucket = await openS3Repository(`s3://${s3.bucket}`, s3);
  const keys = await listed(bucket, 'dr/restate-bases/', (key) => (key.endsWith('.chunk') ? key : undefined));
  await bucket.close();
  let bytes = 0;
  const write = (chunk: Buffer, _: unknown, done: () => void): void => {
    bytes += chunk.length;
    done();
  };
  const download = (consume: (body: Readable) => Promise<unknown>): Promise<number> =>
    timed(() =>
      TaskPool.each(keys, 4, async (Key) => {
        const { Body } = await s3.client.send(new GetObjectCommand({ Bucket: s3.bucket, Key }));
        await consume(Body as Readable);
      }),
    );
  const downloadMs = await download((body) => pipeline(body, new Writable({ write })));
  const hashingMs = await download((body) => pipeline(body, createHash('sha256').resume()));
  return { downloadMs, hashingMs, bytes };
}
