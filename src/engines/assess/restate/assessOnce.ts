import { largest } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { Assessment } from '../../../core/findings/assessment.ts';
import { isFull } from '../../../core/findings/metaStore.ts';
import type { CopyInfo } from '../../../core/findings/restate/clusterState.ts';
import { judgeCluster, reportFindings, runRestateChecks } from '../../../core/findings/restate/findings.ts';
import { assessLog } from '../../../core/findings/restate/report.ts';
import { logId as asLogId } from '../../../core/ids.ts';
import { listVersions, type RegisterSet } from '../../../core/registerSet.ts';
import { copiesIn, listGivenUp, mostCopies } from '../../../core/restate/endLog.ts';
import { isLeaderKnown } from '../../../core/restate/rebuildPartitions.ts';
import { type RebuiltSet, rebuildSet } from '../../../core/restate/rebuildSet.ts';
import { nodeIdAt } from '../../../core/restate/setEvidence.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import { CHAINS, type Chains, EPOCH_PREFIX, nodeName, type Problem } from '../../../core/restate/values.ts';
import { judgeAppends, listRunning } from '../../../core/restate/workingCopies.ts';
import type { RestateContext } from '../../restate/context.ts';
import { observeRestate, type RestateObservation } from '../../restate/observe/observe.ts';
import { outdatedStore } from '../../restate/registers/cached.ts';
import { lastTestRestore, newestPoint } from '../backups.ts';
import { withRepository } from './clusterLost.ts';
import { assessCopies } from './copies.ts';
import { assessNodes } from './nodes.ts';
import { assessArchive, assessBackup } from './repository.ts';
import { describeStandby, findStandby } from './standby.ts';

export async function assessOnce(
  context: RestateContext,
): Promise<{ assessment: Assessment; observation: RestateObservation }> {
  const { clock } = context;
  const [observation, snapshotRepository, settings] = await Promise.all([
    observeForAssessment(context),
    context.cluster.snapshotRepository(),
    context.cluster.settings(),
  ]);
  const { evidence, store } = observation;
  const standby = await findStandby(context, observation.nodes);
  if (standby !== undefined)
    return { observation, assessment: describeStandby(context, observation, standby) };
  const answering = observation.nodes.flatMap(({ address, answer }) =>
    answer.kind === 'answered' ? [address] : [],
  );
  const rebuilt = rebuildSet(evidence);
  const fingerprint = rebuilt.identity?.fingerprint;
  const saved = await assessBackup(context, fingerprint, store.registers);
  const { lastVersion, behind, ageSeconds, last = null } = saved;
  const backup = { lastVersion, behind, ageSeconds, last };
  const point = await newestPoint(context.backups?.repository, fingerprint, clock.now());
  const tested = await lastTestRestore(
    context.backups?.repository,
    fingerprint ?? context.fingerprint,
    clock.now(),
  );
  const logs = await assessLogs(context.cluster, observation, rebuilt, backup);
  const nodeInfo = await assessNodes(context.cluster, observation, rebuilt, settings);
  const copyInfo = await assessCopies(context, { observation, rebuilt, logs, settings });
  const state = {
    metaStore: {
      kind: store.kind === 'builtin' ? 'restate' : store.kind,
      health: store.state === 'serves' ? store.health.health : ('lost' as const),
      members: store.health.members,
      problem: store.detail ?? null,
      registers: listVersions(store.registers),
    },
    logServers: nodeInfo.logServers,
    logs,
    partitions: assessPartitions(observation, rebuilt, copyInfo),
    // The archive is read after the logs, so that a trim during the assessment does not look like a gap.
    ...(await assessArchive(context, fingerprint ?? context.fingerprint, answering)),
  };
  const chains = newestCopy(CHAINS, evidence.sets)?.set.chains;
  const checked = runRestateChecks({
    ...state,
    ...point,
    ...tested,
    ...nodeInfo,
    ...copyInfo,
    saved,
    storeAccessFailure: store.accessFailure,
    givenUp: [...listGivenUp(rebuilt.nodes, chains)].map((id) => nodeName(rebuilt.nodes, id)),
    otherLoglets: rebuilt.logs.flatMap((log) => {
      const last = log.segments.at(-1)?.segment;
      return last?.kind === 'other' ? { logId: asLogId(String(log.logId)), kind: last.name } : [];
    }),
    staleEpochs: findStaleEpochs(evidence),
    leaderless: [...(evidence.answers ?? [])].flatMap(([id, { reason }]) =>
      reason === 'noLeader' ? id : [],
    ),
    snapshotRepository,
    outdated: await outdatedIn(context.cluster, observation),
    problems: [...rebuilt.problems.map(({ message }) => message), ...observation.damaged],
    appliedSchema: Math.max(0, ...(evidence.replicas ?? []).map(({ schemaVersion = 0 }) => schemaVersion)),
    isWithheld: chains?.isWithheld === true,
    waiting: waitingCopies(observation, rebuilt, chains),
    copies: {
      now: copiesIn(chains?.defaultReplication ?? {}),
      before: chains === undefined ? 0 : copiesIn(mostCopies(chains)),
    },
  });
  const findings = await withRepository(context, { observation, findings: checked });
  const assessment: Assessment = {
    cluster: {
      id: rebuilt.identity?.fingerprint.toString() ?? 'unknown',
      name: context.name,
      engine: 'restate',
      generation: null,
    },
    ...state,
    // The logs that such nodes report are empty or belong to another cluster, and their verdicts would
    // mislead.
    ...(findings.some(({ code }) => code === 'CLUSTER_LOST') && { logs: [], partitions: [] }),
    ...point,
    ...tested,
    takenAt: clock.now(),
    backup,
    snapshotRepository,
    ...reportFindings(findings),
    ...(isFull(state.metaStore) && { next: null }),
    verdict: judgeCluster(state.logServers, findings),
  };
  return { assessment, observation };
}

