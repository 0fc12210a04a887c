import { randomFillSync } from 'node:crypto';
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { logId } from '../src/core/ids.ts';
import { backupData } from '../src/engines/native/backup/backupData.ts';
import { verifyData } from '../src/engines/native/backup/verifyBackups.ts';
import { openFileRepository } from '../src/repository/backends/file.ts';
import { LogArchive } from '../src/repository/native/data/logArchive.ts';
import { Snapshots } from '../src/repository/native/snapshots/snapshots.ts';
import type { Repository } from '../src/repository/repository.ts';
import { PrivateKey } from '../src/repository/signed/key.ts';
import { SignedRepository } from '../src/repository/signed/signedRepository.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster, LOG } from './harness/cluster.ts';
import { interleaved, type Work } from './harness/measure.ts';

const BATCH = 256;
const ENTRY_BYTES = 4_096;

/**
 * Measures the cost of signing and verification with a directory repository. With a remote repository, the
 * relative cost would be smaller.
 */
export const signing: Benchmark = {
  name: 'signing',
  async run(setting) {
    const cluster = await BenchCluster.reusable(setting, 'one');
    const reconfigurations = await compared(setting, 'a reconfiguration with its snapshot', async (open) => {
      const { cluster: parts } = cluster.connection;
      const repository = await open();
      const snapshots = new Snapshots({ ...parts, repository, writtenBy: 'bench' });
      const repositoryId = await snapshots.ensureRepositoryIdentity();
      const policy = { ...parts.policy, snapshots: { mode: 'required', repositoryId } } as const;
      const log = await cluster.create(logId(parts.random.ulid()), { snapshots, policy });
      return { rounds: 60, run: () => log.reconfigure() };
    });
    const mebibytes = setting.sizeMib ?? (setting.quick ? 1 : 256);
    await fill(cluster, mebibytes);
    const { clusterId } = cluster.connection.cluster;
    const backups = await compared(setting, `a backup of ${mebibytes} MiB`, async (open) => {
      let archive: LogArchive;
      const before = async () => {
        archive = new LogArchive({ repository: await open(), clusterId });
      };
      const run = () => backupData({ cluster: cluster.connection.cluster, archive }, [LOG]);
      return { rounds: 15, before, run };
    });
    const reads = await compared(setting, `what a restore reads and checks of it`, async (open) => {
      const repository = await open();
      const archive = new LogArchive({ repository, clusterId });
      await backupData({ cluster: cluster.connection.cluster, archive }, [LOG]);
      return { rounds: 15, run: () => verifyData(new LogArchive({ repository, clusterId }), LOG, undefined) };
    });
    return { lines: [reconfigurations, backups, reads] };
  },
};

async function fill(cluster: BenchCluster, mebibytes: number): Promise<void> {
  const log = cluster.log();
  for (let written = 0; written < mebibytes * 1_048_576; written += BATCH * ENTRY_BYTES)
    await log.append(Array.from({ length: BATCH }, () => randomFillSync(Buffer.alloc(ENTRY_BYTES))));
  await log.reconfigure();
}

type Prepared = Omit<Work, 'name'> & { readonly rounds: number };

/** Runs the same work with a signed and an unsigned repository. `open` returns a new repository each time. */
async function compared(
  { dir, quick }: Setting,
  what: string,
  prepare: (open: () => Promise<Repository>) => Promise<Prepared>,
): Promise<Line> {
  const plain = async () =>
    await openFileRepository(pathToFileURL(await mkdtemp(join(dir, 'repository-'))).href);
  const { key } = PrivateKey.generate();
  const signed = async () => new SignedRepository(await plain(), { trusted: [key], own: key });
  const [ours, peer] = [await prepare(signed), await prepare(plain)];
  const works = [
    { name: 'signed', ...ours },
    { name: 'unsigned', ...peer },
  ];
  const found = await interleaved(works, { rounds: quick ? 1 : ours.rounds });
  const [withKeys, without] = [found.get('signed'), found.get('unsigned')];
  if (withKeys === undefined || without === undefined) throw new Error('nothing was measured');
  const ratio = withKeys.median / without.median;
  return {
    what,
    ours: withKeys,
    peer: { name: 'unsigned', measured: without },
    ratio,
  };
}
