import { nextCommand } from '../../../core/commandLine.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { Assessment } from '../../../core/findings/assessment.ts';
import { type Difference, withDifferences } from '../../../core/findings/differences.ts';
import { isFull } from '../../../core/findings/metaStore.ts';
import { findSplitStore, isStoreHidden } from '../../../core/findings/restate/checks/metaStore.ts';
import { hasStopped } from '../../../core/findings/restate/clusterState.ts';
import { judgeCluster, reportFindings, runRestateChecks } from '../../../core/findings/restate/findings.ts';
import { assessLog, assessPartitions, withShortCopies } from '../../../core/findings/restate/report.ts';
import { listVersions, type RegisterSet } from '../../../core/registerSet.ts';
import { listAnswered } from '../../../core/restate/evidence.ts';
import { judgeAppends, listRunning } from '../../../core/restate/logs/workingCopies.ts';
import { type RebuiltSet, rebuildSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import { listEmptiedNodes, nodeIdAt } from '../../../core/restate/rebuild/setEvidence.ts';
import { FIRST_GUESS, newestCopy } from '../../../core/restate/sets.ts';
import { CHAINS, EPOCH_PREFIX, NODES, type Problem, SCHEMA } from '../../../core/restate/values.ts';
import { observeLostMajority } from '../../restate/archive/lostMajority.ts';
import type { RestateContext } from '../../restate/context.ts';
import { listDeployments } from '../../restate/format/services.ts';
import { listSubscriptions } from '../../restate/format/subscriptions.ts';
import { withReachableClusters } from '../../restate/moments/unlisted.ts';
import { findIgnoredRegisters } from '../../restate/observe/ignoredServices.ts';
import { observeRestate, type RestateObservation } from '../../restate/observe/observe.ts';
import { describeTakenStore } from '../../restate/observe/otherOwner.ts';
import { findMomentBeforeRollback } from '../../restate/observe/rollback.ts';
import { findShiftedLogs } from '../../restate/observe/shiftedLogs.ts';
import { outdatedStore } from '../../restate/registers/cached.ts';
import { lastTestRestore, newestPoint } from '../backups.ts';
import { WatchedReads } from '../failedReads.ts';
import { withRepository } from './clusterLost.ts';
import { assessCopies } from './copies.ts';
import {
  findArchivedPredecessor,
  findSealedProduction,
  findStagingCopy,
  findSuccessor,
  findUnfinishedRecovery,
} from './moves.ts';
import { assessNodes } from './nodes.ts';
import { assessArchive, assessBackup } from './repository.ts';
import { describeStandby, findStandby } from './standby.ts';

export interface AssessRequest extends RestateContext {
  /** Compare the chains with the LSNs in their records, even if no recovery has written the chains. */
  readonly comparesLsns?: boolean;
  /** The comparison with the configuration, which runs meanwhile. */
  readonly differences?: Promise<readonly Difference[]>;
}

/** `copyOf` is set if the cluster is a staging copy of the one with that fingerprint. */
export async function assessOnce(
  given: AssessRequest,
  copyOf?: bigint,
): Promise<{ assessment: Assessment; observation: RestateObservation }> {
  const reads = given.backups && new WatchedReads(given.backups.repository, String(given.fingerprint ?? ''));
  const context = withReachableClusters(
    reads && given.backups ? { ...given, backups: given.backups.withRepository(reads.view) } : given,
  );
  const { cluster, clock } = context;
  const { repository } = context.backups ?? {};
  const [observation, snapshotRepository, settings] = await Promise.all([
    observeForAssessment(context),
    cluster.snapshotRepository(),
    cluster.settings(),
  ]);
  const { evidence, store } = observation;
  // With two stores, every other check would describe only the one that happens to answer.
  const split =
    store.kind === 'builtin' ? findSplitStore(store.health, observation.evidence.sets) : undefined;
  const notServing =
    (split && [split]) ??
    (await findUnfinishedRecovery(context, observation)) ??
    (await findStandby(context, observation.nodes)) ??
    (await findSealedProduction(context, observation));
  if (notServing !== undefined)
    return { observation, assessment: describeStandby(context, observation, notServing) };
  const copy = await findStagingCopy(context, observation);
  if (copy !== undefined) {
    const { backups: _, ...withoutBackups } = given;
    return await assessOnce({ ...withoutBackups, fingerprint: copy }, given.fingerprint);
  }
  const answering = listAnswered(observation.nodes).map(({ address }) => address);
  const rebuilt = rebuildSet(evidence);
  const fingerprint = rebuilt.identity?.fingerprint;
  const successor = await findSuccessor(context, observation);
  const backedUp = successor ?? fingerprint;
  const saved = await assessBackup(context, backedUp, store.registers);
  const { lastVersion, behind, ageSeconds, last = null } = saved;
  const backup = { lastVersion, behind, ageSeconds, last };
  const point = await newestPoint(repository, backedUp, clock.now());
  const tested = await lastTestRestore(repository, backedUp ?? context.fingerprint, clock.now());
  const logs = await assessLogs(cluster, observation, rebuilt, backup);
  const nodeInfo = await assessNodes(cluster, observation, rebuilt, settings);
  const copyInfo = await assessCopies(context, { observation, rebuilt, logs, settings });
  const wiped = [
    ...listEmptiedNodes(rebuilt.nodes, evidence),
    ...rebuilt.nodes.filter(({ storageState }) => storageState === 'data-loss'),
  ].map(({ name }) => name);
  const outdated = await outdatedIn(cluster, observation);
  // No node can start from a store without a nodes configuration. If running nodes have one, the store is out of date.
  const isUsable = store.state === 'serves' && (store.registers.has(NODES) || outdated !== undefined);
  const state = {
    metaStore: {
      kind: store.kind === 'builtin' ? 'restate' : store.kind,
      health: isUsable ? store.health.health : ('lost' as const),
      members: store.health.members,
      problem: store.detail ?? null,
      registers: listVersions(store.registers),
    },
    logServers: nodeInfo.logServers,
    logs: logs.map((log) => withShortCopies(log, wiped, copyInfo)),
    partitions: assessPartitions(evidence, rebuilt, copyInfo),
    // The archive is read after the logs, so that a trim during the assessment does not look like a gap.
    ...(await assessArchive(context, backedUp ?? context.fingerprint, answering)),
  };
  const schema = store.registers.get(SCHEMA);
  const subscriptions = (schema && listSubscriptions(schema.bytes)) ?? [];
  // Only a recovery gives the chains such a high version.
  const wasRecovered = (store.registers.get(CHAINS)?.version ?? 0) >= FIRST_GUESS;
  const lsns =
    given.comparesLsns || wasRecovered ? await findShiftedLogs(cluster, evidence, rebuilt) : undefined;
  const checked = runRestateChecks({
    ...state,
    ...point,
    ...tested,
    ...nodeInfo,
    ...copyInfo,
    saved,
    copyOf,
    archivedPredecessor:
      state.archive?.histories.some(({ isFollowed }) => isFollowed) || saved.problem
        ? undefined
        : await findArchivedPredecessor(context, observation, fingerprint),
    lostMajority: await observeLostMajority(context, evidence),
    beforeRollback: copyInfo.partitionCopies.some(hasStopped)
      ? await findMomentBeforeRollback(cluster, evidence, rebuilt)
      : undefined,
    shiftedLogs: lsns?.shifted,
    standbyConfig: context.standbyConfig,
    storeAccessFailure: store.accessFailure,
    taken: store.other && (await describeTakenStore(context, store.other, observation.nodes)),
    evidence,
    rebuilt,
    chains: newestCopy(CHAINS, evidence.sets)?.set.chains,
    snapshotRepository,
    hasDeployments: schema !== undefined && listDeployments(schema)?.length !== 0,
    hasSubscriptions: subscriptions.length > 0,
    pausedTopics: [...new Set(subscriptions.flatMap((one) => (one.isPaused ? one.subscription.topic : [])))],
    ignoredRegisters: await findIgnoredRegisters(cluster, observation),
    outdated,
    problems: [
      ...rebuilt.problems.map(({ message }) => message),
      ...observation.damaged,
      ...(lsns?.problems ?? []),
    ],
  });
  const revised = await withRepository(context, { observation, findings: checked, successor });
  const differences = (await given.differences) ?? [];
  const damaged = (await reads?.reportDamage(given.fingerprint, revised)) ?? [];
  const findings = withDifferences([...revised, ...damaged, ...(reads?.report(revised) ?? [])], differences);
  const isUnusable =
    store.state !== 'serves' && isStoreHidden({ ...state, storeAccessFailure: store.accessFailure });
  // If the nodes know no log, only the repository can show whether to rebuild or to restore.
  const unread = findings.filter(({ code }) => code === 'REPOSITORY_UNREACHABLE');
  const awaitsRepository =
    unread.length > 0 && logs.length === 0 && findings.some(({ code }) => code === 'METASTORE_LOST');
  const assessment: Assessment = {
    cluster: {
      id: rebuilt.identity?.fingerprint.toString() ?? 'unknown',
      name: context.name,
      engine: 'restate',
      generation: null,
    },
    ...state,
    ...(isUnusable && { metaStore: { ...state.metaStore, isUnusable } }),
    // The logs that such nodes report are empty or belong to another cluster, and their verdicts would
    // mislead.
    ...(findings.some(({ code }) => code === 'CLUSTER_LOST') && { logs: [], partitions: [] }),
    ...point,
    ...tested,
    takenAt: clock.now(),
    backup,
    snapshotRepository,
    ...reportFindings(findings),
    ...(awaitsRepository && {
      next: reportFindings(unread.map((one) => ({ ...one, next: nextCommand('doctor') }))).next,
    }),
    ...(isFull(state.metaStore) && { next: null }),
    verdict: judgeCluster(state.logServers, findings),
  };
  return { assessment, observation };
}

/** If no node has the chains, the logs are judged with the newest backup, as a rebuild would judge them. */
async function observeForAssessment(context: RestateContext): Promise<RestateObservation> {
  const extra = {
    backups: [],
    dataDirs: [],
    stated: { nodes: [] },
    skipsRemoteDirectories: true,
    distrustsName: true,
  };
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
  const answering = listAnswered(nodes).flatMap(
    ({ address }) => nodeIdAt(evidence, rebuilt.nodes, address) ?? [],
  );
  const version = store.registers.get(CHAINS)?.version;
  // While the store has the chains, a partition that is ahead of its log is no sign that they are another cluster's.
  const blind = rebuildSet({
    ...evidence,
    sets: evidence.sets.filter(({ source }) => source !== 'store'),
    ...(version !== undefined && { replicas: [] }),
  });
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
      ...rebuilt.unknowns
        .filter(({ code }) => code === 'LOG_SERVERS')
        .map(({ what }) => ({ weighs: 'unproven' as const, message: `It is not known ${what}.` })),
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
