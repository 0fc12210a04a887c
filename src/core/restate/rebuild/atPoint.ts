import { type Span, within, without } from '../../archive.ts';
import { largest } from '../../compare.ts';
import type { Interval } from '../../ids.ts';
import type { RegisterSet } from '../../registerSet.ts';
import { listOf } from '../../text.ts';
import { fMajority, makeLogletId, membersOf, showsExistence, splitLogletId } from '../logs/loglets.ts';
import { type FoundSet, newestCopy } from '../sets.ts';
import {
  CHAINS,
  type Chains,
  type ClusterNode,
  EPOCH_PREFIX,
  type Loglet,
  lastReplicated,
  type Replication,
  RULES,
  SCHEMA,
  type Segment,
  toServerId,
} from '../values.ts';
import { rebuildEpochs, rebuildTable } from './rebuildPartitions.ts';
import { rebuildNodes } from './rebuildSet.ts';
import {
  asCopy,
  asMade,
  heldSpans,
  type RebuiltRegister,
  type SetEvidence,
  type StoredLoglet,
} from './setEvidence.ts';

/**
 * The state of one log up to the restore point, as found in copies of the nodes' volumes. At the restore
 * point, the log's chain ended with a seal.
 */
interface LogAtPoint extends GoingOn {
  readonly logId: number;
  readonly end: bigint;
  /** LSNs before the end that no copy holds. */
  readonly missing: readonly Interval[];
  /** The number of records in segments that were created after the restore point. */
  readonly later: bigint;
}

/** The changes that a log's chain needs in order to continue from the copies. */
interface GoingOn {
  /** A segment index for which no copy holds any data. */
  readonly unused: number;
  /** Segments whose last record is on too few copies, each with the members of its nodeset that answer. */
  readonly thin: readonly { readonly index: number; readonly nodeset: readonly number[] }[];
}

interface Copies {
  readonly nodes: readonly ClusterNode[];
  /** The loglets that were found on each log-server that answers, by node id. */
  readonly stored: ReadonlyMap<number, readonly StoredLoglet[]>;
}

/** `from` gives, for each log, the first LSN that its partition has to apply. */
export function logsAtPoint(
  { logs }: Chains,
  { nodes, stored }: Copies,
  from: ReadonlyMap<number, bigint>,
): LogAtPoint[] {
  const copies = [...stored.values()].flat();
  return [...logs].map(([logId, segments]) => {
    const lastIndex = segments.at(-1)?.index ?? 0;
    const found = copies.filter(
      (copy) => splitLogletId(copy.logletId).logId === logId && showsExistence(copy),
    );
    const newer = found.filter(({ logletId }) => splitLogletId(logletId).index > lastIndex);
    const first = from.get(logId) ?? 1n;
    return {
      logId,
      end: segments.at(-1)?.base ?? 1n,
      missing: [
        // These records were trimmed, and the chain no longer lists them.
        { from: 1n, to: segments[0]?.base ?? 1n },
        ...segments.flatMap((segment, index) => findMissing(segment, segments[index + 1]?.base, found)),
      ].flatMap((span) => without(span, [{ from: 0n, to: first }])),
      later: recordsIn(newer),
      unused: Math.max(lastIndex, ...newer.map(({ logletId }) => splitLogletId(logletId).index)) + 1,
      thin: segments.flatMap((segment, index) => {
        const end = segments[index + 1]?.base ?? 0n;
        if (segment.kind !== 'replicated' || end <= first || end === segment.base) return [];
        if (isEndFound(segment, end, { nodes, stored })) return [];
        return [{ index: segment.index, nodeset: segment.nodeset.filter((id) => stored.has(id)) }];
      }),
    };
  });
}

/**
 * A reader takes a loglet's tail from the first f-majority that answers, even if the chain names the end, and
 * never asks again. So an f-majority must exist, and every f-majority must hold the last record. Copies taken
 * at different times do not guarantee that.
 */
function isEndFound(loglet: Loglet, end: bigint, { nodes, stored }: Copies): boolean {
  const members = membersOf(loglet.nodeset, nodes);
  const areEnough = (ids: readonly number[]) =>
    fMajority(loglet.replication, members, new Set(ids.map(toServerId))) !== 'no';
  const isAtEnd = ({ logletId, localTail }: StoredLoglet) =>
    logletId === loglet.logletId && loglet.base + localTail - 1n >= end;
  const there = [...stored.keys()];
  return areEnough(there) && !areEnough(there.filter((id) => !stored.get(id)?.some(isAtEnd)));
}

function findMissing(segment: Segment, end: bigint | undefined, copies: readonly StoredLoglet[]): Span[] {
  if (segment.kind !== 'replicated' || end === undefined) return [];
  // A reader skips everything up to the highest trim point that any node reports, even if another node still
  // has the records.
  const trimmed = copies
    .filter(({ logletId }) => logletId === segment.logletId)
    .map(({ trimPoint }) => trimPoint)
    .reduce(largest, 0n);
  const readable = within({ from: segment.base + trimmed, to: end }, heldSpans(segment, copies));
  return without({ from: segment.base, to: end }, readable);
}

/** Counts the records, using the highest tail that any server reports for each loglet. */
function recordsIn(copies: readonly StoredLoglet[]): bigint {
  const tails = new Map<bigint, bigint>();
  for (const { logletId, localTail } of copies)
    if (localTail > (tails.get(logletId) ?? 1n)) tails.set(logletId, localTail);
  return [...tails.values()].reduce((sum, tail) => sum + tail - 1n, 0n);
}

/**
 * Builds chains in which each log ends where it ended at the restore point, and continues in a segment for
 * which no copy holds data. A segment in `thin`, whose last record is on too few copies, gets a replication
 * of one. An f-majority then requires all of its nodes.
 */
