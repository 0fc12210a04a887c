import { shellText } from '../commandLine.ts';
import { byDomain, domainOf, namedScopes } from '../durability.ts';
import { inflect, listed, listOf, plural } from '../text.ts';
import { copiesIn } from './logs/endLog.ts';
import { fMajority, membersOf, spans } from './logs/loglets.ts';
import {
  type Chains,
  type ClusterNode,
  formatReplication,
  type PartitionTable,
  type Replication,
  toServerId,
} from './values.ts';

/** A setting of Restate that keeps it from working. */
export interface Obstacle {
  /**
   * The setting prevents one of these: new segments of logs, new replicas of partitions, all work of the cluster
   * controller, the election of leaders, or calls from clients.
   */
  readonly subject: 'logs' | 'partitions' | 'controller' | 'leaders' | 'calls';
  readonly setting: 'storage state' | 'worker state' | 'roles' | 'location' | 'replication' | 'freeze';
  /** The nodes that have the setting. For the replication, they are the nodes that could hold a copy. */
  readonly names: readonly string[];
  /** A sentence that names the setting. */
  readonly cause: string;
  /** Sentences with the command or the line of configuration that changes the setting. */
  readonly remedy: string;
}

export interface Cluster {
  readonly nodes: readonly ClusterNode[];
  readonly running: ReadonlySet<number>;
  readonly chains?: Pick<Chains, 'logs' | 'defaultReplication'> | undefined;
  readonly table?: Pick<PartitionTable, 'replication'> | undefined;
}

interface Placement extends Cluster {
  readonly subject: 'logs' | 'partitions';
  readonly replication: Replication;
}

/**
 * Returns the settings that prevent a placement, by the rules in `docs/internals/restate-protocol.md`. A shortage
 * that only the return or the replacement of nodes can end is not an obstacle, because it needs a recovery.
 */
export function findObstacles(cluster: Cluster): Obstacle[] {
  const ofLogs = cluster.chains?.defaultReplication;
  const ofPartitions = cluster.table?.replication;
  return [
    ...findMissingAdmin(cluster),
    ...(ofLogs ? findForLogs({ ...cluster, subject: 'logs', replication: ofLogs }) : []),
    ...(ofPartitions
      ? findForPartitions({ ...cluster, subject: 'partitions', replication: ofPartitions })
      : []),
  ];
}

export function describeObstacles(obstacles: readonly Obstacle[]): string {
  return obstacles.map(({ cause, remedy }) => `${cause} ${remedy}`).join(' ');
}

/** Whether a node can hold a copy of a new segment. Restate itself checks only the storage state. */
export function takesSegments(node: ClusterNode): boolean {
  return node.storageState === 'read-write' && isLogServer(node);
}

/** Only a node with the role `admin` runs the cluster controller. Without a worker, it would have nothing to do. */
function findMissingAdmin({ nodes, running }: Cluster): Obstacle[] {
  const admins = nodes.filter(({ roles }) => roles.includes('admin'));
  const names = listNames(nodes.filter((node) => running.has(node.id) && isWorker(node)));
  if (names.length === 0 || admins.some(({ id }) => running.has(id))) return [];
  const down = listNames(admins.filter(({ storageState }) => storageState !== 'disabled'));
  const subject =
    down.length > 0
      ? 'No node that answers'
      : admins.length > 0
        ? `Apart from ${listed(listNames(admins))}, no node`
        : 'No node';
  return [
    {
      subject: 'controller',
      setting: 'roles',
      names,
      cause: `${subject} has the role admin, which Restate needs to elect leaders and to reconfigure logs.`,
      remedy:
        `${down.length > 0 ? `Bring back ${down.join(' or ')}, or add` : 'Add'} ` +
        `\`"admin"\` to \`roles\` ${describeRestart(names)}.`,
    },
  ];
}

function findForLogs(placement: Placement): Obstacle[] {
  const { nodes, running } = placement;
  // One candidate without a location fails the whole selection, even if the others would suffice.
  const candidates = nodes.filter(({ storageState }) => storageState === 'read-write');
  const unlocated = listUnlocated(placement, candidates);
  if (unlocated.length > 0) return [locationObstacle(placement, unlocated)];

  const isDrained = (node: ClusterNode) => node.storageState === 'read-only' && isLogServer(node);
  const isMarkedGone = ({ id, storageState }: ClusterNode) => storageState === 'gone' && running.has(id);
  const changed = chooseChanges(placement, {
    isUsable: takesSegments,
    changes: [isDrained, hasLostRole, isMarkedGone],
    isMissing: isLogServer,
  });
  if (changed === undefined) {
    const possible = nodes.filter((node) => takesSegments(node) || isDrained(node) || hasLostRole(node));
    return [explainShortage(placement, possible)];
  }
  const readOnly = changed.filter(({ storageState }) => storageState === 'read-only');
  const gone = changed.filter(isMarkedGone);
  const neededForSeal = listNeededForSeal(placement);
  const withoutRole = nodes.filter(
    (node) => !isLogServer(node) && (changed.includes(node) || neededForSeal.includes(node)),
  );
  return listOf(
    readOnly.length > 0 && storageObstacle(placement, readOnly, 'read-only'),
    gone.length > 0 && storageObstacle(placement, gone, 'gone'),
    withoutRole.length > 0 && roleObstacle(withoutRole),
  );
}

