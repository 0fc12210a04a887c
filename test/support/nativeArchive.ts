import { logId } from '../../src/core/ids.ts';
import { Archiver, type ArchiverOptions, type Round } from '../../src/engines/native/archive/archiver.ts';
import type { Cluster } from '../../src/engines/native/cluster.ts';
import { findArchivedMoment } from '../../src/repository/native/moments/moments.ts';
import { listNeeds } from '../../src/repository/native/resolve/needs.ts';
import { openResolver, toNativeCut } from '../../src/repository/native/resolve/open.ts';
import { toArray } from '../../src/system/concurrency.ts';
import type { World } from './cluster.ts';
import { type Layout, logEndingIn } from './logletKinds.ts';

/** Runs rounds until one records a moment, or returns the last of several that do not. */
export async function runUntilMoment(archiver: Archiver): Promise<Round> {
  for (let rounds = 1; ; rounds += 1) {
    await archiver.writer.clock.steady.sleep(1_000);
    const round = await archiver.runRound();
    if ((round.momentAt !== undefined && !round.hasMore) || rounds === 12) return round;
  }
}

/** Like `logEndingIn`, with an archiver that has recorded its first moment. */
export async function archivedLog(layout: Layout = 'native', difference: World = {}) {
  const world = await logEndingIn(layout, difference);
  const { archive, ops, cluster } = world;
  const startArchiver = (parts: Partial<Cluster> = {}, options: Partial<ArchiverOptions> = {}) =>
    new Archiver({ cluster: { ...ops, ...parts }, archive, writtenBy: 'a test' }, options);
  const archiver = startArchiver();
  await runUntilMoment(archiver);
  return {
    ...world,
    archiver,
    startArchiver,
    async archiveEntries(...texts: string[]): Promise<Round> {
      await world.append(...texts);
      return await runUntilMoment(archiver);
    },
    async createLog(name: string) {
      const log = cluster.client({ logId: logId(name), logServers: ops.logServers });
      await log.create({ clusterId: cluster.clusterId });
      return log;
    },
    listKeys: async (suffix: string) =>
      (await toArray(cluster.repository.list(''))).filter((key) => key.endsWith(suffix)),
    /** Returns the entries of each log at a moment, from the repository alone. */
    async readMoment(wanted: { readonly at?: number } = {}): Promise<Record<string, string[]>> {
      const { moment } = await findArchivedMoment(archive, wanted);
      if (moment === undefined) return {};
      const cut = toNativeCut(archive.clusterId, moment);
      const resolver = await openResolver(archive.repository, cut);
      const logs: Record<string, string[]> = {};
      for (const log of cut.logs) {
        logs[log.logId] = [];
        for (const need of listNeeds(log))
          for (const piece of (await resolver.resolve(need)).pieces)
            for (const { payload } of await resolver.read(need, piece))
              logs[log.logId].push(Buffer.from(payload).toString());
      }
      return logs;
    },
  };
}
