import { randomFillSync } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { compileTemporarily } from '../.build/compile.js';
import { type Chain, identityOf } from '../src/core/chain.ts';
import type { Benchmark, Line, Outcome, Setting } from './harness/benchmark.ts';
import { BenchCluster, LOG } from './harness/cluster.ts';
import {
  configureRepository,
  dataFile,
  inBucket,
  inDirectory,
  MIB,
  Restic,
  type Storage,
} from './harness/dataPeers.ts';
import { interleaved, perSecond, statisticsOf, type Work } from './harness/measure.ts';
import { findProgram, HOW_TO_GET, runProgram, vlogDr } from './harness/programs.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const ENTRY_BYTES = 4_096;
const BATCH = MIB / ENTRY_BYTES;
const ROUNDS = 5;
/** The rates are multiples of restic's. */
const GOAL = { backupRate: 1.5, restoreRate: 1, restoreMb: 400 };
const READER = await compileTemporarily('bench/harness/readLog.ts');

/** A log whose entries are all in its first segment, and a file of the same size for restic. */
interface Stage {
  readonly cluster: BenchCluster;
  readonly mebibytes: number;
  readonly file: string;
  readonly storages: readonly Storage[];
}

/** Times the whole `backup --data` command, into a repository that does not exist yet. */
export const dataBackup: Benchmark = {
  name: 'data-backup',
  async run(setting) {
    const stage = await fillLog(setting);
    const lines: Line[] = [];
    for (const storage of stage.storages) {
      const works: Work[] = [];
      for (const name of listKinds(setting)) {
        let config = '';
        works.push({
          name,
          before: async () => {
            config = await configureRepository(stage.cluster, storage, name);
          },
          run: () => backUp(config, stage),
          after: () => storage.remove(name),
        });
      }
      const restic = findRestic(setting, storage);
      if (restic !== undefined)
        works.push({
          name: 'restic',
          before: () => restic.reset(),
          run: () => restic.run('backup', stage.file),
        });
      lines.push(...(await compare(setting, { ...stage, storage }, works, GOAL.backupRate)));
    }
    return toOutcome(lines, stage, []);
  },
};

/**
 * Times `restore --apply` after all servers of the segment are lost, and then a program that reads every
 * entry.
 */
export const dataRestore: Benchmark = {
  name: 'data-restore',
  async run(setting) {
    const stage = await fillLog(setting);
    const { cluster } = stage;
    const backups = [];
    for (const storage of stage.storages) backups.push(await backUpAll(setting, stage, storage));
    const lost = await cluster.log().chain();
    await cluster.sandbox('wipe', ...(lost.segments[0]?.nodeset ?? []).map(({ serverId }) => serverId));
    const lines: Line[] = [];
    const peaks: number[] = [];
    const target = join(setting.dir, 'restored');
    for (const { storage, configs, restic } of backups) {
      const works: Work[] = configs.map(({ name, config }) => ({
        name,
        run: async () => void peaks.push(await restoreAndRead(config, stage)),
        after: () => undoRestore(cluster, lost, config),
      }));
      if (restic !== undefined)
        works.push({
          name: 'restic',
          run: () => restic.run('restore', 'latest', '--target', target),
          after: () => rm(target, { recursive: true }),
        });
      lines.push(...(await compare(setting, { ...stage, storage }, works, GOAL.restoreRate)));
    }
    const ours = await statisticsOf(peaks, 'MB');
    const goal = { says: `≤ ${GOAL.restoreMb} MB`, met: ours.max <= GOAL.restoreMb };
    return toOutcome([...lines, { what: 'peak memory of the command or the reader', ours, goal }], stage, [
      'The plan reads all data. The reader discards the entries, and restic writes a file.',
    ]);
  },
};

function listKinds({ goalsOnly }: Setting): ('plain' | 'encrypted')[] {
  return goalsOnly ? ['encrypted'] : ['plain', 'encrypted'];
}

