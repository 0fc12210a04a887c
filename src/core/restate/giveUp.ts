import { union } from '../archive.ts';
import { largest, smallest } from '../compare.ts';
import { fMajority, logletIdOf, membersOf, placeOf, showsExistence } from './loglets.ts';
import type { RebuiltSet } from './rebuildSet.ts';
import type { RebuiltLog, RebuiltSegment } from './rebuiltLog.ts';
import {
  asMade,
  heldOf,
  nodeIdAt,
  type RebuiltRegister,
  type SetEvidence,
  type StoredLoglet,
} from './setEvidence.ts';
import { epochAbove, guessedVersion, newestCopy, versionAbove } from './sets.ts';
import {
  CHAINS,
  type ClusterNode,
  EPOCH_PREFIX,
  NODES,
  PARTITIONS,
  type PartitionEpoch,
  type Problem,
  type Replication,
  type Segment,
  serverIdOf,
  verdictOf,
} from './values.ts';

/**
 * The registers of a cluster that goes on without nodes that are gone for good, and with them an f-majority of its logs. All at once,
 * for every log hangs on the same nodes:
 *
 *   1. the lost nodes are disabled, and what is new gets as many copies as there are nodes left;
 *   2. each log that needs them ends where its partition can read no further, and a new segment follows there. A partition reads on from what it
 *      has applied, and stops for good before a record that nobody holds, also in an older segment;
 *   3. each partition is led by nodes that are left, in an epoch above all before.
 */
export function withoutLost(rebuilt: RebuiltSet, evidence: SetEvidence): RebuiltSet {
  if (evidence.stated.lost === undefined) return rebuilt;
  const lost = silentAmong(rebuilt.nodes, evidence);
  const left = rebuilt.nodes.filter(({ id, roles }) => !lost.has(id) && roles.includes('log-server'));
  const copies = Math.max(1, Math.min(usualCopies(evidence), left.length));
  const around = { evidence, left, lost, nodes: rebuilt.nodes, replication: { node: copies } };
  const logs = rebuilt.logs.map((log) => (isWhole(log, around) ? log : shorten(log, around)));
  const nodes = rebuilt.nodes.map((node) =>
    lost.has(node.id) ? { ...node, storageState: 'disabled' as const } : node,
  );
  const made = [nodesRegister(nodes, evidence), chainsOf(rebuilt, logs, around), ...partitionsOf(around)];
  const registers = [
    ...made,
    ...rebuilt.registers.filter(({ key }) => !made.some((register) => register.key === key)),
  ];
  return {
    ...rebuilt,
    nodes,
    registers,
    logs,
    problems: [...rebuilt.problems, ...contradictionsIn(around, rebuilt, logs)],
  };
}

interface Around {
  readonly evidence: SetEvidence;
  readonly left: readonly ClusterNode[];
  readonly lost: ReadonlySet<number>;
  readonly nodes: readonly ClusterNode[];
  /** Of all that is new. */
  readonly replication: Replication;
}

/** Those that an earlier try has disabled already are as lost as the others. */
function silentAmong(nodes: readonly ClusterNode[], evidence: SetEvidence): ReadonlySet<number> {
  const answering = new Set(
    evidence.looks.flatMap((look) =>
      look.ident === undefined ? [] : [nodeIdAt(evidence, nodes, look.address)],
    ),
  );
  return new Set(
    nodes.flatMap(({ id, roles }) => (answering.has(id) || !roles.includes('log-server') ? [] : [id])),
  );
}

/** Whether those that are left hold every record of it that was acknowledged, and can end it. */
function isWhole({ logId, segments }: RebuiltLog, around: Around): boolean {
  const { nodes, lost, left } = around;
  const next = appliedBy(around, logId) + 1n;
  const answering = new Set(left.map(({ id }) => serverIdOf(id)));
  // As it was when the records were written: a node that was disabled since may have held them.
  const before = nodes.map((node) =>
    lost.has(node.id) ? { ...node, storageState: 'read-write' as const } : node,
  );
  return segments.every(
    ({ segment, end }) =>
      segment.kind !== 'replicated' ||
      (end !== undefined && end <= next) ||
      fMajority(segment.replication, membersOf(segment.nodeset, before), answering) === 'yes',
  );
}

