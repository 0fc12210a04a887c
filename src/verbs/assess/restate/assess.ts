import { isPortError } from '../../../core/errors.ts';
import { causesOf } from '../../../core/findings/causes.ts';
import { isFull } from '../../../core/findings/checks/metaStore.ts';
import { type RegisterSet, versionsOf } from '../../../core/registerSet.ts';
import { copiesIn, mostCopies } from '../../../core/restate/endLog.ts';
import { type RebuiltSet, rebuildSet } from '../../../core/restate/rebuildSet.ts';
import { nodeIdAt } from '../../../core/restate/setEvidence.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import { CHAINS, type Chains, EPOCH_PREFIX, serverIdOf } from '../../../core/restate/values.ts';
import { formatIncarnation } from '../../../engines/restate/format/flexbuffers.ts';
import { outdatedStore } from '../../../engines/restate/look.ts';
import {
  observeRestate,
  type RestateObservation,
  type RestateParts,
} from '../../../engines/restate/observe.ts';
import type { Clock } from '../../../system/ports.ts';
import { newestPoint } from '../newestPoint.ts';
import type { AssessedServer, Assessment, ReportedFinding } from '../result.ts';
import { backupOf } from './backup.ts';
import { findingsOf } from './findings.ts';
import { assessLog } from './logs.ts';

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
    (code === 'SEGMENT_UNDER_REPLICATED' && servers !== undefined) ||
    (code === 'LOG_NOT_WRITABLE' && servers?.every(isJoining) === true)
  );
}

async function lookOnce(parts: RestateParts, clock: Clock): Promise<Assessment> {
  const extra = { useRepository: false, backups: [], dataDirs: [], stated: { nodes: [] } };
  const [observation, snapshotRepository] = await Promise.all([
    observeRestate(parts, extra),
    parts.cluster.snapshotRepository(),
  ]);
  const { evidence, store } = observation;
  const rebuilt = rebuildSet(evidence);
  const kept = await backupOf(parts.backups, rebuilt.identity, store.registers, clock.now());
  const { lastVersion, behind, ageSeconds, last = null } = kept;
  const backup = { lastVersion, behind, ageSeconds, last };
  const fingerprint = rebuilt.identity?.fingerprint.toString();
  const point = await newestPoint(parts.backups?.repository, fingerprint, clock.now());
  const facts = {
    metaStore: {
      kind: store.kind === 'builtin' ? 'restate' : store.kind,
      health: store.state === 'serves' ? store.health.health : ('lost' as const),
      members: store.health.members,
      problem: store.detail ?? null,
      registers: versionsOf(store.registers),
    },
    logServers: serversOf(observation, rebuilt),
    logs: logsOf(observation, rebuilt, backup),
    partitions: partitionsOf(observation, rebuilt),
  };
  const chains = newestCopy(CHAINS, evidence.sets)?.set.chains;
  const findings = findingsOf({
    ...facts,
    kept,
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

function serversOf(observation: RestateObservation, rebuilt: RebuiltSet): AssessedServer[] {
  const { nodes, evidence, places } = observation;
  return nodes.map(({ address, answer }) => {
    const id = nodeIdAt(evidence, rebuilt.nodes, address);
    const known = rebuilt.nodes.find((node) => node.id === id);
    const head = {
      id: known?.name ?? places.find((place) => place.address === address)?.name ?? address,
      location: known?.location.replaceAll('.', '/') ?? '',
      generation: null,
    };
    const node = {
      id: id === undefined ? null : serverIdOf(id),
      address,
      storage: known?.storageState ?? null,
      remembers: answer.kind === 'silent' ? {} : versionsOf(answer.caches),
    };
    if (answer.kind === 'silent') return { ...head, state: 'unreachable', detail: answer.reason, node };
    const { registers, nodes: own } =
      evidence.sets.find((set) => set.source === 'cache' && set.registers === answer.caches) ?? {};
    const { fingerprint } = rebuilt.identity ?? {};
    if (
      registers !== undefined &&
      fingerprint !== undefined &&
      (own?.fingerprint ?? fingerprint) !== fingerprint
    )
      return { ...head, state: 'foreign', detail: `fingerprint ${own?.fingerprint}`, node };
    const { ident } = answer;
    if (ident.node === undefined)
      return { ...head, state: 'waiting', detail: `${ident.status}, ${ident.metadataServer}`, node };
    return { ...head, state: 'ok', detail: formatIncarnation(ident.node), node };
  });
}

function logsOf(
  { nodes, evidence, store }: RestateObservation,
  rebuilt: RebuiltSet,
  backup: Assessment['backup'],
): Assessment['logs'] {
  const answering = nodes.flatMap(({ address, answer }) => {
    const id = nodeIdAt(evidence, rebuilt.nodes, address);
    return answer.kind === 'answered' && id !== undefined
      ? [{ id, isJoined: answer.ident.node !== undefined }]
      : [];
  });
  const version = store.registers.get(CHAINS)?.version;
  const blind = rebuildSet({ ...evidence, sets: evidence.sets.filter(({ source }) => source !== 'store') });
  const context = {
    nodes: rebuilt.nodes,
    backup,
    alive: new Set(answering.map(({ id }) => id)),
    joined: new Set(answering.flatMap(({ id, isJoined }) => (isJoined ? [id] : []))),
    version: version ?? rebuilt.registers.find(({ key }) => key === CHAINS)?.version ?? 0,
    chainFrom: version === undefined ? ('evidence' as const) : ('register' as const),
  };
  return rebuilt.logs.map((log) => {
    const alone = blind.logs.find(({ logId }) => logId === log.logId);
    return assessLog(log, { ...context, withoutMetaStore: [...blind.problems, ...(alone?.problems ?? [])] });
  });
}

function partitionsOf(
  { evidence }: RestateObservation,
  { nodes }: RebuiltSet,
): NonNullable<Assessment['partitions']> {
  const nameOf = (id: number) => nodes.find((node) => node.id === id)?.name ?? serverIdOf(id);
  return (evidence.partitions ?? []).map(({ partitionId, leader, currentReplicaSet }) => {
    const own = (evidence.replicas ?? []).filter((one) => one.partitionId === partitionId);
    const answer = evidence.answers?.get(partitionId);
    const archived = own.flatMap(({ archivedLsn }) => (archivedLsn === undefined ? [] : [archivedLsn]));
    return {
      id: partitionId,
      leader: leader === undefined ? null : nameOf(leader.id),
      replicas: currentReplicaSet.map(nameOf),
      broken: own.flatMap(({ node, broken }) =>
        broken === undefined ? [] : [`${nameOf(node.id)}: ${broken}`],
      ),
      ...(answer !== undefined && { answers: answer.state }),
      ...(answer?.detail !== undefined && { detail: answer.detail }),
      archivedLsn: archived.length === 0 ? null : archived.reduce((a, b) => (a > b ? a : b)).toString(),
    };
  });
}

/** Copies whose next record is in a segment of a lost node, or in one that has left the chain. */
function waitingCopies({ evidence }: RestateObservation, { nodes }: RebuiltSet, chains: Chains | undefined) {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const isLost = (id: number) => byId.get(id)?.storageState === 'disabled';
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
  for (const { severity, code, playbook, next } of findings)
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