/** If no node has the chains, the logs are judged with the newest backup, as a rebuild would judge them. */
async function observeForAssessment(context: RestateContext): Promise<RestateObservation> {
  const extra = { backups: [], dataDirs: [], stated: { nodes: [] }, skipsRemoteDirectories: true };
  const live = await observeRestate(context, { ...extra, useRepository: false, limitsLogletRequests: true });
  const { sets, stored } = live.evidence;
  if (context.backups === undefined || stored.size === 0 || sets.some(({ chains }) => chains)) return live;
  return await observeRestate(context, { ...extra, useRepository: true });
}

/**
 * Nodes keep learning new versions while the store is read, so a store that seems out of date is read once
 * more.
 */
async function outdatedIn(
  { registers }: RestateContext['cluster'],
  { store, nodes, evidence }: RestateObservation,
): Promise<string | undefined> {
  const { table } = evidence.sets.find(({ source }) => source === 'store') ?? {};
  const lacks = (versions: ReadonlyMap<string, number>): string | undefined => {
    const without = table?.partitions.find(({ id }) => !versions.has(`${EPOCH_PREFIX}${id}`));
    // No node caches the epoch registers. A missing register starts again at the first epoch, and a node that
    // has seen a later epoch then stops itself.
    return without === undefined
      ? outdatedStore(versions, nodes)
      : `it has no ${EPOCH_PREFIX}${without.id}, and nodes stop themselves at the next leader change`;
  };
  if (store.state !== 'serves' || lacks(versionsIn(store.registers)) === undefined) return undefined;
  const versions = await ignorePortError(() => registers.versions());
  return versions && lacks(versions);
}

function versionsIn(registers: RegisterSet): ReadonlyMap<string, number> {
  return new Map(Object.entries(listVersions(registers)));
}

const NOT_ON_LOG_SERVERS: Problem = {
  weighs: 'unproven',
  message:
    'The log has a loglet that is not on the log-servers, ' +
    'so only a backup or a running node can supply its chain.',
};

