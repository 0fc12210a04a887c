import type { Span } from '../../archive.ts';
import { union } from '../../archive.ts';
import { largest, smallest } from '../../compare.ts';
import { decideVerdict } from '../../evidence.ts';
import { makeLogletId, showsExistence, splitLogletId } from '../logs/loglets.ts';
import type { ClusterNode, Loglet, Problem, Replication } from '../values.ts';
import type { LogletSpan, RebuiltLog, RebuiltSegment } from './rebuiltLog.ts';
import { heldSpans, type SetEvidence, type StoredLoglet } from './setEvidence.ts';

/** A cluster that continues without some of its nodes. */
export interface Survivors {
  readonly evidence: SetEvidence;
  /** The log-servers that survive. */
  readonly left: readonly ClusterNode[];
  readonly lost: ReadonlySet<number>;
  readonly nodes: readonly ClusterNode[];
  /** The replication of new segments and of partitions. */
  readonly replication: Replication;
  /**
   * The number of probes, one for each partition. It is zero if fillers cannot be written to this cluster.
   */
  readonly probes: number;
}

/**
 * Ends a log where its partition can read no further. If the archive continues the log from there, a loglet
 * follows with the archived records, and with the surviving records after those. Then comes a loglet of fillers,
 * and then the segment for new records.
 */
export function shortenLog(log: RebuiltLog, survivors: Survivors): RebuiltLog {
  const { evidence, left, lost, nodes, replication, probes } = survivors;
  const { logId } = log;
  const applied = appliedBy(survivors, logId);
  const stored = listStored(survivors, logId);
  const cut = readableUntil(log, applied + 1n, stored);
  const tail = evidence.archived?.get(logId);
  const archived = tail?.from === cut ? tail : undefined;
  const end = archived === undefined ? cut : readableUntil(log, archived.to, stored);
  const surviving = archived === undefined ? [] : locateRecords(log, { from: archived.to, to: end });
  const retained = log.segments.filter(({ segment }) => segment.kind !== 'sealed' && segment.base < cut);
  const firstUnused =
    Math.max(-1, ...log.segments.map(({ segment }) => segment.index), ...existing(stored)) + 1;
  const unused = archived === undefined ? firstUnused : firstUnused + 1;
  const loglet = (index: number, base: bigint, sequencer: ClusterNode | undefined): Loglet => ({
    kind: 'replicated',
    index,
    base,
    logletId: makeLogletId(logId, index),
    replication,
    sequencer: { id: sequencer?.id ?? 1, generation: sequencer?.generation ?? 1 },
    nodeset: left.map(({ id }) => id),
  });
  const surveyed = evidence.losses?.get(logId);
  // With a single partition, no other partition could drop its messages, so no fillers are needed.
  const count = probes > 1 ? surveyed?.fillers : undefined;
  const resumesAt = count === undefined ? end : end + count + BigInt(probes);
  const [holder] = findHolders(survivors, log, cut);
  const segments: RebuiltSegment[] = retained.map((one, index) =>
    index === retained.length - 1 ? { ...one, end: cut } : one,
  );
  // Name a lost node as the sequencer of the loglets that the recovery writes. A live sequencer would
  // consider them empty.
  const lostNode = nodes.find(({ id }) => lost.has(id));
  if (archived !== undefined)
    segments.push({ segment: loglet(firstUnused, cut, lostNode), end, from: 'archive' });
  if (count !== undefined)
    segments.push({ segment: loglet(unused, end, lostNode), end: resumesAt, from: 'fillers' });
  const sequencer = left.find(({ id }) => id === holder) ?? left[0];
  segments.push({
    segment: loglet(count === undefined ? unused : unused + 1, resumesAt, sequencer),
    from: 'loglets',
  });
  const problems = [
    // The cut settles every doubt about the log's last records, but none about the LSNs of the earlier ones.
    ...log.problems.filter((one) => one.weighs === 'contradiction' || one === log.undecided?.problem),
    describeCut(survivors, logId, end),
  ];
  const { atRisk: _, ...rest } = log;
  return {
    ...rest,
    segments,
    last: 'active',
    lost: [{ from: end }],
    ...(archived && { archived: { ...archived, logletId: makeLogletId(logId, firstUnused), surviving } }),
    ...(surveyed !== undefined && { application: surveyed.application }),
    ...(count !== undefined && { fillers: { logletId: makeLogletId(logId, unused), count } }),
    problems,
    verdict: decideVerdict(problems),
  };
}