function findForPartitions(placement: Placement): Obstacle[] {
  const changed = chooseChanges(placement, {
    isUsable: (node) => isWorker(node) && node.workerState === undefined,
    changes: [(node) => isWorker(node) && node.workerState !== undefined],
    isMissing: () => false,
  });
  if (changed === undefined) return [explainShortage(placement, placement.nodes.filter(isWorker))];
  return changed.length > 0 ? [workerObstacle(placement, changed)] : [];
}

type NodeTest = (node: ClusterNode) => boolean;

interface NodeKinds {
  readonly isUsable: NodeTest;
  /** The nodes that a change of their settings would make usable, the safest change first. */
  readonly changes: readonly NodeTest[];
  /** Among the remaining nodes, those that a recovery must bring back or replace. */
  readonly isMissing: NodeTest;
}

/**
 * Chooses the nodes whose settings must change. The list is empty if no setting is to blame, and the result is
 * `undefined` if the replication asks for more than all nodes together could hold.
 */
function chooseChanges(
  { nodes, running, replication }: Placement,
  { isUsable, changes, isMissing }: NodeKinds,
): ClusterNode[] | undefined {
  const suffice = (some: readonly ClusterNode[]) => spans(replication, toMembers(some));
  const isChangeable: NodeTest = (node) => changes.some((applies) => applies(node));
  const chooseAmong = (pool: readonly ClusterNode[], counts: NodeTest) => {
    const changed: ClusterNode[] = [];
    for (const applies of [() => false, ...changes]) {
      changed.push(...pool.filter(applies));
      if (suffice([...pool.filter(counts), ...changed])) return changed;
    }
    return undefined;
  };
  const up = nodes.filter(({ id }) => running.has(id));
  return (
    chooseAmong(up, isUsable) ??
    chooseAmong(nodes, (node) => isUsable(node) || (isMissing(node) && !isChangeable(node)))
  );
}

/** A member without the role answers no seal, but still counts as a member. */
function listNeededForSeal({ nodes, running, chains }: Placement): ClusterNode[] {
  const up = nodes.filter(({ id }) => running.has(id));
  return [...(chains?.logs.values() ?? [])].flatMap((segments) => {
    const last = segments.at(-1);
    if (last?.kind !== 'replicated') return [];
    const members = up.filter(({ id }) => last.nodeset.includes(id));
    const canSeal = (some: readonly ClusterNode[]) => {
      const answering = new Set(some.map(({ id }) => toServerId(id)));
      return fMajority(last.replication, membersOf(last.nodeset, nodes), answering) !== 'no';
    };
    return canSeal(members) && !canSeal(members.filter(isLogServer)) ? members.filter(hasLostRole) : [];
  });
}

function isLogServer({ roles }: ClusterNode): boolean {
  return roles.includes('log-server');
}

export function isWorker({ roles }: ClusterNode): boolean {
  return roles.includes('worker');
}

/** A node that has never been a log-server is still `provisioning`. */
function hasLostRole(node: ClusterNode): boolean {
  return !isLogServer(node) && (node.storageState === 'read-write' || node.storageState === 'read-only');
}

function toMembers(nodes: readonly ClusterNode[]) {
  const ids = nodes.map(({ id }) => id);
  return membersOf(ids, nodes);
}

function listUnlocated({ subject, replication }: Placement, nodes: readonly ClusterNode[]): ClusterNode[] {
  const named = namedScopes(replication);
  const required = subject === 'logs' ? named.slice(-1) : named;
  return nodes.filter((node) =>
    toMembers([node]).some((member) => required.some(({ scope }) => domainOf(scope, member) === undefined)),
  );
}

const WORDS = {
  logs: { setting: 'log replication', flag: '--log-replication', role: 'log-server' },
  partitions: { setting: 'partition replication', flag: '--partition-replication', role: 'worker' },
} as const;

