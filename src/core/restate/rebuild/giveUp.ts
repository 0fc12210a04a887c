import { listOf } from '../../text.ts';
import { copiesIn } from '../logs/endLog.ts';
import { fMajority, membersOf } from '../logs/loglets.ts';
import { readsOurRecords } from '../logs/records.ts';
import { findHeldLogs, HOLD_REASON } from '../nodes/inspection.ts';
import { objectToGivingUp } from '../nodes/signsOfLife.ts';
import { epochAbove, guessedVersion, newestCopy, newestTable, versionAbove } from '../sets.ts';
import {
  CHAINS,
  type ClusterNode,
  contradiction,
  NODES,
  PARTITIONS,
  type PartitionEpoch,
  type Problem,
  toNodeId,
  toServerId,
} from '../values.ts';
import type { RebuiltSet } from './rebuildSet.ts';
import type { RebuiltLog } from './rebuiltLog.ts';
import { asEpoch, asMade, nodeIdAt, type RebuiltRegister, type SetEvidence } from './setEvidence.ts';
import { appliedBy, findHolders, type Survivors, shortenLog } from './shortenLog.ts';
import type { Unknown } from './unknown.ts';

/**
 * Builds the registers of a cluster that continues without permanently lost nodes, whose loss leaves its logs
 * without an f-majority. All changes are made together, because every log depends on the same nodes:
 *
 *   1. The lost nodes are disabled, and new segments get no more copies than there are surviving nodes.
 *   2. Each log that needs the lost nodes ends where its partition can read no further, and a new segment
 *      starts there. A partition reads on from its applied LSN, and stops permanently at a record that no
 *      node holds, even in an older segment.
 *   3. Each partition is led by surviving nodes, in an epoch above all earlier ones.
 */
export function withoutLost(rebuilt: RebuiltSet, evidence: SetEvidence): RebuiltSet {
  if (evidence.stated.lost === undefined) return rebuilt;
  const survivors = findSurvivors(rebuilt, evidence);
  const silent = rebuilt.nodes.filter(({ id }) => survivors.lost.has(id));
  const objections = objectToGivingUp(silent, evidence.signsOfLife ?? []).map(contradiction);
  // If there are objections, no node is given up, so the plan states no loss.
  if (objections.length > 0) return { ...rebuilt, problems: [...rebuilt.problems, ...objections] };
  const logs = rebuilt.logs.map((log) => (isWhole(log, survivors) ? log : shortenLog(log, survivors)));
  const nodes = rebuilt.nodes.map((node) =>
    survivors.lost.has(node.id) ? { ...node, storageState: 'disabled' as const } : node,
  );
  const shortened = logs.filter((log, index) => log !== rebuilt.logs[index]);
  const replicaSet = (partitionId: number): number[] => {
    const log = rebuilt.logs.find(({ logId }) => logId === partitionId);
    const own = shortened.find(({ logId }) => logId === partitionId);
    const end = own?.archived?.from ?? own?.lost[0]?.from;
    return log === undefined ? [] : findHolders(survivors, log, end);
  };
  const made = [
    nodesRegister(nodes, evidence),
    buildChains(rebuilt, logs, survivors),
    ...partitionsOf(survivors, replicaSet),
  ];
  const held = findHeldLogs(newestCopy(CHAINS, evidence.sets)?.set);
  const heldLogs = logs
    .filter((log) => shortened.includes(log) || held.includes(log.logId))
    .map(({ logId }) => logId);
  const partitions = heldLogs.filter((id) => held.includes(id) || !hasCurrentState(survivors, id));
  const isUnguarded = shortened.length > 0 && rebuilt.logs.length > 1 && survivors.probes === 0;
  return {
    ...rebuilt,
    nodes,
    registers: replaceRegisters(rebuilt.registers, made),
    logs,
    inspection: { heldLogs, partitions },
    unknowns: isUnguarded ? [...rebuilt.unknowns, UNKNOWN_RECORD_FORMAT] : rebuilt.unknowns,
    problems: [...rebuilt.problems, ...contradictionsIn(survivors, shortened.length + held.length > 0)],
  };
}

/**
 * Builds the registers with which an inspection begins. They give up no node and no record. Leader election
 * is frozen for each partition whose log will be held. Each inspected partition starts on all surviving
 * workers.
 */
