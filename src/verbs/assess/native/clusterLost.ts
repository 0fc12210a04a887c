import { isRunningUnseen } from '../../../core/evidence.ts';
import type { ClusterState } from '../../../core/findings/clusterState.ts';
import type { Finding } from '../../../core/findings/finding.ts';
import { listed } from '../../../core/logNames.ts';
import type { Assessment } from '../result.ts';

/** Recommends the restore point if the MetaStore is empty and no server holds a loglet. */
export function findClusterLost(
  { observation, unreadable, servers }: ClusterState,
  point: Assessment['restorePoint'],
): Finding[] {
  if (point === undefined || !observation.registerReadable) return [];
  if (observation.registers.length > 0 || unreadable.size > 0) return [];
  const answers = observation.servers.map(({ answer }) => answer);
  const holdsData = answers.some(
    (answer) => answer.kind === 'answered' && answer.loglets.length + answer.damaged.length > 0,
  );
  if (holdsData || observation.servers.some((server) => isRunningUnseen(server))) return [];
  const unheard = [...servers].flatMap(([id, { state }]) =>
    state === 'unreachable' || state === 'foreign' ? id : [],
  );
  // The reachable servers may just be spares, which hold no loglets. So if some servers are unreachable, a total loss
  // is reported only if the reachable ones have new disks.
  const hasOnlyNewDisks =
    answers.some(({ kind }) => kind === 'unadmitted') && answers.every(({ kind }) => kind !== 'answered');
  if (unheard.length > 0 && !hasOnlyNewDisks) return [];
  const mayReturn =
    unheard.length === 0 ? '' : ` ${listed(unheard)} did not answer, and may still hold entries.`;
  return [
    {
      code: 'CLUSTER_LOST',
      message: `The MetaStore is empty, and no reachable server holds an entry.${mayReturn} The repository has restore point ${point.name ?? point.id}. If the old disks are gone, set up a cluster with a new id and the same repository, and restore the point there: \`vlog-dr restore --to ${point.id} --config new.yaml\`. Entries appended after the point are not in it.`,
    },
  ];
}