function storageObstacle(
  placement: Placement,
  nodes: readonly ClusterNode[],
  state: 'read-only' | 'gone',
): Obstacle {
  const names = listNames(nodes);
  const args = ['nodes', 'set-storage-state', '--nodes', joinIds(nodes), '--storage-state', 'read-write'];
  return {
    subject: 'logs',
    setting: 'storage state',
    names,
    cause:
      `The storage state of ${listed(names)} is ${state}, ` +
      `which leaves too few log-servers for ${describeReplication(placement)}.`,
    // Restate does not check the disk of a node that is gone, and an empty one could cut a log short.
    remedy:
      state === 'read-only'
        ? `Run ${formatCommand(placement, args)}.`
        : `Only if ${listed(names)} still ${inflect(names.length, 'has all its', 'have all their')} data, ` +
          `run ${formatCommand(placement, [...args, '--force'])}. Otherwise add log-servers.`,
  };
}

function workerObstacle(placement: Placement, nodes: readonly ClusterNode[]): Obstacle {
  const names = listNames(nodes);
  const states = [...new Set(nodes.map(({ workerState }) => workerState))].join(' or ');
  const args = ['nodes', 'set-worker-state', '--nodes', joinIds(nodes), '--worker-state', 'active'];
  return {
    subject: 'partitions',
    setting: 'worker state',
    names,
    cause:
      `The worker state of ${listed(names)} is ${states}, ` +
      `which leaves too few workers for ${describeReplication(placement)}.`,
    remedy: `Run ${formatCommand(placement, args)}.`,
  };
}

function roleObstacle(nodes: readonly ClusterNode[]): Obstacle {
  const names = listNames(nodes);
  return {
    subject: 'logs',
    setting: 'roles',
    names,
    cause: `The logs need ${listed(names)}, which ${inflect(names.length, 'runs', 'run')} without the role log-server.`,
    remedy: `Add \`"log-server"\` to \`roles\` ${describeRestart(names)}.`,
  };
}

function locationObstacle(placement: Placement, nodes: readonly ClusterNode[]): Obstacle {
  const { subject, replication } = placement;
  const names = listNames(nodes);
  return {
    subject,
    setting: 'location',
    names,
    cause:
      `The \`location\` of ${listed(names)} names no ${replication.zone === undefined ? 'region' : 'zone'}, ` +
      `which ${describeReplication(placement)} requires.`,
    remedy:
      `Set \`location = "REGION.ZONE"\` ${describeRestart(names)}. ` +
      `To ignore locations instead, run ${formatSetReplication(placement, { node: copiesIn(replication) })}.`,
  };
}

/** `possible` are the nodes that could hold a copy, but are too few. */
function explainShortage(placement: Placement, possible: readonly ClusterNode[]): Obstacle {
  const { subject, replication } = placement;
  const unlocated = listUnlocated(placement, possible);
  if (unlocated.length > 0) return locationObstacle(placement, unlocated);
  const { role } = WORDS[subject];
  const names = listNames(possible);
  const count = (scope: keyof Replication) => byDomain(scope, toMembers(possible)).size;
  const { scope = 'node' } = namedScopes(replication).find((one) => count(one.scope) < one.need) ?? {};
  const spread = namedScopes(replication)
    .map((one) => [one.scope, Math.min(one.need, count(one.scope))] as const)
    .filter(([, copies]) => copies > 1);
  const highest = { ...Object.fromEntries(spread), node: Math.min(copiesIn(replication), names.length) };
  return {
    subject,
    setting: 'replication',
    names,
    cause:
      `The cluster has ${plural(names.length, role)}${names.length > 0 ? ` (${listed(names)})` : ''}` +
      `${scope === 'node' ? '' : ` in ${plural(count(scope), scope)}`}, ` +
      `which is not enough for ${describeReplication(placement)}.`,
    remedy: listOf(
      `Start more nodes${scope === 'node' ? '' : ` with a \`location\` in another ${scope}`}, ` +
        `or add \`"${role}"\` to \`roles\` on existing ones and restart them.`,
      names.length > 0 &&
        `To lower the replication instead, run ${formatSetReplication(placement, highest)}.`,
    ).join(' '),
  };
}

function describeReplication({ subject, replication }: Placement): string {
  return `the ${WORDS[subject].setting} ${formatReplication(replication)}`;
}

export function describeRestart(names: readonly string[]): string {
  return `in the configuration of ${listed(names)}, and restart ${inflect(names.length, 'it', 'them one at a time')}`;
}

function formatSetReplication(placement: Placement, to: Replication): string {
  return formatCommand(placement, ['config', 'set', WORDS[placement.subject].flag, formatReplication(to)]);
}

export function formatCommand({ nodes, running }: Cluster, args: readonly string[]): string {
  const address = nodes.find(({ id }) => running.has(id))?.address;
  return `\`restatectl ${shellText(address === undefined ? args : [...args, '-s', address])}\``;
}

export function listNames(nodes: readonly ClusterNode[]): string[] {
  return nodes.map(({ name }) => name).sort();
}

function joinIds(nodes: readonly ClusterNode[]): string {
  return nodes.map(({ id }) => toServerId(id)).join(',');
}