export function registersForInspection(
  rebuilt: RebuiltSet,
  planned: RebuiltSet,
  evidence: SetEvidence,
): RebuiltRegister[] {
  const workers = listWorkers(findSurvivors(rebuilt, evidence));
  const { heldLogs = [], partitions = [] } = planned.inspection ?? {};
  const epochs = planned.registers.flatMap((register) => {
    if (register.content.kind !== 'epoch') return [];
    const { epoch, liftedFreeze } = register.content;
    const freeze = liftedFreeze ?? (heldLogs.includes(epoch.partitionId) ? HOLD_REASON : undefined);
    const replicaSet = partitions.includes(epoch.partitionId) ? workers : epoch.replicaSet;
    const changed = { ...epoch, replicaSet, ...(freeze !== undefined && { freeze }) };
    return [{ ...register, content: { ...register.content, epoch: changed } }];
  });
  return replaceRegisters(rebuilt.registers, epochs);
}

function replaceRegisters(
  registers: readonly RebuiltRegister[],
  made: readonly RebuiltRegister[],
): RebuiltRegister[] {
  return [...made, ...registers.filter(({ key }) => !made.some((register) => register.key === key))];
}

function findSurvivors({ nodes }: RebuiltSet, evidence: SetEvidence): Survivors {
  const lost = silentAmong(nodes, evidence);
  const left = nodes.filter(({ id, roles }) => !lost.has(id) && roles.includes('log-server'));
  const usual = newestCopy(CHAINS, evidence.sets)?.set.chains?.defaultReplication ?? {};
  const copies = Math.max(1, Math.min(copiesIn(usual), left.length));
  const partitions = newestTable(evidence.sets)?.set.table?.partitions.length ?? 0;
  const probes = left.every(({ version }) => readsOurRecords(version)) ? partitions : 0;
  return { evidence, left, lost, nodes, replication: { node: copies }, probes };
}

/**
 * A replica that has caught up with its log is ahead of any unused state of the partition that a node still
 * stores.
 */
function hasCurrentState({ evidence, lost }: Survivors, partitionId: number): boolean {
  return (evidence.replicas ?? []).some(
    (one) =>
      one.partitionId === partitionId &&
      !lost.has(one.node.id) &&
      one.replay === 'active' &&
      one.appliedLsn > 0n,
  );
}

const UNKNOWN_RECORD_FORMAT: Unknown = {
  code: 'RECORD_FORMAT',
  what: 'the record format of this Restate version',
  consequence:
    'The sequence numbers of the partitions that are rolled back cannot be advanced. Other partitions ' +
    'may drop their new messages: calls between objects then hang, and one-way sends vanish.',
  supply: 'Restate 1.7 or 1.8 on the surviving nodes, or a release of vlog-dr that knows their version',
  guessed: true,
};

/** Nodes that an earlier attempt has already disabled also count as lost. */
function silentAmong(nodes: readonly ClusterNode[], evidence: SetEvidence): ReadonlySet<number> {
  const answering = new Set(
    evidence.observed.flatMap((observed) =>
      observed.ident === undefined ? [] : [nodeIdAt(evidence, nodes, observed.address)],
    ),
  );
  return new Set(
    nodes.flatMap(({ id, roles }) => (answering.has(id) || !roles.includes('log-server') ? [] : [id])),
  );
}

/**
 * Whether the surviving nodes hold every acknowledged record that the partition still needs, and can seal the
 * log.
 */
function isWhole({ logId, segments }: RebuiltLog, survivors: Survivors): boolean {
  const { nodes, lost, left } = survivors;
  const next = appliedBy(survivors, logId) + 1n;
  const answering = new Set(left.map(({ id }) => toServerId(id)));
  // A node that was disabled or removed after the records were written may have held them.
  const isGone = (id: number): boolean => lost.has(id) || nodes.every((node) => node.id !== id);
  const asWritten = (nodeset: readonly number[]) =>
    membersOf(nodeset, nodes).map((member) =>
      isGone(toNodeId(member.serverId)) ? { ...member, state: 'read-write' as const } : member,
    );
  return segments.every(
    ({ segment, end }) =>
      segment.kind !== 'replicated' ||
      (end !== undefined && end <= next) ||
      fMajority(segment.replication, asWritten(segment.nodeset), answering) === 'yes',
  );
}

function contradictionsIn({ evidence, left, lost, nodes }: Survivors, isNeeded: boolean): Problem[] {
  const known = new Set(nodes.flatMap(({ id, name }) => [name, `N${id}`]));
  const named = evidence.stated.lost ?? [];
  const unknown = named.filter((name) => !known.has(name));
  const answering = nodes.filter(
    ({ id, name }) => !lost.has(id) && (named.includes(name) || named.includes(`N${id}`)),
  );
  return listOf(
    ...unknown.map((name) => `There is no node ${name}, so it cannot be given up.`),
    ...answering.map(({ name }) => `${name} answers, so it is not lost.`),
    !isNeeded && 'Every log can continue without the unreachable nodes, so no record has to be given up.',
    left.length === 0 && 'No log-server would be left.',
    evidence.replicas === undefined && explainUnknownProgress(evidence),
  ).map(contradiction);
}

