import { randomFillSync } from 'node:crypto';
import { Archiver } from '../src/engines/native/archive/archiver.ts';
import { openLog, requireRepository } from '../src/engines/native/connection.ts';
import { memberIds, openSandbox } from '../src/lab/sandbox/layout.ts';
import type { Benchmark, Setting } from './harness/benchmark.ts';
import { BenchCluster, connectTo, LOG } from './harness/cluster.ts';
import { configureRepository, inBucket, inDirectory, MIB, type Storage } from './harness/dataPeers.ts';
import { statisticsOf } from './harness/measure.ts';
import { vlogDr } from './harness/programs.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const ENTRY_BYTES = 4_096;
/** A follower closes a period every five minutes, and writes about two batches a second. */
const DAY = { periods: 288, openBatches: 300 };
const GOAL = { ms: 30_000, growth: 10 };

interface History {
  readonly mebibytes: number;
  readonly periods: number;
  readonly openBatches: number;
}

/** Times the way from running, empty servers to the first append, for a day of archive and for a tenth of it. */
export const totalLoss: Benchmark = {
  name: 'total-loss',
  async run(setting) {
    const storage = s3Missing().length === 0 ? inBucket(await startS3(setting)) : inDirectory(setting);
    const mebibytes = setting.sizeMib ?? (setting.quick ? 2 : 1_024);
    const day = { mebibytes, ...(setting.quick ? { periods: 10, openBatches: 3 } : DAY) };
    const tenth = { ...day, mebibytes: mebibytes / 10, periods: Math.round(day.periods / 10) };
    const short = await measure(setting, storage, tenth);
    const { time, memory } = await measure(setting, storage, day);
    const ratio = time.median / short.time.median;
    return {
      lines: [
        {
          what: `from empty servers to the first append, ${mebibytes} MiB`,
          ours: time,
          goal: { says: `≤ ${GOAL.ms / 1_000} s`, met: time.median <= GOAL.ms },
        },
        {
          what: 'ten times the history',
          ours: time,
          peer: { name: 'a tenth of it', measured: short.time },
          ratio,
          goal: { says: `≤ ${GOAL.growth} ×`, met: ratio <= GOAL.growth },
        },
        { what: 'peak memory of the restore', ours: memory },
      ],
      missing: s3Missing(),
      notes: [
        `One run for each size, onto three servers. The archive is ${storage.label}, signed and encrypted. ` +
          `It has ${day.periods} closed periods of random 4 KiB entries, written without waiting and with one ` +
          `moment each, and an open period of ${day.openBatches} batches.`,
      ],
    };
  },
};

async function measure(setting: Setting, storage: Storage, history: History) {
  const cluster = await BenchCluster.up(setting, `periods-${history.periods}`, '--servers', '3');
  const config = await configureRepository(cluster, storage, 'encrypted');
  await vlogDr(['backup', '--config', config]);
  setting.say(`archiving ${history.mebibytes} MiB`);
  await writeArchive(cluster, config, history);
  const { tail } = await cluster.log().checkTail();
  const members = memberIds(await openSandbox(cluster.dir));
  await cluster.sandbox('wipe', ...members);
  await cluster.sandbox('start', ...members);

  setting.say('restoring');
  const began = performance.now();
  const { residentMb } = await vlogDr(['restore', '--to', 'latest', '--apply', '--yes', '--config', config]);
  const { connection, disconnect } = await connectTo(config);
  setting.defer(disconnect);
  const log = openLog(connection, LOG);
  await log.append([Buffer.from('after the restore')]);
  const ms = performance.now() - began;
  if ((await log.checkTail()).tail !== tail + 1n) throw new Error(`the log did not continue at ${tail}`);
  await cluster.sandbox('down', '--delete');
  await storage.remove('encrypted');
  return { time: await statisticsOf([ms], 'ms'), memory: await statisticsOf([residentMb], 'MB') };
}

/** Leaves the last period open, as a follower does that dies with its cluster. */
async function writeArchive(
  bench: BenchCluster,
  config: string,
  { mebibytes, periods, openBatches }: History,
): Promise<void> {
  const { connection, disconnect } = await connectTo(config);
  const cluster = requireRepository(connection);
  const archiver = new Archiver({ cluster, archive: cluster.archive, writtenBy: 'bench' });
  const log = bench.log();
  const archive = async (entries: number): Promise<void> => {
    for (let left = entries; left > 0; left -= MIB / ENTRY_BYTES) {
      const length = Math.min(left, MIB / ENTRY_BYTES);
      await log.append(Array.from({ length }, () => randomFillSync(Buffer.alloc(ENTRY_BYTES))));
    }
    while ((await archiver.runRound({ isLast: true })).hasMore);
  };
  try {
    await archive(0);
    for (let period = 0; period < periods; period += 1) {
      await archive(Math.ceil((mebibytes * MIB) / periods / ENTRY_BYTES));
      await archiver.writer.close();
    }
    for (let batch = 0; batch < openBatches; batch += 1) await archive(1);
  } finally {
    archiver.abandon();
    await disconnect();
  }
}