function usualCopies({ sets }: SetEvidence): number {
  const usual = newestCopy(CHAINS, sets)?.set.chains?.defaultReplication ?? {};
  return Math.max(1, ...Object.values(usual));
}

function contradictionsIn(
  { evidence, left, lost }: Around,
  { nodes, logs: before }: RebuiltSet,
  logs: readonly RebuiltLog[],
): Problem[] {
  const says = (message: string): Problem => ({ weighs: 'contradiction', message });
  const known = new Set(nodes.flatMap(({ id, name }) => [name, `N${id}`]));
  const unknown = (evidence.stated.lost ?? []).filter((name) => !known.has(name));
  const named = evidence.stated.lost ?? [];
  const answering = nodes.filter(
    ({ id, name }) => !lost.has(id) && (named.includes(name) || named.includes(`N${id}`)),
  );
  return [
    ...unknown.map((name) => says(`There is no node ${name}: it cannot be given up.`)),
    ...answering.map(({ name }) => says(`${name} answers: it is not lost.`)),
    ...(logs.every((log, at) => log === before[at])
      ? [says('Every log can go on without the silent nodes: no record has to be given up.')]
      : []),
    ...(left.length === 0 ? [says('No log-server would be left.')] : []),
    ...(evidence.replicas === undefined
      ? [
          says(
            'No node shows how far its partitions have come, so nobody can say where their logs may end: those that answer have been restarted, and wait for a metadata store. Run this first without `--lost`: it brings the store back. Then run it again.',
          ),
        ]
      : []),
  ];
}

/** Where the partition of a log can read no further: a new segment begins there. */
function shorten(log: RebuiltLog, around: Around): RebuiltLog {
  const { left, replication } = around;
  const { logId } = log;
  const applied = appliedBy(around, logId);
  const stored = storedOf(around, logId);
  const end = readableUntil(log, applied + 1n, stored);
  const kept = log.segments.filter(({ segment }) => segment.kind !== 'sealed' && segment.base < end);
  const indices = [...log.segments.map(({ segment }) => segment.index), ...existing(stored)];
  const index = Math.max(-1, ...indices) + 1;
  const leader = left.find(({ id }) => holdsState(around, logId, id)) ?? left[0];
  const next: Segment = {
    ...{ kind: 'replicated', index, base: end, logletId: logletIdOf(logId, index), replication },
    sequencer: { id: leader?.id ?? 1, generation: leader?.generation ?? 1 },
    nodeset: left.map(({ id }) => id),
  };
  const segments: RebuiltSegment[] = [
    ...kept.map((one, place) => (place === kept.length - 1 ? { ...one, end } : one)),
    { segment: next, from: 'loglets' },
  ];
  const state =
    applied === 0n
      ? // A node keeps the state of a partition that moved away, and shows it nowhere.
        'no node that is left shows a state: it is read from the log again. Should one still have an old state that is ahead of the log, Restate gives the partition up there: copy the volumes of the nodes that are left first'
      : `it has applied everything below ${applied + 1n}`;
  const problem: Problem = {
    weighs: 'loss',
    logId,
    message: `Log ${logId} goes on at ${end}. What was acknowledged from there on is lost: only the lost nodes had it, or it lies behind a record that only they had. Of partition ${logId}, ${state}.`,
  };
  const { atRisk: _, ...rest } = log;
  const contradictions = log.problems.filter(({ weighs }) => weighs === 'contradiction');
  const problems = [...contradictions, problem];
  const shortened = { ...rest, segments, last: 'active' as const, lost: [{ from: end }] };
  return { ...shortened, problems, verdict: verdictOf(problems) };
}

/** Up to which LSN a partition of this log has applied it, on a node that is left; 0 where none has its state. */
function appliedBy({ evidence, lost }: Around, partitionId: number): bigint {
  const own = (evidence.replicas ?? []).filter(
    (one) => one.partitionId === partitionId && !lost.has(one.node.id),
  );
  return own.map(({ appliedLsn }) => appliedLsn).reduce(largest, 0n);
}

