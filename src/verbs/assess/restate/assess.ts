import { largest } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import { groupByCause } from '../../../core/findings/causes.ts';
import { isFull } from '../../../core/findings/checks/metaStore.ts';
import { logId as asLogId } from '../../../core/ids.ts';
import type { RegisterSet } from '../../../core/registerSet.ts';
import { listVersions } from '../../../core/registerSet.ts';
import { copiesIn, listGivenUp, mostCopies } from '../../../core/restate/endLog.ts';
import { nodeName } from '../../../core/restate/nodeName.ts';
import { isLeaderKnown } from '../../../core/restate/rebuildPartitions.ts';
import type { RebuiltSet } from '../../../core/restate/rebuildSet.ts';
import { rebuildSet } from '../../../core/restate/rebuildSet.ts';
import { nodeIdAt } from '../../../core/restate/setEvidence.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import type { Chains, Problem } from '../../../core/restate/values.ts';
import { CHAINS, EPOCH_PREFIX } from '../../../core/restate/values.ts';
import { judgeAppends, listRunning } from '../../../core/restate/workingCopies.ts';
import type { RestateContext } from '../../../engines/restate/context.ts';
import type { RestateObservation } from '../../../engines/restate/observe/observe.ts';
import { observeRestate } from '../../../engines/restate/observe/observe.ts';
import { outdatedStore } from '../../../engines/restate/registers/cached.ts';
import { lastTestRestore, newestPoint } from '../restorable.ts';
import type { Assessment, ReportedFinding } from '../result.ts';
import { assessArchive } from './archive.ts';
import { assessBackup } from './backup.ts';
import { awaitChange } from './changes.ts';
import { withRepository } from './clusterLost.ts';
import type { CopyInfo } from './copies.ts';
import { assessCopies } from './copies.ts';
import { runChecks } from './findings.ts';
import { assessLog } from './logs.ts';
import { assessNodes } from './servers.ts';
import { describeStandby, findReplacement, findStandby } from './standby.ts';

/**
 * How long a transient finding must last to be reported. A new leader or node seals a log and extends it a
 * moment later, without an operator.
 */
const PASSING_MS = 5_000;
/** The overall time limit. With many logs, every observation may catch some log between two segments. */
const PATIENCE_MS = 20_000;

/**
 * Assesses a Restate cluster read-only, even if most nodes are down. Nodes are reported by name, as operators
 * know them.
 */
export async function assessRestate(deps: RestateContext): Promise<Assessment> {
  const { clock } = deps;
  // Each finding has its own timer, because one that first appears in a late observation may be transient
  // too.
  const firstSeenAt = new Map<string, number>();
  let deadline: number | undefined;
  for (;;) {
    const began = clock.now();
    const { assessment: seen, observation } = await assessOnce(deps);
    const now = clock.now();
    const passing = new Map(
      seen.findings.filter((one) => mayPass(one, seen)).map((one) => [findingKey(one, seen), one]),
    );
    for (const [key, finding] of passing) {
      if (firstSeenAt.has(key)) continue;
      firstSeenAt.set(key, now);
      callIfSealed(deps, finding);
    }
    // The deadline starts after the first observation, which can itself exceed the limit if there are many
    // logs.
    deadline ??= now + PATIENCE_MS;
    const timers = [...passing.keys()].map((key) => (firstSeenAt.get(key) ?? now) + PASSING_MS);
    const decidedAt = Math.min(deadline, Math.max(...timers));
    if (now > decidedAt) return seen;
    // The next observation takes time too, so it can start a little early and still end after the timers.
    await awaitChange(deps, observation, decidedAt - (now - began) / 2);
  }
}

/** A finding counts as new if its log has reached another loglet, or if the store that lags has changed. */
function findingKey({ code, logId, servers }: ReportedFinding, { logs, metaStore }: Assessment): string {
  const loglet = logs.find((log) => log.logId === logId)?.segments.at(-1)?.logletId;
  return JSON.stringify([code, logId, servers, loglet, code === 'METASTORE_STALE' && metaStore.registers]);
}

/**
 * Restate extends a sealed log only when its next record arrives, so an idle log stays sealed although it is
 * healthy. A no-op call appends a record. The call is not awaited, because the next observation shows its
 * result.
 */
function callIfSealed({ cluster }: RestateContext, { code, logId }: ReportedFinding): void {
  if (code === 'LOG_STUCK_SEALED') cluster.answers(Number(logId)).catch(() => undefined);
}

/**
 * Checks whether a finding may be transient: a log is between two segments, a node is catching up, or all
 * nodes of a log are reachable but slow or still joining.
 */
function mayPass({ code, servers }: ReportedFinding, { logServers }: Assessment): boolean {
  const isJoining = (name: string) => logServers.some(({ id, state }) => id === name && state === 'waiting');
  return (
    code === 'LOG_STUCK_SEALED' ||
    code === 'METASTORE_STALE' ||
    (code === 'METASTORE_DEGRADED' && servers !== undefined) ||
    (code === 'PARTITION_UNDER_REPLICATED' && servers?.length === 0) ||
    (code === 'SEGMENT_UNDER_REPLICATED' && servers !== undefined) ||
    (code === 'LOG_NOT_WRITABLE' && servers?.every(isJoining) === true)
  );
}

