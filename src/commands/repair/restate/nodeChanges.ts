import { shellText } from '../../../core/commandLine.ts';
import {
  type CopiesState,
  listIncompleteLogs,
  listLogsAtRisk,
  listWorkingReplicas,
  withoutNodes,
} from '../../../core/restate/logs/copies.ts';
import { objectToReadmission } from '../../../core/restate/nodes/readmission.ts';
import { objectToGivingUp } from '../../../core/restate/nodes/signsOfLife.ts';
import { type ClusterNode, toServerId } from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';

/** The nodes that the operator has named, each by its name or its id. */
export interface NodeRequest {
  readonly replace: readonly string[];
  readonly remove?: readonly string[];
  readonly rejoin?: readonly string[];
  readonly readmit?: readonly string[];
  readonly restart?: readonly string[];
  readonly resetPartitions?: readonly string[];
}

export type NodeProcess = Pick<ClusterNode, 'name' | 'address'>;

export interface NodeChanges {
  /** Stopped nodes whose ids are given up. */
  readonly lost: readonly ClusterNode[];
  /** Running nodes that leave the cluster, with the addresses at which they answer. */
  readonly drain: readonly ClusterNode[];
  readonly rejoin: readonly (NodeProcess & { readonly setAside: boolean })[];
  /** Nodes that are marked `data-loss` although they have their data, with their configured addresses. */
  readonly readmit: readonly ClusterNode[];
  readonly restart: readonly NodeProcess[];
  readonly resetPartitions: readonly NodeProcess[];
  readonly problems: readonly string[];
}

/** Resolves the names of a request to node ids, and finds the reasons to refuse it. Pure. */
export function planNodeChanges(state: CopiesState, request: NodeRequest): NodeChanges {
  const { nodes, addresses, locations = [], controlledBy } = state;
  const { replace, remove = [], rejoin = [], readmit = [], restart = [], resetPartitions = [] } = request;
  const find = (names: readonly string[]) =>
    nodes.filter(({ id, name }) => names.includes(name) || names.includes(toServerId(id)));
  const locate = ({ id, name, address }: ClusterNode): NodeProcess => ({
    name,
    address: addresses?.get(id) ?? address,
  });
  const running = find(remove).filter(({ id }) => addresses?.has(id));
  const lost = find([...replace, ...remove, ...rejoin]).filter((node) => !running.includes(node));
  // A node that was removed earlier is known only to the configuration.
  const removed = locations.filter(({ name }) => nodes.every((node) => node.name !== name));
  const rejoining = [
    // A node that found its log-store empty needs no new directory. It may also rejoin by itself before an
    // operator has moved the old directory aside.
    ...find(rejoin).map((node) => ({
      ...locate(node),
      setAside: controlledBy === 'tool' || node.storageState !== 'data-loss',
    })),
    ...removed
      .filter(({ name }) => rejoin.includes(name))
      .map(({ name, address }) => ({ name, address, setAside: true })),
  ];
  const restarted = find([...restart, ...resetPartitions]);
  const controlled = [...running, ...rejoining, ...restarted].map(({ name }) => name);
  const wasRemoved = (name: string): boolean =>
    removed.some((place) => place.name === name) ||
    (state.removedIds ?? []).some((id) => toServerId(id) === name);
  const unknown = [
    ...[...replace, ...remove].filter((name) => !wasRemoved(name)),
    ...rejoin.filter((name) => removed.every((place) => place.name !== name)),
    ...readmit,
    ...restart,
    ...resetPartitions,
  ].filter((name) => find([name]).length === 0);
  const lists = [replace, remove, rejoin, readmit, restart, resetPartitions].map(find);
  const problems = listOf(
    ...unknown.map((name) => `There is no node ${name}.`),
    ...nodes
      .filter((node) => lists.filter((list) => list.includes(node)).length > 1)
      .map(({ name }) => `${name} is named in more than one option.`),
    ...objectToLoss(state, lost),
    ...restarted
      .filter(({ id }) => state.signsOfLife?.some(({ nodeId }) => nodeId === id))
      .map(
        ({ name, address }) =>
          `${name} cannot be restarted, ` +
          `because this machine cannot use ${address} to detect when it has stopped.`,
      ),
    ...restarted
      .filter(({ storageState }) => storageState === 'disabled' || storageState === 'data-loss')
      .map(describeBarredStart),
    ...find(readmit).flatMap((node) => objectToReturn(state, node) ?? []),
    ...controlled
      .filter((name) => controlledBy === 'tool' && locations.every((place) => place.name !== name))
      .map(
        (name) => `${name} must be stopped or started, but \`nodes\` in the configuration does not list it.`,
      ),
    resetPartitions.length > 0 && findUnrecoverablePartitions(state),
  );
  return {
    lost,
    drain: running.map((node) => ({ ...node, ...locate(node) })),
    rejoin: rejoining,
    // The process that got the node marked has also replaced its address in the nodes configuration.
    readmit: find(readmit).map((node) => ({
      ...node,
      address: locations.find(({ name }) => name === node.name)?.address ?? node.address,
    })),
    restart: find(restart).map(locate),
    resetPartitions: find(resetPartitions).map(locate),
    problems,
  };
}