function holdsState({ evidence }: Around, partitionId: number, nodeId: number): boolean {
  return (evidence.replicas ?? []).some(
    (one) => one.partitionId === partitionId && one.node.id === nodeId && one.appliedLsn > 0n,
  );
}

function storedOf({ evidence }: Around, logId: number): StoredLoglet[] {
  return [...evidence.stored.values()].flat().filter(({ logletId }) => placeOf(logletId).logId === logId);
}

function existing(stored: readonly StoredLoglet[]): number[] {
  return stored.filter(showsExistence).map(({ logletId }) => placeOf(logletId).index);
}

/**
 * From `next` on, the first record that nobody who is left holds, or shows to readers: those of the last loglet only as far as it was
 * told that they are acknowledged.
 */
function readableUntil({ segments }: RebuiltLog, next: bigint, stored: readonly StoredLoglet[]): bigint {
  let at = next;
  for (const { segment, end } of segments) {
    if (segment.kind !== 'replicated' || (end !== undefined && end <= at)) continue;
    const copies = stored.filter(({ logletId }) => logletId === segment.logletId);
    const told = copies.map(({ knownGlobalTail }) => knownGlobalTail).reduce(largest, 1n);
    const start = largest(at, segment.base);
    const held = union(heldOf(segment, copies)).find(({ from, to }) => from <= start && start < to);
    at = largest(at, smallest(held?.to ?? start, segment.base + told - 1n));
    if (end === undefined || at < end) return at;
    // A seal that lost may have completed records beyond the end. They are not those of the next segment.
    at = end;
  }
  return at;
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
  return asMade(evidence, { key: NODES, content, from: 'what is left, without the lost nodes' });
}

function chainsOf(
  { logs: before }: RebuiltSet,
  logs: readonly RebuiltLog[],
  { evidence, replication }: Around,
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
    ...{ chains, replication, made: new Set(before.map(({ logId }) => logId)) },
  };
  return asMade(evidence, { key: CHAINS, content, from: 'what the nodes that are left can read' });
}

function partitionsOf({ evidence, left, replication, ...rest }: Around): RebuiltRegister[] {
  const copy = newestCopy(PARTITIONS, evidence.sets);
  const table = copy?.set.table;
  if (copy === undefined || table === undefined) return [];
  const content = { kind: 'table' as const, base: copy.value, table: { ...table, replication }, replication };
  const around = { evidence, left, replication, ...rest };
  return [
    asMade(evidence, { key: PARTITIONS, content, from: 'what is left, with fewer copies' }),
    ...table.partitions.map(({ id }) => epochOf(around, id)),
  ];
}

/** Led by those that have its state; by any where none has. */
function epochOf(around: Around, partitionId: number): RebuiltRegister {
  const { evidence, left, replication } = around;
  const workers = left.filter(({ roles }) => roles.includes('worker')).map(({ id }) => id);
  const holders = workers.filter((id) => holdsState(around, partitionId, id));
  const guessed = guessedVersion(evidence.stated.plannedAt);
  const key = `${EPOCH_PREFIX}${partitionId}`;
  const seen = evidence.sets.flatMap(({ epochs }) => epochs.filter((one) => one.partitionId === partitionId));
  const live = (evidence.partitions ?? []).filter((one) => one.partitionId === partitionId);
  const shown = [
    ...seen.map(({ epoch }) => epoch),
    ...live.map(({ leaderEpoch }) => leaderEpoch),
    ...(evidence.replicas ?? []).flatMap((one) =>
      one.partitionId === partitionId && one.leaderEpoch !== undefined ? [one.leaderEpoch] : [],
    ),
  ];
  const aboveAll = (versions: readonly number[]) =>
    versionAbove(Math.max(0, ...versions, ...live.map(({ currentVersion }) => currentVersion)), guessed);
  const version = aboveAll(seen.map((one) => one.version));
  const epoch: PartitionEpoch = {
    ...{ partitionId, version, replication },
    epoch: epochAbove(shown, guessed),
    replicaSet: holders.length > 0 ? holders : workers,
    currentVersion: aboveAll(seen.map((one) => one.currentVersion)),
  };
  return { key, version, content: { kind: 'epoch', epoch }, from: 'the nodes that are left' };
}
