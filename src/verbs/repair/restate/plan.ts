import { z } from 'zod';
import { type Frozen, serverIdSchema } from '../../../core/codec/common.ts';
import { canExtend, copiesIn, mostCopies } from '../../../core/restate/endLog.ts';
import type { ReplicaLook, StoreKind } from '../../../core/restate/evidence.ts';
import { fMajority, membersOf } from '../../../core/restate/loglets.ts';
import {
  type Chains,
  type ClusterNode,
  type PartitionTable,
  type Replication,
  type Segment,
  serverIdOf,
} from '../../../core/restate/values.ts';
import type { ExtendRequest } from '../../../engines/restate/Cluster.ts';
import { formatReplication } from '../../../engines/restate/format/flexbuffers.ts';
import { type Draft, plannedResult, replicationSchema, restateHead } from '../../../plans/plan.ts';
import { listOf } from '../../../plans/text.ts';

const nodeSchema = z.strictObject({ id: serverIdSchema, name: z.string() });

/** `repair` of a Restate cluster: logs and partitions get as many copies as they are to have, on the nodes that there are. */
export const restateRepairPlanSchema = z.strictObject({
  ...restateHead,
  kind: z.literal('restate-repair'),
  command: z.literal('repair'),
  replication: replicationSchema,
  /** What the settings ask for now is something else. */
  changesSettings: z.boolean(),
  /** Lost nodes that logs still count on. */
  replace: z.array(nodeSchema),
  /** Lost nodes that a metadata store in the nodes may still count on. */
  gone: z.array(nodeSchema),
  partitions: z.array(z.number().int().min(0)),
  /** New nodes begin with these; else they read every log from its beginning. */
  snapshots: z.boolean(),
});
export type RestateRepairPlan = Frozen<z.infer<typeof restateRepairPlanSchema>>;

export const copiesResultSchema = z.object({
  partition: z.number(),
  /** Nodes that hold its state, and have applied its log. */
  copies: z.number(),
  /** Log-servers of the last segment. */
  nodeset: z.array(serverIdSchema),
  isWhole: z.boolean(),
  /** Why it is not whole. */
  problems: z.array(z.string()).default([]),
});
export type CopiesResult = Frozen<z.infer<typeof copiesResultSchema>>;
export const restateRepairResultSchema = plannedResult(restateRepairPlanSchema.shape, {
  copies: z.array(copiesResultSchema),
});

export interface CopiesSituation {
  readonly cluster: { readonly id: string; readonly name: string };
  readonly nodes: readonly ClusterNode[];
  /** Ids. */
  readonly answering: ReadonlySet<number>;
  readonly chains: Chains;
  readonly table: PartitionTable;
  readonly replicas: readonly ReplicaLook[];
  readonly snapshots: 'configured' | 'none' | 'unknown';
  readonly store: StoreKind;
}

interface Wish {
  readonly replication?: Replication;
  /** Nodes by name or id that never come back. */
  readonly replace: readonly string[];
}

/** Pure. */
export function draftCopies(situation: CopiesSituation, wish: Wish): Draft<RestateRepairPlan> {
  const { nodes, answering, chains, table, cluster } = situation;
  const isNamed = ({ id, name }: ClusterNode) =>
    wish.replace.includes(name) || wish.replace.includes(serverIdOf(id));
  const replication = wish.replication ?? mostCopies(chains, table);
  const replaced = nodes.filter((node) => isNamed(node) && node.storageState !== 'disabled');
  const gone = nodes.filter(
    (node) =>
      situation.store === 'builtin' &&
      !answering.has(node.id) &&
      (node.storageState === 'disabled' || isNamed(node)),
  );
  const changesSettings = [chains.defaultReplication, table.replication].some(
    (now) => now !== undefined && formatReplication(now) !== formatReplication(replication),
  );
  const partitions = table.partitions.map(({ id }) => id);
  const isShort = partitions.some((id) => !copiesOf(situation, id, replication).isWhole);
  const isDone = !changesSettings && !isShort && replaced.length === 0;
  const problems = problemsOf(situation, { ...wish, replication, replaced, isDone });
  const named = (all: readonly ClusterNode[]) => all.map(({ id, name }) => ({ id: serverIdOf(id), name }));
  return {
    schemaVersion: 1,
    kind: 'restate-repair',
    command: 'repair',
    cluster,
    decision: problems.length > 0 ? 'refuse' : isDone ? 'nothing to do' : 'apply',
    problems,
    needs: [],
    given: [],
    assumptions: [],
    replication,
    changesSettings,
    partitions,
    replace: named(replaced),
    gone: named(gone),
    snapshots: situation.snapshots === 'configured',
  };
}

