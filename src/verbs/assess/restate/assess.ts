import { ignorePortError, isPortError } from '../../../core/errors.ts';
import { causesOf } from '../../../core/findings/causes.ts';
import { isFull } from '../../../core/findings/checks/metaStore.ts';
import { logId as asLogId } from '../../../core/ids.ts';
import { type RegisterSet, versionsOf } from '../../../core/registerSet.ts';
import { copiesIn, listGivenUp, mostCopies } from '../../../core/restate/endLog.ts';
import { isLeaderKnown } from '../../../core/restate/rebuildPartitions.ts';
import { type RebuiltSet, rebuildSet } from '../../../core/restate/rebuildSet.ts';
import { nodeIdAt } from '../../../core/restate/setEvidence.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import { CHAINS, type Chains, EPOCH_PREFIX, type Problem, serverIdOf } from '../../../core/restate/values.ts';
import { judgeAppends, listRunning } from '../../../core/restate/workingCopies.ts';
import { outdatedStore } from '../../../engines/restate/look.ts';
import {
  observeRestate,
  type RestateObservation,
  type RestateParts,
} from '../../../engines/restate/observe.ts';
import type { Clock } from '../../../system/ports.ts';
import { newestPoint } from '../newestPoint.ts';
import type { Assessment, ReportedFinding } from '../result.ts';
import { backupOf } from './backup.ts';
import { assessCopies, type CopyFacts } from './copies.ts';
import { findingsOf } from './findings.ts';
import { assessLog } from './logs.ts';
import { assessNodes } from './servers.ts';

/** A new leader or a new node has a log sealed, and extended a moment later: no operator has to. */
const PASSING_MS = 5_000;
/** Of many logs, some log may be between two segments in every look. */
const PATIENCE_MS = 20_000;
const LOOK_AGAIN_MS = 250;

/** A read-only look at everything, also with most nodes dead. Nodes go by their names: people know them by nothing else. */
export async function assessRestate(parts: RestateParts, clock: Clock): Promise<Assessment> {
  // Each finding has its own time: what is new in the last look is no more lasting than what was in the first.
  const firstSeenAt = new Map<string, number>();
  let deadline: number | undefined;
  for (;;) {
    const seen = await lookOnce(parts, clock);
    const now = clock.now();
    const passing = new Map(
      seen.findings.filter((one) => mayPass(one, seen)).map((one) => [findingKey(one, seen), one]),
    );
    for (const [key, finding] of passing) {
      if (firstSeenAt.has(key)) continue;
      firstSeenAt.set(key, now);
      callIfSealed(parts, finding);
    }
    // From the end of the first look on, which can take longer than that where there are many logs.
    deadline ??= now + PATIENCE_MS;
    const haveLasted = [...passing.keys()].every((key) => now - (firstSeenAt.get(key) ?? now) > PASSING_MS);
    if (haveLasted || now > deadline) return seen;
    await clock.sleep(LOOK_AGAIN_MS);
  }
}

/** A finding counts as new if its log has reached another loglet, or if the store that lags has changed. */
function findingKey({ code, logId, servers }: ReportedFinding, { logs, metaStore }: Assessment): string {
  const loglet = logs.find((log) => log.logId === logId)?.segments.at(-1)?.logletId;
  return JSON.stringify([code, logId, servers, loglet, code === 'METASTORE_STALE' && metaStore.registers]);
}

/**
 * Restate extends a sealed log with its next record: one to which nobody writes stays sealed, and is well. A call without effect makes a
 * record. Nobody waits for the answer: the next look shows what became of it.
 */
function callIfSealed({ cluster }: RestateParts, { code, logId }: ReportedFinding): void {
  if (code === 'LOG_STUCK_SEALED') cluster.answers(Number(logId)).catch(() => undefined);
}

/** A log between two segments, a node that catches up, or a log whose nodes all answer: they are slow, or are just joining. */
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

