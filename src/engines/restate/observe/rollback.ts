import { ignorePortError } from '../../../core/errors.ts';
import { listGivenUp } from '../../../core/restate/logs/endLog.ts';
import type { RebuiltSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import type { SetEvidence } from '../../../core/restate/rebuild/setEvidence.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import { CHAINS } from '../../../core/restate/values.ts';
import type { RestateCluster } from '../cluster.ts';

/**
 * Returns the last moment before a rebuild took the partitions back to different moments, or `undefined` if the
 * logs do not show one. That rebuild wrote fillers in the name of a lost node, and dated them with its own time.
 */
export async function findMomentBeforeRollback(
  cluster: RestateCluster,
  { sets, stored }: SetEvidence,
  { nodes, logs }: RebuiltSet,
): Promise<number | undefined> {
  const givenUp = listGivenUp(nodes, newestCopy(CHAINS, sets)?.set.chains);
  const isKnown = (id: number): boolean => !givenUp.has(id) && nodes.some((node) => node.id === id);
  let newest: number | undefined;
  for (const { segments } of logs) {
    const fillers = segments.findLast(
      ({ segment }) =>
        segment.kind === 'replicated' &&
        !isKnown(segment.sequencer.id) &&
        !segment.nodeset.includes(segment.sequencer.id) &&
        segment.nodeset.every(isKnown),
    )?.segment;
    if (fillers?.kind !== 'replicated') continue;
    for (const [address, copies] of stored) {
      const copy = copies.find(({ logletId, localTail }) => logletId === fillers.logletId && localTail > 1n);
      if (copy === undefined) continue;
      const range = { logletId: copy.logletId, from: copy.localTail - 1n, to: copy.localTail - 1n };
      const [record] = (await ignorePortError(() => cluster.records.read(address, range)))?.records ?? [];
      if (record !== undefined) newest = Math.max(newest ?? 0, record.createdAt - 1);
    }
  }
  return newest;
}