/** A rebuild only helps nodes that wait for the metadata store. */
function explainUnknownProgress({ observed }: SetEvidence): string {
  const problem =
    'No node reports how far its partitions have read, so it is not known where their logs may end.';
  return observed.some(({ ident }) => ident?.node !== undefined)
    ? `${problem} Only a node with the \`admin\` role reports it. ` +
        'Start one, or wait until it answers, and run this command again.'
    : `${problem} The nodes that answer were restarted and are waiting for a metadata store. ` +
        'First bring the store back with `vlog-dr rebuild-metastore`, ' +
        'without `--without-silent` and `--lost`. Then run this command again.';
}

function nodesRegister(nodes: readonly ClusterNode[], evidence: SetEvidence): RebuiltRegister {
  const copy = newestCopy(NODES, evidence.sets);
  const known = copy?.set.nodes;
  const content = {
    kind: 'nodes' as const,
    ...(copy !== undefined && { base: copy.value }),
    nodes: {
      ...(known ?? { version: 0, clusterName: evidence.configured.name, fingerprint: 0n, features: [] }),
      nodes,
    },
  };
  return asMade(evidence, { key: NODES, content, from: 'the surviving copy, without the lost nodes' });
}

function buildChains(
  { logs: before }: RebuiltSet,
  logs: readonly RebuiltLog[],
  { evidence, replication }: Survivors,
): RebuiltRegister {
  const base = newestCopy(CHAINS, evidence.sets)?.value;
  const chains = {
    version: 0,
    defaultReplication: replication,
    logs: new Map(logs.map(({ logId, segments }) => [logId, segments.map(({ segment }) => segment)])),
  };
  const content = {
    kind: 'chains' as const,
    ...(base !== undefined && { base }),
    chains,
    replication,
    made: new Set(before.map(({ logId }) => logId)),
  };
  return asMade(evidence, { key: CHAINS, content, from: 'the records that the surviving nodes can read' });
}

function partitionsOf(
  survivors: Survivors,
  findReplicaSet: (partitionId: number) => readonly number[],
): RebuiltRegister[] {
  const { evidence, replication } = survivors;
  const copy = newestTable(evidence.sets);
  const table = copy?.set.table;
  if (copy === undefined || table === undefined) return [];
  const content = { kind: 'table' as const, base: copy.value, table: { ...table, replication }, replication };
  return [
    asMade(evidence, { key: PARTITIONS, content, from: 'the surviving copy, with lower replication' }),
    ...table.partitions.map(({ id }) => buildEpoch(survivors, id, findReplicaSet(id))),
  ];
}

function listWorkers({ left }: Survivors): number[] {
  return left.filter(({ roles }) => roles.includes('worker')).map(({ id }) => id);
}

/** Assigns the partition to the nodes that hold its state, or to all surviving workers if none does. */
function buildEpoch(survivors: Survivors, partitionId: number, holders: readonly number[]): RebuiltRegister {
  const { evidence, replication } = survivors;
  const guessed = guessedVersion(evidence.stated.plannedAt);
  const seen = evidence.sets.flatMap(({ epochs }) => epochs.filter((one) => one.partitionId === partitionId));
  const live = (evidence.partitions ?? []).filter((one) => one.partitionId === partitionId);
  const replicas = (evidence.replicas ?? []).filter((one) => one.partitionId === partitionId);
  const shown = [
    ...seen.map(({ epoch }) => epoch),
    ...[...live, ...replicas].flatMap(({ leaderEpoch }) => leaderEpoch ?? []),
  ];
  const aboveAll = (versions: readonly number[]) =>
    versionAbove(Math.max(0, ...versions, ...live.map(({ currentVersion }) => currentVersion)), guessed);
  const version = aboveAll(seen.map((one) => one.version));
  const epoch: PartitionEpoch = {
    partitionId,
    version,
    replication,
    epoch: epochAbove(shown, guessed),
    replicaSet: holders.length > 0 ? holders : listWorkers(survivors),
    currentVersion: aboveAll(seen.map((one) => one.currentVersion)),
  };
  return asEpoch(evidence, epoch, 'the surviving nodes');
}