async function lookOnce(parts: RestateParts, clock: Clock): Promise<Assessment> {
  const extra = { useRepository: false, backups: [], dataDirs: [], stated: { nodes: [] } };
  const [observation, snapshotRepository, settings] = await Promise.all([
    observeRestate(parts, extra),
    parts.cluster.snapshotRepository(),
    parts.cluster.settings(),
  ]);
  const { evidence, store } = observation;
  const rebuilt = rebuildSet(evidence);
  const kept = await backupOf(parts.backups, rebuilt.identity, store.registers, clock.now());
  const { lastVersion, behind, ageSeconds, last = null } = kept;
  const backup = { lastVersion, behind, ageSeconds, last };
  const fingerprint = rebuilt.identity?.fingerprint.toString();
  const point = await newestPoint(parts.backups?.repository, fingerprint, clock.now());
  const logs = await logsOf(parts.cluster, observation, rebuilt, backup);
  const nodeFacts = await assessNodes(parts.cluster, observation, rebuilt, settings);
  const copyFacts = await assessCopies({ parts, clock }, { observation, rebuilt, logs, settings });
  const facts = {
    metaStore: {
      kind: store.kind === 'builtin' ? 'restate' : store.kind,
      health: store.state === 'serves' ? store.health.health : ('lost' as const),
      members: store.health.members,
      problem: store.detail ?? null,
      registers: versionsOf(store.registers),
    },
    logServers: nodeFacts.logServers,
    logs,
    partitions: partitionsOf(observation, rebuilt, copyFacts),
  };
  const chains = newestCopy(CHAINS, evidence.sets)?.set.chains;
  const findings = findingsOf({
    ...facts,
    ...nodeFacts,
    ...copyFacts,
    kept,
    storeAccessFailure: store.accessFailure,
    givenUp: [...listGivenUp(rebuilt.nodes, chains)].map((id) => nameOf(rebuilt, id)),
    otherLoglets: rebuilt.logs.flatMap((log) => {
      const last = log.segments.at(-1)?.segment;
      return last?.kind === 'other' ? { logId: asLogId(String(log.logId)), kind: last.name } : [];
    }),
    staleEpochs: findStaleEpochs(evidence),
    snapshotRepository,
    outdated: await outdatedIn(parts.cluster, observation),
    problems: [...rebuilt.problems.map(({ message }) => message), ...observation.damaged],
    appliedSchema: Math.max(0, ...(evidence.replicas ?? []).map(({ schemaVersion = 0 }) => schemaVersion)),
    isWithheld: chains?.isWithheld === true,
    waiting: waitingCopies(observation, rebuilt, chains),
    copies: {
      now: copiesIn(chains?.defaultReplication ?? {}),
      before: chains === undefined ? 0 : copiesIn(mostCopies(chains)),
    },
  });
  return {
    cluster: {
      id: rebuilt.identity?.fingerprint.toString() ?? 'unknown',
      name: parts.name,
      engine: 'restate',
      generation: null,
    },
    ...facts,
    ...point,
    takenAt: clock.now(),
    backup,
    findings,
    snapshotRepository,
    causes: causesIn(findings),
    next: isFull(facts.metaStore) ? null : nextOf(findings),
    verdict: clusterVerdict(facts.logServers, findings),
  };
}

/** Nodes go on learning while the store is read: what it lacks is asked for once more. */
async function outdatedIn(
  { registers }: RestateParts['cluster'],
  { store, nodes, evidence }: RestateObservation,
): Promise<string | undefined> {
  const { table } = evidence.sets.find(({ source }) => source === 'store') ?? {};
  const lacks = (versions: ReadonlyMap<string, number>): string | undefined => {
    const without = table?.partitions.find(({ id }) => !versions.has(`${EPOCH_PREFIX}${id}`));
    // No node remembers these, and every node stops itself that remembers a later leader than the first.
    return without === undefined
      ? outdatedStore(versions, nodes)
      : `it has no ${EPOCH_PREFIX}${without.id}, and nodes stop themselves at the next change of a leader`;
  };
  if (store.state !== 'serves' || lacks(versionsIn(store.registers)) === undefined) return undefined;
  try {
    return lacks(await registers.versions());
  } catch (error) {
    if (!isPortError(error)) throw error;
    return undefined;
  }
}