type Loglet = Extract<Segment, { readonly kind: 'replicated' }>;

function isReplicated(segment: Segment): segment is Loglet {
  return segment.kind === 'replicated';
}

function problemsOf(
  situation: CopiesSituation,
  {
    replace,
    replication,
    replaced,
    isDone,
  }: Wish & {
    readonly replication: Replication;
    readonly replaced: readonly ClusterNode[];
    /** No node is new to anything. */
    readonly isDone: boolean;
  },
): string[] {
  const { nodes, answering, chains, snapshots } = situation;
  const known = new Set(nodes.flatMap(({ id, name }) => [name, serverIdOf(id)]));
  const alive = replaced.filter(({ id }) => answering.has(id));
  const taking = nodes.filter(
    (node) => answering.has(node.id) && !replaced.includes(node) && node.storageState === 'read-write',
  );
  const logs = [...chains.logs];
  const needed = logs.flatMap(([id, segments]) =>
    isHeld(unapplied(id, segments, situation), situation) ? [] : [id],
  );
  const unread = logs.flatMap(([id, segments]) =>
    segments[0]?.base === 1n && isHeld(segments, situation) ? [] : [id],
  );
  return listOf(
    ...replace.filter((name) => !known.has(name)).map((name) => `There is no node ${name}.`),
    ...alive.map(({ name }) => `${name} answers: stop it first, and for good.`),
    replaced.length > 0 &&
      needed.length > 0 &&
      `Records of log ${needed.join(', ')} may be on silent nodes alone. \`vlog-dr rebuild-metastore --without-silent\` says which are lost then.`,
    !canExtend(
      replication,
      taking.map(({ id }) => id),
      nodes,
    ) &&
      `${taking.map(({ name }) => name).join(', ') || 'No node'} cannot hold ${formatReplication(replication)}. Start more nodes, with new names and empty directories, or ask for fewer copies: \`--replication\`.`,
    !isDone &&
      snapshots !== 'configured' &&
      unread.length > 0 &&
      `A new node has to read the whole log of its partitions, and that of log ${unread.join(', ')} has records that are trimmed or lost. Set \`worker.snapshots.destination\` in the configuration of every node, and restart one after the other, in order: it begins with a snapshot then.`,
  );
}

/** Segments of which a node was given up, and that have ended: Restate makes no copies of old records. */
export interface ThinLog {
  readonly logId: number;
  /** Behind the last of them. */
  readonly end: bigint;
  /** The last record that is in a snapshot of the partition. */
  readonly archived: bigint;
}

export function thinLogs({ chains, nodes, replicas }: CopiesSituation): ThinLog[] {
  const lost = givenUp(nodes);
  return [...chains.logs].flatMap(([logId, segments]) => {
    const ended = segments.slice(0, -1);
    const thin = ended.findLastIndex((one) => isReplicated(one) && one.nodeset.some((id) => lost.has(id)));
    const end = segments[thin + 1]?.base;
    if (thin < 0 || end === undefined) return [];
    return [{ logId, end, archived: highest(replicas, logId, (one) => one.archivedLsn) }];
  });
}

/** The chains of these logs without their thin segments. A log whose snapshot lacks a record of them keeps them. */
export function withoutThin({ logs }: Chains, thin: readonly ThinLog[]): Map<number, Segment[]> {
  return new Map(
    thin.flatMap(({ logId, end, archived }) => {
      const kept = (logs.get(logId) ?? []).filter(({ base }) => base >= end);
      // A new segment is made like the last loglet: a seal alone is no chain.
      return archived + 1n >= end && kept.some(isReplicated) ? [[logId, kept]] : [];
    }),
  );
}

/**
 * New segments for logs that count on a node that was given up, or have other copies than they are to have.
 * Restate may move them itself, but never to fewer nodes, and not at all without a leader or with `disable-auto-improvement`.
 */
