import { type Span, within, without } from '../archive.ts';
import { largest } from '../compare.ts';
import type { Interval } from '../evidence.ts';
import type { RegisterSet } from '../registerSet.ts';
import { fMajority, makeLogletId, membersOf, showsExistence, splitLogletId } from './loglets.ts';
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
import { newestCopy } from './sets.ts';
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
} from './values.ts';

/** What copies of the nodes' volumes hold of one log, up to the moment at which its chain ended with a seal. */
interface LogAtPoint extends GoingOn {
  readonly logId: number;
  readonly end: bigint;
  /** LSNs before the end that no copy holds. */
  readonly missing: readonly Interval[];
  /** Records in segments that were made after the moment. */
  readonly later: bigint;
}

/** What the copies make different in the chain of a log. */
interface GoingOn {
  /** A segment that no copy has anything of. */
  readonly unused: number;
  /** Segments whose last record too few copies hold, with the nodes that are there to be asked for it. */
  readonly thin: readonly { readonly index: number; readonly nodeset: readonly number[] }[];
}

interface Copies {
  readonly nodes: readonly ClusterNode[];
  /** By node id: what each log-server that answers holds, of every loglet that can be found. */
  readonly stored: ReadonlyMap<number, readonly StoredLoglet[]>;
}

/** `from`: the first record that a log's partition has to apply. */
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
        // Trimmed, and the chain does not tell of it any more.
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
 * A reader takes the tail of a loglet from the first f-majority that answers, also where the chain names the end, and never asks
 * again. So there must be one, and each must hold the last record. Copies of different ages do not promise that.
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
  // A reader skips everything up to the highest trim point that any node reports, even if another node still has the records.
  const trimmed = copies
    .filter(({ logletId }) => logletId === segment.logletId)
    .map(({ trimPoint }) => trimPoint)
    .reduce(largest, 0n);
  const readable = within({ from: segment.base + trimmed, to: end }, heldSpans(segment, copies));
  return without({ from: segment.base, to: end }, readable);
}

/** The highest that any server has of each loglet. */
function recordsIn(copies: readonly StoredLoglet[]): bigint {
  const tails = new Map<bigint, bigint>();
  for (const { logletId, localTail } of copies)
    if (localTail > (tails.get(logletId) ?? 1n)) tails.set(logletId, localTail);
  return [...tails.values()].reduce((sum, tail) => sum + tail - 1n, 0n);
}

/**
 * Each log ends where it ended at the moment, and goes on in a segment that no copy has anything of. A thin segment says that its
 * records have one copy: then only all of its nodes are an f-majority.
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
      if (mark?.kind !== 'sealed' || index === undefined)
        throw new Error(`log ${logId} does not stand still`);
      return [
        logId,
        [
          ...before.map((segment) => {
            const { nodeset } = thin.find((one) => one.index === segment.index) ?? {};
            return nodeset === undefined ? segment : { ...segment, nodeset, replication: { node: 1 } };
          }),
          {
            ...(lastReplicated(before) ?? shapeOf(logs)),
            index,
            base: mark.base,
            logletId: makeLogletId(logId, index),
          },
        ],
      ];
    }),
  );
}

/** A log that was empty at the moment has no segment but its seal: its new one is like those of the others. */
function shapeOf(logs: Chains['logs']): Loglet {
  const found = lastReplicated([...logs.values()].flat());
  if (found === undefined) throw new Error('no log has a replicated segment');
  return found;
}

/**
 * The registers of a cluster that begins again at a moment. Partitions apply their logs from the beginning, so leaderships begin
 * above all that these tell of, and services are registered under a later version than partitions may have worked with.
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
 * Settings under which no log gets a new segment: they ask for more copies than there can be. What they were can be told from
 * them, so whoever finds them after a crash can put them back.
 */
export function withheld(replication: Replication): Replication {
  return shifted(replication, BEYOND);
}

export function isWithheld(replication: Replication): boolean {
  return Object.values(replication).some((copies) => copies > BEYOND);
}

/** The settings as people gave them. Whoever decided by the others would take a few nodes for enough to end a log. */
export function released(replication: Replication): Replication {
  return isWithheld(replication) ? shifted(replication, -BEYOND) : replication;
}

function shifted(replication: Replication, by: number): Replication {
  return Object.fromEntries(Object.entries(replication).map(([scope, copies]) => [scope, copies + by]));
}

/**
 * Where each log ends, if this version of the chains shows that no log takes records: every chain ends with a seal. One register
 * holds all of them, so one version of it is one moment of the whole cluster. `undefined`: it shows no such moment.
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

/** Registers that were written meanwhile; but for chains, which the moment is about, and leaderships, which are made anew. */
export function changedSince(before: RegisterSet, versions: ReadonlyMap<string, number>): string[] {
  return [...new Set([...before.keys(), ...versions.keys()])].filter(
    (key) =>
      key !== CHAINS && !key.startsWith(EPOCH_PREFIX) && before.get(key)?.version !== versions.get(key),
  );
}