function versionsIn(registers: RegisterSet): ReadonlyMap<string, number> {
  return new Map(Object.entries(versionsOf(registers)));
}

const NOT_ON_LOG_SERVERS: Problem = {
  weighs: 'unproven',
  message:
    'The log has a loglet that is not on the log-servers, so only a backup or a running node can supply its chain.',
};

async function logsOf(
  cluster: RestateParts['cluster'],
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

/** A reachable node finds the tail with the cluster's own connections, so it sees log-servers that this machine cannot reach. */
async function isTailOpen(cluster: RestateParts['cluster'], logId: number): Promise<boolean> {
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

function nameOf({ nodes }: RebuiltSet, id: number): string {
  return nodes.find((node) => node.id === id)?.name ?? serverIdOf(id);
}

function partitionsOf(
  { evidence }: RestateObservation,
  rebuilt: RebuiltSet,
  { partitionCopies }: CopyFacts,
): NonNullable<Assessment['partitions']> {
  return (evidence.partitions ?? []).map(({ partitionId, leader, currentReplicaSet }) => {
    const own = (evidence.replicas ?? []).filter((one) => one.partitionId === partitionId);
    const answer = evidence.answers?.get(partitionId);
    const archived = own.flatMap(({ archivedLsn }) => (archivedLsn === undefined ? [] : [archivedLsn]));
    const copies = partitionCopies.find((one) => one.partitionId === partitionId);
    return {
      id: partitionId,
      leader: leader === undefined ? null : nameOf(rebuilt, leader.id),
      replicas: currentReplicaSet.map((id) => nameOf(rebuilt, id)),
      broken: own.flatMap(({ node, broken }) =>
        broken === undefined ? [] : [`${nameOf(rebuilt, node.id)}: ${broken}`],
      ),
      ...(copies && { working: { replicas: copies.working, wanted: copies.wanted } }),
      ...(answer !== undefined && { answers: answer.state }),
      ...(answer?.detail !== undefined && { detail: answer.detail }),
      archivedLsn: archived.length === 0 ? null : archived.reduce((a, b) => (a > b ? a : b)).toString(),
    };
  });
}

/** Copies whose next record is in a segment of a lost node, or in one that has left the chain. */
function waitingCopies({ evidence }: RestateObservation, { nodes }: RebuiltSet, chains: Chains | undefined) {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const givenUp = listGivenUp(nodes, chains);
  const isLost = (id: number) => givenUp.has(id);
  return (evidence.replicas ?? []).flatMap(({ partitionId, node, replay, appliedLsn }) => {
    const next = chains?.logs.get(partitionId)?.findLast(({ base }) => base <= appliedLsn + 1n);
    const mayBeGone = next === undefined || (next.kind === 'replicated' && next.nodeset.some(isLost));
    if (replay !== 'catching_up' || !mayBeGone) return [];
    return { partitionId, node: byId.get(node.id)?.name ?? serverIdOf(node.id) };
  });
}

/** Restate's `seal` and `reconfigure` take one log at a time: the first of them is named. */
function causesIn(findings: Assessment['findings']): Assessment['causes'] {
  return causesOf(findings).map((cause) => ({
    ...cause,
    next: findings.find(({ code, next }) => code === cause.code && next !== null)?.next ?? null,
  }));
}

function nextOf(findings: Assessment['findings']): Assessment['next'] {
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
  if (servers.every(({ state }) => state === 'unreachable')) return 'unreachable';
  return findings.some(({ severity }) => severity !== 'info') ? 'attention' : 'ok';
}