/** Translates a span of LSNs into offsets of the loglets that hold it. */
function locateRecords({ segments }: RebuiltLog, span: Span): LogletSpan[] {
  return segments.flatMap(({ segment, end = span.to }) => {
    const [from, to] = [largest(span.from, segment.base), smallest(span.to, end)];
    if (segment.kind !== 'replicated' || from >= to) return [];
    return { logletId: segment.logletId, from: from - segment.base + 1n, to: to - segment.base + 1n };
  });
}

function describeCut(survivors: Survivors, logId: number, end: bigint): Problem {
  const applied = appliedBy(survivors, logId);
  const state =
    applied === 0n
      ? 'no surviving node reports a state. ' +
        'If the recovery finds an old state or a snapshot with later records, it uses that and less is lost'
      : `a surviving replica has applied every record below ${applied + 1n}`;
  const archived = (survivors.evidence.replicas ?? []).some(
    ({ partitionId, archivedLsn = 0n }) => partitionId === logId && archivedLsn >= end,
  );
  const snapshot = archived
    ? ` The newest snapshot of partition ${logId} contains some of the lost work. Move the partition's ` +
      'snapshots aside before you add a node, or that node starts with a different state.'
    : '';
  return {
    weighs: 'loss',
    logId,
    message:
      `Log ${logId} continues at ${end}. Records that were acknowledged at or after this ` +
      'position are lost, because only the lost nodes had them or an earlier record. ' +
      `For partition ${logId}, ${state}.${snapshot}`,
  };
}

/**
 * The highest LSN that the partition has applied on a surviving node, or 0 if no surviving node has its
 * state.
 */
export function appliedBy({ evidence, lost }: Survivors, partitionId: number): bigint {
  const own = (evidence.replicas ?? []).filter(
    (one) => one.partitionId === partitionId && !lost.has(one.node.id),
  );
  return own.map(({ appliedLsn }) => appliedLsn).reduce(largest, 0n);
}

/**
 * Returns the surviving nodes whose partition state can replay the log up to `end`. A state that would need a
 * lost record cannot.
 */
export function findHolders(survivors: Survivors, log: RebuiltLog, end = 0n): number[] {
  const stored = listStored(survivors, log.logId);
  const replicas = (survivors.evidence.replicas ?? []).filter(
    ({ partitionId, appliedLsn }) =>
      partitionId === log.logId && appliedLsn > 0n && readableUntil(log, appliedLsn + 1n, stored) >= end,
  );
  return survivors.left.map(({ id }) => id).filter((id) => replicas.some(({ node }) => node.id === id));
}

function listStored({ evidence }: Survivors, logId: number): StoredLoglet[] {
  return [...evidence.stored.values()]
    .flat()
    .filter(({ logletId }) => splitLogletId(logletId).logId === logId);
}

function existing(stored: readonly StoredLoglet[]): number[] {
  return stored.filter(showsExistence).map(({ logletId }) => splitLogletId(logletId).index);
}

/**
 * Returns the first LSN from `next` on that no surviving node holds or serves to readers. A node serves the
 * records of the last loglet only up to the tail that it was told is acknowledged.
 */
function readableUntil({ segments }: RebuiltLog, next: bigint, stored: readonly StoredLoglet[]): bigint {
  let at = next;
  for (const { segment, end } of segments) {
    if (segment.kind !== 'replicated' || (end !== undefined && end <= at)) continue;
    const copies = stored.filter(({ logletId }) => logletId === segment.logletId);
    const reported = copies.map(({ knownGlobalTail }) => knownGlobalTail).reduce(largest, 1n);
    const start = largest(at, segment.base);
    const held = union(heldSpans(segment, copies)).find(({ from, to }) => from <= start && start < to);
    at = largest(at, smallest(held?.to ?? start, segment.base + reported - 1n));
    if (end === undefined || at < end) return at;
    // A seal that lost a race may have completed records beyond the end. They do not belong to the next
    // segment.
    at = end;
  }
  return at;
}
