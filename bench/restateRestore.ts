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
import type { Benchmark } from './harness/benchmark.ts';
import { compare } from './harness/lines.ts';
import { single, statisticsOf, timed } from './harness/measure.ts';
import { vlogDr } from './harness/programs.ts';
import {
  awaitState,
  describeRestore,
  fillPartitions,
  type Lab,
  markState,
  measureRestore,
  PARTITIONS,
  POLLING,
  post,
  type Restored,
  saveLineage,
  startLab,
  wipe,
} from './harness/restateLab.ts';
import { type S3Peer, s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = { most: 3 };
const MIB = 1024 * 1024;

/**
 * Measures `restore --to POINT` onto one empty Restate node, from the start of the command until the
 * application answers with its old state from every partition. The baseline downloads the same objects and
 * discards them, and restarts the restored node until it gives the same answers.
 */
export const restateRestore: Benchmark = {
  name: 'restate-restore',
  async run(setting) {
    if (s3Missing().length > 0) return { lines: [], missing: s3Missing() };
    const lab = await startLab(setting, await startS3(setting));
    const sends = setting.sizeMib ?? (setting.quick ? 8 : 1024);
    setting.say('filling the partitions');
    await markState(lab);
    await fillPartitions(lab.ingress, sends);
    setting.say('creating the restore point');
    await withCache(lab, () => createPoint(lab));
    const resetLineage = await saveLineage(setting, lab);
    const restore = async (): Promise<Restored> => {
      const restored = await restoreAndCount(lab, sends);
      setting.say(describeRestore(restored));
      return restored;
    };
    const [cached, baselines]: [number[], number[]] = [[], []];
    while (cached.length < (setting.quick ? 1 : 3)) {
      cached.push((await withCache(lab, restore)).answeredMs);
      baselines.push(await measureBaseline(lab, sends));
      await resetLineage();
    }
    const uncached = await restore();
    const peer = ["a download and a node's start", await statisticsOf(baselines)] as const;
    const size = `${sends.toLocaleString('en')} MiB`;
    return {
      lines: [
        compare(
          `${size} with \`snapshotCache\`, until the application answers`,
          await statisticsOf(cached),
          peer,
          GOAL,
        ),
        compare('without the cache, until the application answers', single(uncached.answeredMs), peer),
        { what: 'without the cache, until the command ends', ours: single(uncached.restore.ms) },
      ],
    };
  },
};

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

async function measureBaseline(lab: Lab, mebibytes: number): Promise<number> {
  await lab.sandbox('kill', 'n1');
  const downloadMs = await measureDownload(lab.s3, mebibytes);
  return downloadMs + (await timed(() => Promise.all([lab.sandbox('start', 'n1'), awaitState(lab)])));
}

async function measureDownload(s3: S3Peer, mebibytes: number): Promise<number> {
  const bucket = await openS3Repository(`s3://${s3.bucket}`, s3);
  const keys = await listed(bucket, 'dr/restate-bases/', (key) => (key.endsWith('.chunk') ? key : undefined));
  await bucket.close();
  let bytes = 0;
  const write = (chunk: Buffer, _: unknown, done: () => void): void => {
    bytes += chunk.length;
    done();
  };
  const ms = await timed(() =>
    TaskPool.each(keys, 4, async (Key) => {
      const { Body } = await s3.client.send(new GetObjectCommand({ Bucket: s3.bucket, Key }));
      await pipeline(Body as Readable, new Writable({ write }));
    }),
  );
  if (bytes < mebibytes * MIB) throw new Error(`the base holds only ${bytes} bytes`);
  return ms;
}