export function newSegments(
  { chains, nodes, answering }: CopiesSituation,
  replication: Replication,
): ExtendRequest[] {
  const here = nodes.flatMap(({ id, storageState }) =>
    storageState === 'read-write' && answering.has(id) ? id : [],
  );
  const [first] = here;
  if (first === undefined || !canExtend(replication, here, nodes)) return [];
  return [...chains.logs].flatMap(([logId, segments]) => {
    const [last, end] = [segments.findLast(isReplicated), segments.at(-1)];
    const isClosed = end?.kind === 'other' || (end?.kind === 'sealed' && end.permanent);
    if (last === undefined || isClosed || whyMove(last, nodes, replication) === undefined) return [];
    // Each log begins at another spare node, so that they share the load. The least size is Restate's own.
    const spare = here.filter((id) => !last.nodeset.includes(id));
    const rotated = [...spare.splice(logId % spare.length), ...spare];
    const size = Math.max(last.nodeset.length, 2 * copiesIn(replication) - 1);
    const chosen = [...last.nodeset.filter((id) => here.includes(id)), ...rotated].slice(0, size);
    const nodeset = canExtend(replication, chosen, nodes) ? chosen : here;
    const sequencer = answering.has(last.sequencer.id) ? last.sequencer.id : first;
    return { logId, replication, nodeset, sequencer };
  });
}

function whyMove(last: Loglet, nodes: readonly ClusterNode[], replication: Replication): string | undefined {
  const lost = [...givenUp(nodes)].filter((id) => last.nodeset.includes(id));
  if (lost.length > 0) return `Its log still counts on ${lost.map(serverIdOf).join(', ')}.`;
  const has = formatReplication(last.replication);
  return has === formatReplication(replication) ? undefined : `Its log still has ${has}.`;
}

function givenUp(nodes: readonly ClusterNode[]): Set<number> {
  return new Set(nodes.flatMap(({ id, storageState }) => (storageState === 'disabled' ? id : [])));
}

function highest(
  replicas: readonly ReplicaLook[],
  partitionId: number,
  lsnOf: (one: ReplicaLook) => bigint | undefined,
): bigint {
  const found = replicas.filter((one) => one.partitionId === partitionId).map((one) => lsnOf(one) ?? 0n);
  return found.reduce((most, lsn) => (lsn > most ? lsn : most), 0n);
}

/** Which segments a snapshot that is made now would leave. */
function unapplied(logId: number, segments: readonly Segment[], situation: CopiesSituation): Segment[] {
  if (situation.snapshots !== 'configured') return [...segments];
  const applied = highest(situation.replicas, logId, (one) =>
    one.replay === 'active' && situation.answering.has(one.node.id) ? one.appliedLsn : undefined,
  );
  return segments.filter((_, at) => (segments[at + 1]?.base ?? applied + 2n) > applied + 1n);
}

/** Whether nodes that answer have every record: whoever was disabled since may have held some alone. */
function isHeld(segments: readonly Segment[], { nodes, answering }: CopiesSituation): boolean {
  const before = nodes.map((node) => ({ ...node, storageState: 'read-write' as const }));
  const here = new Set([...answering].map(serverIdOf));
  return segments.every(
    (one) => !isReplicated(one) || fMajority(one.replication, membersOf(one.nodeset, before), here) === 'yes',
  );
}

/** What a partition and its log have now, held against what they are to have. */
export function copiesOf(
  { chains, nodes, answering, replicas }: CopiesSituation,
  partition: number,
  replication: Replication,
): CopiesResult {
  const last = (chains.logs.get(partition) ?? []).findLast(isReplicated);
  const nodeset = (last?.nodeset ?? []).filter((id) => answering.has(id));
  const holders = replicas.flatMap(({ partitionId, replay, node }) =>
    partitionId === partition && replay === 'active' && answering.has(node.id) ? node.id : [],
  );
  const problems = listOf(
    last !== undefined && (whyMove(last, nodes, replication) ?? false),
    !canExtend(replication, nodeset, nodes) && 'Too few nodes of its log answer and take records.',
    !canExtend(replication, holders, nodes) &&
      `Too few working nodes have its state: ${holders.map(serverIdOf).join(', ') || 'none'}.`,
  );
  return {
    partition,
    copies: holders.length,
    nodeset: nodeset.map(serverIdOf),
    isWhole: problems.length === 0,
    problems,
  };
}