async function fillLog(setting: Setting): Promise<Stage> {
  const mebibytes = setting.sizeMib ?? (setting.quick ? 1 : 1_024);
  const storages = [inDirectory(setting)];
  if (s3Missing().length === 0) storages.push(inBucket(await startS3(setting)));
  const cluster = await BenchCluster.up(setting, 'one', '--servers', '6');
  const log = cluster.log();
  setting.say(`writing ${mebibytes} MiB`);
  for (let written = 0; written < mebibytes; written += 1)
    await log.append(Array.from({ length: BATCH }, () => randomFillSync(Buffer.alloc(ENTRY_BYTES))));
  const [first] = (await log.chain()).segments;
  await log.reconfigure({ exclude: first?.nodeset.map(({ serverId }) => serverId) ?? [] });
  return { cluster, mebibytes, storages, file: await dataFile(setting, mebibytes) };
}

/** A quick run skips restic, which takes seconds to choose its key, however little data there is. */
function findRestic({ quick }: Setting, storage: Storage): Restic | undefined {
  return quick ? undefined : Restic.find(storage);
}

async function backUp(config: string, { mebibytes }: Stage): Promise<void> {
  const { stdout } = await vlogDr(['backup', '--data', '--json', '--config', config]);
  const sentBytes = Number(/"sentBytes": (\d+)/.exec(stdout)?.[1]);
  if (!(sentBytes >= mebibytes * MIB)) throw new Error(`the backup did not send everything: ${stdout}`);
}

async function backUpAll(setting: Setting, stage: Stage, storage: Storage) {
  setting.say(`backing up ${storage.label}`);
  const configs = [];
  for (const name of listKinds(setting)) {
    const config = await configureRepository(stage.cluster, storage, name);
    await backUp(config, stage);
    configs.push({ name, config });
  }
  const restic = findRestic(setting, storage);
  await restic?.reset();
  await restic?.run('backup', stage.file);
  return { storage, configs, restic };
}

/** Returns the larger peak memory of the two processes. */
async function restoreAndRead(config: string, { mebibytes }: Stage): Promise<number> {
  const restore = await vlogDr(['restore', LOG, '--apply', '--yes', '--config', config]);
  const reader = await runProgram(process.execPath, [READER, config, LOG]);
  if (Number(reader.stdout) !== mebibytes * MIB) throw new Error(`${reader.stdout} bytes were read`);
  return Math.max(restore.residentMb, reader.residentMb);
}

/** Takes the archive out of the chain again, so that the next round has the same work to do. */
async function undoRestore(cluster: BenchCluster, lost: Chain, config: string): Promise<void> {
  const { metaStore } = cluster.connection.cluster;
  const restored = await metaStore.get(LOG);
  if (restored === undefined) throw new Error('the register is empty');
  await metaStore.compareAndSet(LOG, identityOf(restored), { ...lost, version: restored.version + 1 });
  // The cached chain and the newest snapshot would still name the archive.
  await rm(`${config}.state`, { recursive: true });
  await vlogDr(['backup', '--config', config]);
}

/** Compares throughput, so a higher ratio is better. */
async function compare(
  setting: Setting,
  { mebibytes, storage }: Stage & { readonly storage: Storage },
  works: readonly Work[],
  leastRatio: number,
): Promise<Line[]> {
  setting.say(`measuring ${storage.label}`);
  const found = await interleaved(works, { rounds: setting.quick ? 1 : ROUNDS });
  const rates = new Map([...found].map(([name, times]) => [name, perSecond(times, mebibytes, 'MiB')]));
  const restic = rates.get('restic');
  return listKinds(setting).map((name): Line => {
    const ours = rates.get(name);
    if (ours === undefined) throw new Error('nothing was measured');
    const what = name === 'plain' ? storage.label : `${storage.label}, signed and encrypted`;
    if (restic === undefined) return { what, ours };
    const ratio = ours.median / restic.median;
    const goal = { says: `≥ ${leastRatio} ×`, met: ratio >= leastRatio };
    return {
      what,
      ours,
      peer: { name: 'restic', measured: restic },
      ratio,
      ...(name === 'encrypted' && { goal }),
    };
  });
}

function toOutcome(lines: readonly Line[], { mebibytes }: Stage, notes: readonly string[]): Outcome {
  const noRestic = findProgram('restic') === undefined ? [HOW_TO_GET.restic ?? 'restic'] : [];
  return {
    lines,
    missing: [...s3Missing(), ...noRestic],
    notes: [
      `The log has ${mebibytes} MiB of random entries of 4 KiB. restic gets one random file.`,
      ...notes,
    ],
  };
}