export function goneOnAt(
  { logs }: Chains,
  goingOn: ReadonlyMap<number, GoingOn>,
): ReadonlyMap<number, readonly Segment[]> {
  return new Map(
    [...logs].map(([logId, segments]) => {
      const mark = segments.at(-1);
      const before = segments.slice(0, -1);
      const { unused: index, thin = [] } = goingOn.get(logId) ?? {};
      if (mark?.kind !== 'sealed' || index === undefined) throw new Error(`log ${logId} is not paused`);
      const ended = before.map((segment) => {
        const { nodeset } = thin.find((one) => one.index === segment.index) ?? {};
        return nodeset === undefined ? segment : { ...segment, nodeset, replication: { node: 1 } };
      });
      const template = lastReplicated(before) ?? shapeOf(logs);
      const next = { ...template, index, base: mark.base, logletId: makeLogletId(logId, index) };
      return [logId, [...ended, next]];
    }),
  );
}

/**
 * A log that was empty at the restore point has only its seal, so its new segment is modelled on that of
 * another log.
 */
function shapeOf(logs: Chains['logs']): Loglet {
  const found = lastReplicated([...logs.values()].flat());
  if (found === undefined) throw new Error('no log has a replicated segment');
  return found;
}

/**
 * Builds the registers of a cluster that restarts from a restore point. Partitions replay their logs from the
 * beginning. Leader epochs therefore start above every epoch in those logs, and services are registered under
 * a later version than any that a partition may have used.
 */
export function registersAtPoint(
  evidence: SetEvidence,
  goingOn: ReadonlyMap<number, GoingOn>,
): readonly RebuiltRegister[] {
  const { register: nodesRegister, nodes } = rebuildNodes(evidence, undefined);
  const chains = newestCopy(CHAINS, evidence.sets);
  const found = chains?.set.chains;
  if (chains === undefined || found === undefined) throw new Error('a point has chains');
  const logs = goneOnAt(found, goingOn);
  const content = {
    kind: 'chains' as const,
    base: chains.value,
    chains: { ...found, logs },
    made: new Set(logs.keys()),
  };
  const { table, register: tableRegister } = rebuildTable(evidence, []);
  const { registers: epochs } = rebuildEpochs(evidence, { nodes, table, logs: [] });
  const others = [SCHEMA, RULES].flatMap((key) => {
    const copy = newestCopy(key, evidence.sets);
    if (copy === undefined) return [];
    if (key === RULES) return [asCopy(key, copy)];
    return [asMade(evidence, { key, content: { kind: 'lifted', value: copy.value }, from: copy.set.name })];
  });
  return [
    nodesRegister,
    asMade(evidence, { key: CHAINS, content, from: chains.set.name }),
    tableRegister,
    ...epochs,
    ...others,
  ];
}

/** More copies than any cluster has nodes. */
const BEYOND = 100;

/**
 * Returns settings that ask for more copies than can exist, so that no log gets a new segment. The original
 * settings can be computed from the result, so they can be restored after a crash.
 */
export function withheld(replication: Replication): Replication {
  return shifted(replication, BEYOND);
}

export function isWithheld(replication: Replication): boolean {
  return Object.values(replication).some((copies) => copies > BEYOND);
}

/**
 * Returns the replication as the operator configured it. The raised value that withholds new segments would
 * make too few nodes count as enough to end a log.
 */
export function released(replication: Replication): Replication {
  return isWithheld(replication) ? shifted(replication, -BEYOND) : replication;
}

function shifted(replication: Replication, by: number): Replication {
  return Object.fromEntries(Object.entries(replication).map(([scope, copies]) => [scope, copies + by]));
}

/**
 * Returns the end of each log if every chain ends with a seal, so that no log accepts records, and
 * `undefined` otherwise. One register holds all chains, so one version of it describes the whole cluster at a
 * single moment.
 */
export function standstill({ logs }: Chains): ReadonlyMap<number, bigint> | undefined {
  const ends = new Map<number, bigint>();
  for (const [logId, segments] of logs) {
    const last = segments.at(-1);
    if (last?.kind !== 'sealed') return undefined;
    ends.set(logId, last.base);
  }
  return ends.size === 0 ? undefined : ends;
}

/**
 * Lists the registers that were written since `before`. It ignores the chains, which define the restore
 * point, and the leader epochs, which a restore recreates.
 */
export function changedSince(before: RegisterSet, versions: ReadonlyMap<string, number>): string[] {
  return [...new Set([...before.keys(), ...versions.keys()])].filter(
    (key) =>
      key !== CHAINS && !key.startsWith(EPOCH_PREFIX) && before.get(key)?.version !== versions.get(key),
  );
}

/**
 * Reports logs with trimmed records that no remaining snapshot covers. Trimmed records survive only in
 * snapshots.
 */
export function findTrimmedLogs(
  { chains }: FoundSet,
  logs: readonly { readonly logId: string; readonly from: bigint }[],
): string[] {
  const trimmed = [...(chains?.logs ?? [])].flatMap(([logId, segments]) => {
    const begins = segments[0]?.base ?? 1n;
    const from = logs.find((log) => Number(log.logId) === logId)?.from ?? 1n;
    return begins > from ? [`log ${logId} begins at ${begins}`] : [];
  });
  return listOf(
    trimmed.length > 0 &&
      `Logs were already trimmed when the restore point was created (${trimmed.join(', ')}), ` +
        'and Restate no longer retains the partition snapshots from that time. Choose a later point. ' +
        'To keep points restorable, set `worker.snapshots.num-retained` in Restate’s configuration ' +
        'to the number of snapshots that it takes during the lifetime of a point.',
  );
}
