import { signedRepository } from '../../src/engines/common/signing.ts';
import { openLog, requireRepository } from '../../src/engines/native/connection.ts';
import { memberIds, openSandbox } from '../../src/lab/sandbox/layout.ts';
import { systemClock } from '../../src/system/machine.ts';
import { withMethods } from '../../src/system/ports.ts';
import { connectTo as connectToStore, MeteredRepository } from '../../test/support/meteredBucket.ts';
import type { Setting } from './benchmark.ts';
import { BenchCluster, connectTo, LOG } from './cluster.ts';
import { CountingS3 } from './countingS3.ts';
import { configureRepository } from './dataPeers.ts';
import { generateArchive, type History } from './generatedArchive.ts';

/** Three running servers with empty disks, and a bucket with the archive of their log. */
export interface LostCluster {
  readonly s3: CountingS3;
  readonly cluster: BenchCluster;
  /** The arguments of the command that restores it. */
  readonly restore: readonly string[];
  readonly storedBytes: number;
  /** Connects a new client, and throws unless its append is acknowledged right after the history. */
  appendFirst(): Promise<void>;
  remove(): Promise<void>;
}

export async function loseCluster(setting: Setting, history: History): Promise<LostCluster> {
  const s3 = await CountingS3.start(setting);
  const cluster = await BenchCluster.up(setting, 'cluster', '--servers', '3');
  const config = await configureRepository(cluster, { describe: () => s3.repository }, 'encrypted');
  await cluster.run('backup', '--no-data', '--config', config);
  const writer = await connectTo(config);
  const { archive, name } = requireRepository(writer.connection);
  // The archive is written without HTTP, which makes very many objects affordable. A catalogue is valid only under the URL for which it was written.
  const direct = withMethods(new MeteredRepository(connectToStore(s3.store), systemClock), {
    url: archive.repository.url,
  });
  const end = await generateArchive(
    archive.withRepository(await signedRepository(direct, writer.connection.config.repository.keys)),
    { clusterName: name, chain: await cluster.log().refresh() },
    history,
  ).finally(writer.disconnect);
  const members = memberIds(await openSandbox(cluster.dir));
  await cluster.sandbox('wipe', ...members);
  await cluster.sandbox('start', ...members);
  s3.takeCounts();
  return {
    s3,
    cluster,
    restore: ['restore', '--to', 'latest', '--apply', '--yes', '--config', config],
    storedBytes: s3.store.sizeBytes,
    async appendFirst() {
      const { connection, disconnect } = await connectTo(config);
      setting.defer(disconnect);
      const appended = await openLog(connection, LOG).append([Buffer.from('after the restore')]);
      if (appended.outcome !== 'acknowledged' || appended.positions[0] !== end)
        throw new Error(`the log did not continue at ${end}`);
    },
    async remove() {
      await cluster.sandbox('down', '--delete');
      s3.store.clear();
    },
  };
}
