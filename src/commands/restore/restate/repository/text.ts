import type { Output } from '../../../../cli/app.ts';
import { sumBy } from '../../../../core/compare.ts';
import { formatTime } from '../../../../core/moment.ts';
import { describeApplication } from '../../../../core/restate/application/applicationText.ts';
import { describeFailing } from '../../../../core/restate/application/failingInvocations.ts';
import { describeProducers } from '../../../../core/restate/application/producers.ts';
import { describeServices } from '../../../../core/restate/application/services.ts';
import {
  describePlannedPause,
  describeSubscriptions,
} from '../../../../core/restate/application/subscriptions.ts';
import { describeUnknownRelease } from '../../../../core/restate/nodes/compatibility.ts';
import type { CopyMapping, DeploymentMapping } from '../../../../core/restate/restore/target.ts';
import { formatReplication } from '../../../../core/restate/values.ts';
import { durationText, listOf, plural, truncateLines } from '../../../../core/text.ts';
import { HAS_LATER_WORK } from '../../../../engines/restate/moments/select.ts';
import { describeUnconfirmed } from '../../../../engines/restate/observe/tails.ts';
import { describeReplacement, endingText, pointTitle, titleOf } from '../../../../plans/text.ts';
import { bytesText } from '../../../../system/progress.ts';
import { describeReplayedEdits, RENAMED, type RestoreClusterPlan, type RestoredCluster } from './draft.ts';

const PROOFS = {
  barrier: 'proven. All logs were paused at this cut.',
  messages:
    'proven. The records show that no message between partitions is lost or received ' +
    'without having been sent.',
} as const;

function describeVerdict({ verdict, proof, restate }: RestoreClusterPlan): string {
  if (proof === undefined) return 'UNPROVEN. The logs are cut by the times in their records.';
  return verdict === 'proven'
    ? PROOFS[proof]
    : `UNPROVEN. ${describeUnknownRelease(restate?.versions ?? [])}`;
}

export function replacesOriginal({ copy, problems }: RestoreClusterPlan): boolean {
  return !copy && !problems.some((problem) => problem.startsWith(RENAMED));
}

export function restoreClusterText(
  plan: RestoreClusterPlan,
  { isVerbose }: Pick<Output, 'isVerbose'>,
): string {
  const { at, point, nearestProven, source, nodes, logs } = plan;
  const moment =
    point === undefined ? formatTime(at) : `restore point ${pointTitle(point)}, ${formatTime(at)}`;
  return listOf(
    titleOf(plan, `restore ${plan.copy ? 'a copy ' : ''}from the repository to ${moment}`),
    `Verdict: ${describeVerdict(plan)}`,
    plan.unread !== undefined && 'INCOMPLETE: the old nodes may hold later work, which was not archived.',
    nearestProven !== undefined &&
      `The nearest proven cut is ${durationText(at - nearestProven)} earlier, ` +
        `at ${formatTime(nearestProven)}. --nearest-proven restores it.`,
    replacesOriginal(plan) && describeReplacement([plan.replaces ?? plan.cluster.id]),
    plan.replaces !== undefined &&
      `The configuration names cluster ${plan.cluster.id}, but the restored cluster replaces cluster ${plan.replaces}.`,
    source.fingerprint !== plan.cluster.id && `The data is that of cluster ${source.fingerprint}.`,
    plan.replaces !== undefined &&
      plan.replaces !== source.fingerprint &&
      `None of the work of cluster ${plan.replaces} is restored.`,
    plan.restate?.versions[0] !== undefined &&
      `The old nodes ran Restate ${plan.restate.versions.join(' and ')}.`,
    nodes.length > 0 && `New nodes: ${nodes.map(({ address }) => address).join(', ')}`,
    ...(isVerbose ? logs.map(describePartition) : [summarizePartitions(logs)]),
    ...(plan.copy ? describeCopy(plan.copy) : describeServices(plan.services)),
    ...describePlannedPause(plan.subscriptions ?? []),
    ...describeProducers(plan.producers, at),
    ...endingText(plan),
  ).join('\n');
}

function describePartition({ logId, from, end, snapshotBytes }: RestoreClusterPlan['logs'][number]): string {
  const snapshot = from > 1n ? `a snapshot of ${bytesText(snapshotBytes)}, then ` : '';
  return `  partition ${logId}: ${snapshot}${plural(end - from, 'record')}`;
}

