import { lastSegment } from '../../../src/core/native/chain.ts';
import { separateStripes } from '../../../src/core/native/stripes.ts';
import type { MixedCluster } from './cluster.ts';

/**
 * Models a client of a release up to 3c403f12, which cannot parse a nodeset with separate stripes. It reads
 * the register, seals the last loglet, and finds that loglet's descriptor in the replies. If it can parse the
 * register but not the descriptor, it has sealed a log that it cannot continue.
 */
export function checkOldClient(cluster: MixedCluster): void {
  const { world } = cluster;
  const chain = cluster.chain();
  if (chain.segments.some(({ nodeset }) => separateStripes(nodeset) !== undefined)) return;
  const { logletId } = lastSegment(chain);
  const unreadable = world
    .serverList()
    .flatMap(({ disk }) => disk.descriptors.get(logletId)?.lineage ?? [])
    .find(({ nodeset }) => separateStripes(nodeset) !== undefined);
  if (unreadable !== undefined)
    world.oracle.violate(
      'an old client continues the log, or fails before it seals',
      `it can parse version ${chain.version}, but not ${unreadable.logletId} in the lineage of ${logletId}`,
    );
}
