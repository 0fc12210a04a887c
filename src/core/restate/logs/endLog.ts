import type { ServerId } from '../../ids.ts';
import { setsThatWouldSeal } from '../../quorum.ts';
import type { NodeSettings } from '../evidence.ts';
import {
  type Chains,
  type ClusterNode,
  type Loglet,
  listLoglets,
  type PartitionTable,
  type Replication,
} from '../values.ts';
import { type FMajority, fMajority, membersOf, sealSystem, spans } from './loglets.ts';

/** Whether the nodes that answer can seal a log's last loglet. */
export interface EndOfLog {
  readonly majority: FMajority;
  readonly silent: readonly ServerId[];
  /** Sets of unreachable nodes. The log could be sealed if any one of these sets answered. */
  readonly wouldSettle: readonly (readonly ServerId[])[];
}

export function endOfLog(
  { nodeset, replication }: Pick<Loglet, 'nodeset' | 'replication'>,
  { nodes, answering }: { readonly nodes: readonly ClusterNode[]; readonly answering: ReadonlySet<ServerId> },
): EndOfLog {
  const members = membersOf(nodeset, nodes);
  const majority = fMajority(replication, members, answering);
  return {
    majority,
    silent: members.flatMap(({ serverId, state }) =>
      state === 'disabled' || answering.has(serverId) ? [] : [serverId],
    ),
    wouldSettle: majority === 'yes' ? [] : setsThatWouldSeal(sealSystem(replication, members), answering),
  };
}

/** Whether a new loglet on these nodes could accept records with this replication. */
export function canExtend(
  replication: Replication,
  nodeset: readonly number[],
  nodes: readonly ClusterNode[],
): boolean {
  const candidates = membersOf(nodeset, nodes).filter(({ state }) => state === 'read-write');
  return spans(replication, candidates);
}

/**
 * The highest replication that is still in use in the chains or the partition table. The default alone is not
 * enough, because a recovery on fewer nodes lowers it.
 */
export function mostCopies(chains: Chains, table?: Pick<PartitionTable, 'replication'>): Replication {
  const now = chains.defaultReplication;
  const all = [...listLoglets(chains), table].flatMap((one) => one?.replication ?? []);
  return all.reduce((most, one) => (copiesIn(one) > copiesIn(most) ? one : most), now ?? { node: 1 });
}

/**
 * Returns the lowest `default-replication` in the nodes' settings, or `undefined` if the nodes cannot hold
 * that many copies of logs and partitions.
 */
export function configuredReplication(
  settings: readonly NodeSettings[],
  nodes: readonly ClusterNode[],
): Replication | undefined {
  const [lowest] = settings
    .flatMap(({ defaultReplication }) => defaultReplication ?? [])
    .sort((a, b) => copiesIn(a) - copiesIn(b));
  const withRole = (role: string) => nodes.filter(({ roles }) => roles.includes(role)).map(({ id }) => id);
  const fits =
    lowest !== undefined &&
    canExtend(lowest, withRole('log-server'), nodes) &&
    withRole('worker').length >= copiesIn(lowest);
  return fits ? lowest : undefined;
}

/** The replication and the number of log-servers before a restore onto too few nodes. */
export interface EarlierSize {
  readonly replication: Replication;
  readonly nodes: number;
}

/** Whether Restate trims records that no snapshot covers yet, which is its default on a single node. */
export function trimsWithoutSnapshots(
  settings: readonly NodeSettings[],
  nodes: readonly ClusterNode[],
  partitionReplication: Replication = {},
): boolean {
  const workers = nodes.filter(({ roles }) => roles.includes('worker'));
  const isCluster = workers.length > 1 || copiesIn(partitionReplication) > 1;
  return workers.some(({ id }) => {
    const mode = settings.find(({ nodeId }) => nodeId === id)?.durabilityMode;
    return mode === undefined ? !isCluster : mode === 'replica-set-only';
  });
}

/**
 * The ids of the nodes that are disabled, and of those that a chain names although they were removed from the
 * cluster.
 */
export function listGivenUp(nodes: readonly ClusterNode[], chains: Chains | undefined): Set<number> {
  const named = listLoglets(chains).flatMap(({ nodeset }) => nodeset);
  return new Set([
    ...nodes.filter(({ storageState }) => storageState === 'disabled').map(({ id }) => id),
    ...named.filter((id) => nodes.every((node) => node.id !== id)),
  ]);
}

export function copiesIn(replication: Replication): number {
  return Math.max(0, ...Object.values(replication));
}