async function assessOnce(
  deps: RestateContext,
): Promise<{ assessment: Assessment; observation: RestateObservation }> {
  const { clock } = deps;
  const [observation, snapshotRepository, settings] = await Promise.all([
    observeForAssessment(deps),
    deps.cluster.snapshotRepository(),
    deps.cluster.settings(),
  ]);
  const { evidence, store } = observation;
  const standby = await findStandby(deps, observation.nodes);
  if (standby !== undefined) return { observation, assessment: describeStandby(deps, observation, standby) };
  const answering = observation.nodes.flatMap(({ address, answer }) =>
    answer.kind === 'answered' ? [address] : [],
  );
  const rebuilt = rebuildSet(evidence);
  const saved = await assessBackup(deps.backups, rebuilt.identity, store.registers, clock.now());
  const { lastVersion, behind, ageSeconds, last = null } = saved;
  const backup = { lastVersion, behind, ageSeconds, last };
  const fingerprint = rebuilt.identity?.fingerprint;
  const point = await newestPoint(deps.backups?.repository, fingerprint, clock.now());
  const tested = await lastTestRestore(
    deps.backups?.repository,
    fingerprint ?? deps.fingerprint,
    clock.now(),
  );
  const logs = await assessLogs(deps.cluster, observation, rebuilt, backup);
  const nodeInfo = await assessNodes(deps.cluster, observation, rebuilt, settings);
  const copyInfo = await assessCopies(deps, { observation, rebuilt, logs, settings });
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
    ...(await assessArchive(deps.backups?.repository, rebuilt.identity?.fingerprint ?? deps.fingerprint, {
      cluster: deps.cluster,
      clock,
      addresses: answering,
      objectiveMs: deps.recoveryTimeObjectiveMs,
    })),
  };
  const chains = newestCopy(CHAINS, evidence.sets)?.set.chains;
  const checked = runChecks({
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
    outdated: await outdatedIn(deps.cluster, observation),
    problems: [...rebuilt.problems.map(({ message }) => message), ...observation.damaged],
    appliedSchema: Math.max(0, ...(evidence.replicas ?? []).map(({ schemaVersion = 0 }) => schemaVersion)),
    isWithheld: chains?.isWithheld === true,
    waiting: waitingCopies(observation, rebuilt, chains),
    copies: {
      now: copiesIn(chains?.defaultReplication ?? {}),
      before: chains === undefined ? 0 : copiesIn(mostCopies(chains)),
    },
  });
  const findings =
    (await findReplacement(deps, checked)) ??
    (await withRepository(deps, { observation, findings: checked }));
  const assessment: Assessment = {
    cluster: {
      id: rebuilt.identity?.fingerprint.toString() ?? 'unknown',
      name: deps.name,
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
    findings,
    snapshotRepository,
    causes: causesIn(findings),
    next: isFull(state.metaStore) ? null : chooseNext(findings),
    verdict: clusterVerdict(state.logServers, findings),
  };
  return { assessment, observation };
}

/** If no node has the chains, the logs are judged with the newest backup, as a rebuild would judge them. */
async function observeForAssessment(deps: RestateContext): Promise<RestateObservation> {
  const extra = { backups: [], dataDirs: [], stated: { nodes: [] }, skipsRemoteDirectories: true };
  const live = await observeRestate(deps, { ...extra, useRepository: false, limitsLogletRequests: true });
  const { sets, stored } = live.evidence;
  if (deps.backups === undefined || stored.size === 0 || sets.some(({ chains }) => chains)) return live;
  return await observeRestate(deps, { ...extra, useRepository: true });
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

/**
 * For Restate, `seal` and `reconfigure` take one log at a time, so each cause gets the command for its first
 * log.
 */
function causesIn(findings: Assessment['findings']): Assessment['causes'] {
  return groupByCause(findings).map((cause) => ({
    ...cause,
    next: findings.find(({ code, next }) => code === cause.code && next !== null)?.next ?? null,
  }));
}

function chooseNext(findings: Assessment['findings']): Assessment['next'] {
  // No other advice holds while the addresses lead to several clusters.
  const split = findings.filter(({ code }) => code === 'WRONG_CLUSTER');
  for (const { severity, code, playbook, next } of [...split, ...findings])
    if (severity !== 'info' && next !== null) return { command: next, playbook, because: code };
  return null;
}

function clusterVerdict(
  servers: Assessment['logServers'],
  findings: Assessment['findings'],
): Assessment['verdict'] {
  const isLost = findings.some(({ code }) => code === 'CLUSTER_LOST' || code === 'CLUSTER_REPLACED');
  if (!isLost && servers.every(({ state }) => state === 'unreachable')) return 'unreachable';
  return findings.some(({ severity }) => severity !== 'info') ? 'attention' : 'ok';
}