function summarizePartitions(logs: RestoreClusterPlan['logs']): string {
  const bytes = sumBy(logs, ({ from, snapshotBytes }) => (from > 1n ? snapshotBytes : 0));
  const records = sumBy(logs, ({ from, end }) => Number(end - from));
  const snapshots = bytes > 0 ? `${bytesText(bytes)} of snapshots and ` : '';
  return `Data: ${snapshots}${plural(records, 'record')} in ${plural(logs.length, 'partition')}.`;
}

function describeCopy({ deployments, kafkaClusters }: CopyMapping): string[] {
  const describe = (kind: string, flag: string, { id, from, to }: DeploymentMapping): string => {
    const name = from === undefined ? id : `${id} (${from})`;
    const outcome = to === undefined ? `left out; ${flag} ${id}=ADDRESS keeps it` : `mapped to ${to}`;
    return `  ${kind} ${name}: ${outcome}`;
  };
  return [
    'The copy has only the deployments and subscriptions that are mapped. The repository is only read.',
    ...truncateLines(deployments.map((one) => describe('deployment', '--map-deployment', one))),
    ...truncateLines(kafkaClusters.map((one) => describe('Kafka cluster', '--map-kafka', one))),
  ];
}

export const COPY_ADVICE =
  'Register the deployments that the copy still needs with `restate deployments register`.';

export function restoredClusterText(
  plan: RestoreClusterPlan,
  restored: RestoredCluster,
  configFile: string,
): string {
  const { partitions, replication, application } = restored;
  const silent = partitions.filter(({ writable }) => !writable);
  return listOf(
    `${silent.length === 0 && plan.unread === undefined ? 'OK' : 'WARN'}: the ${plan.copy ? 'copy' : 'cluster'} is restored to ` +
      `${formatTime(plan.at)}, with replication ${formatReplication(replication)}.`,
    `${partitions.length - silent.length} of ${plural(partitions.length, 'partition')} ` +
      `${silent.some(({ isUnknown }) => isUnknown) ? 'were seen to ' : ''}answer calls.`,
    ...truncateLines(
      silent.map(
        ({ logId, ...why }) => `  Partition ${logId} ${describeUnconfirmed(why, 'does not answer yet')}.`,
      ),
    ),
    silent.some(({ isUnknown }) => !isUnknown) &&
      plan.destination !== undefined &&
      `Check that every node can read its snapshots from ${plan.destination}.`,
    plan.problems.find((problem) => problem.startsWith(HAS_LATER_WORK)),
    ...(plan.unread ?? []).map((problem) => `WARN: ${problem}`),
    ...describeApplication(application),
    ...describeFailing(restored.failingInvocations),
    ...describeReplayedEdits(plan.replayedEdits ?? [], plan.at).map((problem) => `WARN: ${problem}`),
    ...describeIdentity(plan, restored, configFile),
    ...describeProducers(plan.producers, plan.at),
    ...describeSubscriptions(restored.pausedSubscriptions ?? []),
    plan.subscriptions !== undefined &&
      restored.pausedSubscriptions === undefined &&
      'PAUSED: the Kafka subscriptions deliver no events until you resume them.',
  ).join('\n');
}

function describeIdentity(
  plan: RestoreClusterPlan,
  { fingerprint, configUpdated, backedUp }: RestoredCluster,
  configFile: string,
): string[] {
  if (plan.copy !== undefined)
    return [
      `The copy has the fingerprint ${fingerprint}. ` +
        `${configFile} still names the original, so the same command can restore the next copy.`,
      'To back up the copy, give it a configuration and a repository of its own.',
    ];
  return listOf(
    `The cluster has the new fingerprint ${fingerprint}` +
      `${configUpdated ? `, which is now in ${configFile}` : ''}.`,
    `Set \`cluster.fingerprint\` to it in every ${configUpdated ? 'other ' : ''}configuration ` +
      'of vlog-dr. A running follower then switches to the new cluster.',
    !backedUp &&
      `WARN: the new cluster has no backup, because ${plan.source.repository} could not be written. ` +
        'Run `vlog-dr restore-point create` with keys that can write.',
    !backedUp &&
      plan.destination === undefined &&
      `To restore an earlier moment again, set \`cluster.fingerprint\` back to ${plan.cluster.id}.`,
  );
}