async function assessLogs(
  cluster: RestateContext['cluster'],
  { nodes, evidence, store }: RestateObservation,
  rebuilt: RebuiltSet,
  backup: Assessment['backup'],
): Promise<Assessment['logs']> {
  const answering = nodes.flatMap(({ address, answer }) => {
    const id = nodeIdAt(evidence, rebuilt.nodes, address);
    return answer.kind === 'answered' && id !== undefined ? [id] : [];
  });
  const version = store.registers.get(CHAINS)?.version;
  const blind = rebuildSet({ ...evidence, sets: evidence.sets.filter(({ source }) => source !== 'store') });
  const context = {
    nodes: rebuilt.nodes,
    backup,
    alive: new Set(answering),
    running: listRunning(evidence),
    version: version ?? rebuilt.registers.find(({ key }) => key === CHAINS)?.version ?? 0,
    chainFrom: version === undefined ? ('evidence' as const) : ('register' as const),
  };
  const assessed = rebuilt.logs.map(async (log) => {
    const alone = blind.logs.find(({ logId }) => logId === log.logId);
    const isOfOtherKind = log.segments.some(({ segment }) => segment.kind === 'other');
    const withoutMetaStore = [
      ...blind.problems,
      ...(alone?.problems ?? []),
      ...(isOfOtherKind ? [NOT_ON_LOG_SERVERS] : []),
    ];
    const judged = judgeAppends(log, rebuilt.nodes, evidence);
    const isConfirmed =
      judged === 'not examined' &&
      (evidence.answers?.get(log.logId)?.state === 'yes' || (await isTailOpen(cluster, log.logId)));
    return assessLog(log, { ...context, withoutMetaStore, appends: isConfirmed ? 'yes' : judged });
  });
  return await Promise.all(assessed);
}

/**
 * A reachable node finds the tail over the cluster's own connections, so it sees log-servers that this
 * machine cannot reach.
 */
async function isTailOpen(cluster: RestateContext['cluster'], logId: number): Promise<boolean> {
  return (await ignorePortError(() => cluster.findTail(logId)))?.state === 'open';
}

function findStaleEpochs(evidence: RestateObservation['evidence']): number[] {
  const stored = evidence.sets.find(({ source }) => source === 'store')?.epochs ?? [];
  const isStale = ({ partitionId, epoch }: (typeof stored)[number]): boolean => {
    const replicas = (evidence.replicas ?? []).filter((one) => one.partitionId === partitionId);
    const isLeaderUnknown = replicas.some(({ leads }) => leads) && !isLeaderKnown(partitionId, evidence);
    return isLeaderUnknown || replicas.some(({ leaderEpoch = 0n }) => leaderEpoch > epoch);
  };
  return stored.filter(isStale).map(({ partitionId }) => partitionId);
}

function assessPartitions(
  { evidence }: RestateObservation,
  rebuilt: RebuiltSet,
  { partitionCopies }: CopyInfo,
): NonNullable<Assessment['partitions']> {
  return (evidence.partitions ?? []).map(({ partitionId, leader, currentReplicaSet }) => {
    const own = (evidence.replicas ?? []).filter((one) => one.partitionId === partitionId);
    const answer = evidence.answers?.get(partitionId);
    const archived = own.flatMap(({ archivedLsn }) => (archivedLsn === undefined ? [] : [archivedLsn]));
    const copies = partitionCopies.find((one) => one.partitionId === partitionId);
    return {
      id: partitionId,
      leader: leader === undefined ? null : nodeName(rebuilt.nodes, leader.id),
      replicas: currentReplicaSet.map((id) => nodeName(rebuilt.nodes, id)),
      broken: own.flatMap(({ node, broken }) =>
        broken === undefined ? [] : [`${nodeName(rebuilt.nodes, node.id)}: ${broken}`],
      ),
      ...(copies && { working: { replicas: copies.working, wanted: copies.wanted } }),
      ...(answer !== undefined && { answers: answer.state }),
      ...(answer?.detail !== undefined && { detail: answer.detail }),
      archivedLsn: archived.length === 0 ? null : archived.reduce(largest).toString(),
    };
  });
}

/**
 * Lists the replicas whose next record is in a segment of a lost node, or in a segment that has left the
 * chain.
 */
function waitingCopies({ evidence }: RestateObservation, { nodes }: RebuiltSet, chains: Chains | undefined) {
  const givenUp = listGivenUp(nodes, chains);
  const isLost = (id: number) => givenUp.has(id);
  return (evidence.replicas ?? []).flatMap(({ partitionId, node, replay, appliedLsn }) => {
    const next = chains?.logs.get(partitionId)?.findLast(({ base }) => base <= appliedLsn + 1n);
    const mayBeGone = next === undefined || (next.kind === 'replicated' && next.nodeset.some(isLost));
    if (replay !== 'catching_up' || !mayBeGone) return [];
    return { partitionId, node: nodeName(nodes, node.id) };
  });
}
