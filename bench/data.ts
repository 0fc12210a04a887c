import { randomBytes } from 'node:crypto';
import { appendFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { paginateListObjectsV2 } from '@aws-sdk/client-s3';
import { sumBy } from '../src/core/compare.ts';
import { lastSegment } from '../src/core/native/chain.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster, LOG } from './harness/cluster.ts';
import { type Cost, measureCost } from './harness/cost.ts';
import { configureRepository, inBucket, MIB } from './harness/dataPeers.ts';
import { createEvent } from './harness/events.ts';
import { measureCheckFloor } from './harness/floor.ts';
import { atMost, compare } from './harness/lines.ts';
import { single } from './harness/measure.ts';
import { listUninstalled, runProgram, vlogDr } from './harness/programs.ts';
import { initRestic } from './harness/restic.ts';
import { type S3Peer, startS3WithTls } from './harness/s3Peer.ts';

const GOAL = {
  storedBytes: { most: 1.2 },
  backupCpu: { most: 2 },
  checkCpu: { most: 1.3 },
  restoreCpu: { most: 3 },
  restoreMb: 400,
};
const NEWLINE = Buffer.from('\n');

interface Content {
  readonly name: string;
  readonly createEntry: (index: number) => Buffer;
  readonly storedBytes?: typeof GOAL.storedBytes;
}

const CONTENTS: readonly Content[] = [
  { name: 'JSON events', createEntry: createEvent, storedBytes: GOAL.storedBytes },
  { name: 'random bytes', createEntry: () => randomBytes(4_096) },
];

/**
 * Backs up a log with vlog-dr, and a file of the same entries with restic. Both encrypt, both reach the same S3
 * server over TLS, and both restores must reproduce that file.
 */
export const data: Benchmark = {
  name: 'data',
  async run(setting) {
    const missing = listUninstalled('minio', 'restic');
    if (missing.length > 0) return { lines: [], missing };
    const s3 = await startS3WithTls(setting);
    const mebibytes = setting.sizeMib ?? (setting.quick ? 2 : 1_024);
    const lines: Line[] = [];
    for (const content of CONTENTS) lines.push(...(await measure(setting, s3, content, mebibytes)));
    return { lines, notes: [`Each log holds ${mebibytes.toLocaleString('en')} MiB.`] };
  },
};

async function measure(setting: Setting, s3: S3Peer, content: Content, mebibytes: number): Promise<Line[]> {
  const { dir, say } = setting;
  const { name } = content;
  const [original, restored] = [join(dir, 'entries'), join(dir, 'restored')];
  // A backup reads only one copy of each entry, so more copies would only prolong the setup.
  const cluster = await BenchCluster.up(setting, 'cluster', '--servers', '3', '--nodeset-size', '1');
  say(`${name}: writing ${mebibytes} MiB`);
  const holders = await fillSegment(cluster, original, content, mebibytes);
  const storage = inBucket(s3);
  const config = ['--config', await configureRepository(cluster, storage, 'encrypted')];
  // This creates the repository, as `restic init` does.
  await vlogDr(['backup', '--no-data', ...config]);
  const restic = await initRestic(setting, s3, 'restic');

  say(`${name}: backing up`);
  const backup = await measureCost(() => vlogDr(['backup', ...config]), await cluster.listPids());
  const resticBackup = await measureCost(() => restic('backup', original));
  const [stored, resticStored] = [await measureStored(s3, 'encrypted'), await measureStored(s3, 'restic')];

  say(`${name}: checking`);
  const check = await measureCost(() => vlogDr(['backups', 'verify', ...config]));
  const resticCheck = await measureCost(() => restic('check', '--read-data'));
  const floor = { cpuMs: await measureCheckFloor(s3, 'encrypted', original) };

  say(`${name}: restoring`);
  await cluster.sandbox('wipe', ...holders);
  let peakMb = 0;
  const restore = await measureCost(async () => {
    const applied = await vlogDr(['restore', LOG, '--apply', '--yes', ...config]);
    const read = await vlogDr(['log', 'read', LOG, ...config], { stdoutFile: restored });
    peakMb = Math.max(applied.residentMb, read.residentMb);
  });
  await runProgram('cmp', [original, restored]);
  await rm(restored);
  const resticRestore = await measureCost(() => restic('restore', 'latest', '--target', restored));
  await runProgram('cmp', [original, join(restored, original)]);

  await cluster.sandbox('down', '--delete');
  for (const path of [original, restored]) await rm(path, { recursive: true });
  for (const repository of ['encrypted', 'restic']) await storage.remove(repository);

  const rate = ({ ms }: Cost) => single((1_000 * mebibytes) / ms, 'MiB/s');
  const cpu = ({ cpuMs }: Pick<Cost, 'cpuMs'>) => single(cpuMs / 1_000, 's');
  return [
    compare(`${name}: stored size`, stored, ['restic', resticStored], content.storedBytes),
    compare(`${name}: backup`, rate(backup), ['restic', rate(resticBackup)]),
    compare(`${name}: backup, CPU time`, cpu(backup), ['restic', cpu(resticBackup)], GOAL.backupCpu),
    compare(`${name}: \`backups verify\`, CPU time`, cpu(check), ['restic', cpu(resticCheck)]),
    compare(
      `${name}: \`backups verify\`, against the floor`,
      cpu(check),
      ["Node's floor", cpu(floor)],
      GOAL.checkCpu,
    ),
    compare(`${name}: restore to a file`, rate(restore), ['restic', rate(resticRestore)]),
    compare(`${name}: restore, CPU time`, cpu(restore), ['restic', cpu(resticRestore)], GOAL.restoreCpu),
    atMost(`${name}: restore, peak memory`, single(peakMb, 'MB'), GOAL.restoreMb),
  ];
}

/**
 * Writes the same entries to the log and, as `log read` prints them, to a file. Then it moves the log to other
 * servers, and returns the servers that hold the entries.
 */
async function fillSegment(
  cluster: BenchCluster,
  file: string,
  content: Content,
  mebibytes: number,
): Promise<string[]> {
  const log = cluster.log();
  for (const entries of createBatches(content, mebibytes)) {
    const lines = Buffer.concat(entries.flatMap((entry) => [entry, NEWLINE]));
    const [{ outcome }] = await Promise.all([log.append(entries), appendFile(file, lines)]);
    if (outcome !== 'acknowledged') throw new Error(`the outcome of an append is ${outcome}`);
  }
  const chain = await log.chain();
  if (chain.segments.length > 1) throw new Error('the log moved to another server while it was being filled');
  const holders = lastSegment(chain).nodeset.map(({ serverId }) => serverId);
  await log.reconfigure({ exclude: holders });
  return holders;
}

/** Yields batches of one mebibyte. */
function* createBatches({ createEntry }: Content, count: number): Iterable<Buffer[]> {
  let [index, bytes] = [0, 0];
  for (let batch = 1; batch <= count; batch += 1) {
    const entries: Buffer[] = [];
    while (bytes < batch * MIB) {
      const entry = createEntry(index++);
      entries.push(entry);
      bytes += entry.length;
    }
    yield entries;
  }
}

async function measureStored({ client, bucket }: S3Peer, repository: string) {
  let bytes = 0;
  for await (const page of paginateListObjectsV2({ client }, { Bucket: bucket, Prefix: `${repository}/` }))
    bytes += sumBy(page.Contents ?? [], ({ Size = 0 }) => Size);
  return single(bytes / MIB, 'MiB');
}