function objectToReturn({ directories, cluster }: CopiesState, node: ClusterNode): string | undefined {
  const { name, storageState } = node;
  if (storageState === 'disabled')
    return `${name} was given up, and its records may since have been replaced. Use \`--rejoin ${shellText([name])}\`.`;
  if (storageState !== 'data-loss')
    return `${name} is not marked as having lost its data. To start it, use \`--restart ${shellText([name])}\`.`;
  return objectToReadmission(node, directories?.get(name) ?? 'it was not read.', BigInt(cluster.id));
}

/**
 * The reasons why these nodes must not be given up: they are running, or they may hold the only copy of a
 * record.
 */
export function objectToLoss(state: CopiesState, lost: readonly ClusterNode[]): string[] {
  const { answering, signsOfLife = [] } = state;
  const reachable = lost.filter(
    ({ id }) => answering.has(id) && signsOfLife.every(({ nodeId }) => nodeId !== id),
  );
  const isNewLoss = lost.some(({ storageState }) => storageState !== 'disabled');
  const atRisk = isNewLoss ? listLogsAtRisk(withoutNodes(state, lost)) : [];
  const alive = [
    ...reachable.map(
      ({ name }) =>
        `${name} is running: stop it first, or move its copies away with \`--remove ${shellText([name])}\`.`,
    ),
    ...objectToGivingUp(lost, signsOfLife),
  ];
  if (alive.length > 0 || atRisk.length === 0) return alive;
  return [
    `Records of log ${atRisk.join(', ')} may exist only on unreachable nodes. ` +
      '`vlog-dr rebuild-metastore --without-silent` shows which records would be lost.',
  ];
}

/**
 * A partition store can be rebuilt from the whole log, or from a snapshot that a working replica takes first.
 */
function findUnrecoverablePartitions(state: CopiesState): string | false {
  // Without a snapshot repository, the plan is refused for every incomplete log anyway.
  const stuck = listIncompleteLogs(state).filter((id) => listWorkingReplicas(state, id).length === 0);
  return (
    stuck.length > 0 &&
    `Partition ${stuck.join(', ')} has no working replica that could take a snapshot, ` +
      'and its log is incomplete. The partition store that would be set aside may hold its only state.'
  );
}

function describeBarredStart({ name, storageState }: ClusterNode): string {
  const advice = `Restate will not start ${name} under its old id. Use \`--rejoin ${shellText([name])}\``;
  return storageState === 'data-loss'
    ? `${advice}, or \`--readmit ${shellText([name])}\` if it still has its data.`
    : `${advice}.`;
}
