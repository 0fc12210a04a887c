import { ignorePortError } from '../../../core/errors.ts';
import type { CopyInfo } from '../../../core/findings/restate/clusterState.ts';
import { logletName } from '../../../core/restate/logs/loglets.ts';
import type { RebuiltSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import type { RebuiltSegment } from '../../../core/restate/rebuild/rebuiltLog.ts';
import { nodeIdAt, type SetEvidence } from '../../../core/restate/rebuild/setEvidence.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { RestateCluster } from '../../restate/cluster.ts';
import { checkRecords, type LocatedNode } from '../../restate/observe/verifyLog.ts';

const LOGLETS_AT_A_TIME = 8;

/**
 * Finds the loglets that have too few copies because a member has returned empty under its old id, which
 * `force-node-id` allows. A check of all records would burden the log-servers. But such a member lacks a
 * loglet's oldest record, so only the loglets in which that record is missing somewhere are checked.
 */
export async function findEmptiedMembers(
  cluster: RestateCluster,
  evidence: SetEvidence,
  rebuilt: RebuiltSet,
): Promise<CopyInfo['emptiedMembers']> {
  const nodes = rebuilt.nodes.map((node): LocatedNode => {
    const address = [...evidence.stored.keys()].find(
      (one) => nodeIdAt(evidence, rebuilt.nodes, one) === node.id,
    );
    return address === undefined ? { node } : { node, address };
  });
  const segments = rebuilt.logs.flatMap((log) => log.segments);
  const found = await TaskPool.each(segments, LOGLETS_AT_A_TIME, (one) => examine(cluster, one, nodes));
  return found.flat();
}

async function examine(
  cluster: RestateCluster,
  { segment, end, observed }: RebuiltSegment,
  nodes: readonly LocatedNode[],
): Promise<CopyInfo['emptiedMembers']> {
  if (segment.kind !== 'replicated' || observed === undefined) return [];
  const oldest = observed.trimPoint + 1n;
  const committedEnd = end ?? segment.base + observed.bounds.told - 1n;
  if (segment.base + oldest > committedEnd) return [];
  const request = { logletId: segment.logletId, from: oldest, to: oldest };
  const lacking = await Promise.all(
    nodes.map(async ({ node, address }) => {
      if (address === undefined || node.storageState !== 'read-write' || !segment.nodeset.includes(node.id))
        return [];
      const ranges = await ignorePortError(() => cluster.digest(address, request));
      return ranges?.every(({ state }) => state === 'missing') ? node.name : [];
    }),
  );
  const names = lacking.flat();
  if (names.length === 0) return [];
  const { thin, missing, silent } = await checkRecords(cluster, segment, committedEnd, nodes);
  // An unreachable member has a finding of its own.
  if (silent.length > 0 || thin.length + missing.length === 0) return [];
  return [{ loglet: logletName(segment.logletId), names }];
}
