import { nextCommand, shellText } from '../../../commandLine.ts';
import { grouped } from '../../../compare.ts';
import { describeIgnored, mayBeOverwritten } from '../../../restate/application/recoveredServices.ts';
import { RESUME_FLAG } from '../../../restate/application/subscriptions.ts';
import { copiesIn } from '../../../restate/logs/endLog.ts';
import { awaitsMembership } from '../../../restate/logs/workingCopies.ts';
import { findHeldLogs } from '../../../restate/nodes/inspection.ts';
import { lacksMetadataServers, NO_METADATA_SERVERS } from '../../../restate/nodes/unlistedNodes.ts';
import { findForeignLogs } from '../../../restate/rebuild/foreignCaches.ts';
import { type FoundSet, newestCopy } from '../../../restate/sets.ts';
import { type ClusterNode, NODES, SCHEMA, toServerId } from '../../../restate/values.ts';
import { inflect, listed, listOf, plural } from '../../../text.ts';
import { describeNonVoters } from '../../../voters.ts';
import { type AssessedServer, remembersRegisters } from '../../assessment.ts';
import type { Check, Finding } from '../../finding.ts';
import { adviseOnMembers, findFilling, findSplit, isSplit } from '../../metaStore.ts';
import type { RestateState } from '../clusterState.ts';
import { isDown, isStoreCutOffByMove } from './nodes.ts';

const REBUILD = nextCommand('rebuild-metastore');

/** Gives the one reason why the cluster has no usable store. */
const metaStoreUnusable: Check<RestateState> = (state) => {
  const { metaStore, taken, evidence } = state;
  if (metaStore.health !== 'lost' || isStoreHidden(state)) return [];
  if (taken !== undefined) return { code: 'METASTORE_TAKEN', message: taken };
  // The playbooks for a lost built-in store would wait for a node that cannot provide one.
  const nodes = newestCopy(NODES, evidence.sets)?.set.nodes;
  if (metaStore.kind === 'restate' && lacksMetadataServers(evidence.observed, nodes))
    return { code: 'CONFIG_OUTDATED', severity: 'critical', message: NO_METADATA_SERVERS };
  return [metaStoreLost(state), metaStoreUnreachable(state)].flat();
};

const metaStoreLost: Check<RestateState> = (state) => {
  const { metaStore, logServers } = state;
  const remembering = logServers.filter(remembersRegisters);
  if (isStoreCutOffByMove(state))
    return {
      code: 'METASTORE_LOST',
      ...playbookFor(metaStore.kind, remembering.length > 0),
      message:
        'The metadata store has no leader, because its members have moved. ' +
        'Never run `restatectl provision`, because it creates a new cluster that overwrites your logs.',
      next: REBUILD,
    };
  if (isStoreSilent(state)) return [];
  const mayReturn = metaStore.kind === 'restate' && logServers.some(isDown);
  const unless = mayReturn ? ', unless enough of its members return with their data' : '';
  const from =
    remembering.length === 0
      ? 'No reachable node has its registers in memory. They can be rebuilt from the log-servers and a backup.'
      : (findForeignLogs(state.evidence)[0]?.message ??
        `${listed(remembering.map(({ id }) => id))} still ${inflect(remembering.length, 'has', 'have')} ` +
          `its registers in memory, so do not restart ${inflect(remembering.length, 'it', 'them')}.`);
  return {
    code: 'METASTORE_LOST',
    ...playbookFor(metaStore.kind, remembering.length > 0),
    message:
      `The metadata store is lost${unless}. Logs that still take records continue to do so, but a reconfiguration ` +
      'would seal them and then fail. Nodes that are waiting for the store take no records. Never run ' +
      `\`restatectl provision\`, because it creates a new cluster that overwrites your logs. ${from}`,
    next: REBUILD,
  };
};

const metaStoreStale: Check<RestateState> = ({ outdated }) =>
  outdated === undefined
    ? []
    : {
        code: 'METASTORE_STALE',
        message:
          `The metadata store cannot be trusted, because ${outdated}. It may have been restored from an old copy. ` +
          'Do not restart a node, and do not reconfigure a log, which would leave the log sealed. ' +
          'The command brings the store up to date.',
        next: REBUILD,
      };

export function reportUnfinishedRebuild(): Finding {
  const message =
    'A rebuild has not yet written the chains and the partitions, so the cluster takes no calls. ' +
    'No record was deleted. If the rebuild has stopped, run it again. ' +
    'An interrupted `empty-nodes` leaves the same state, and can be resumed or repeated.';
  return { code: 'METASTORE_STALE', message, next: REBUILD };
}

/** Reports nodes that run two built-in stores side by side. */
export function findSplitStore(
  { members }: Pick<RestateState['metaStore'], 'members'>,
  sets: readonly FoundSet[],
): Finding | undefined {
  if (hasForeignHold(sets)) return { code: 'METASTORE_SPLIT', message: FOREIGN_HOLD };
  if (!isSplit({ members })) return undefined;
  const stores = [...grouped(members, ({ clusterId }) => clusterId)].map(
    ([leader, own]) => `${listed(own.map(({ id }) => id))} with the leader ${leader}`,
  );
  const message =
    `The nodes run separate metadata stores: ${stores.join('; ')}. A recovery has created a new store, and nodes ` +
    'have returned with the old one. If that was an interrupted `empty-nodes`, stop the nodes that it restarted, put ' +
    'replicated-metadata-server.RUN.old in place of replicated-metadata-server, and start them. After a rebuild, ' +
    'stop the nodes that have returned, move their replicated-metadata-server aside, and start them.';
  return { code: 'METASTORE_SPLIT', message };
}

const FOREIGN_HOLD =
  'An interrupted rebuild has created a new metadata store, and nodes have returned with the old one. They have ' +
  'learned of the logs that the rebuild holds, so a write to their store would end those logs at a wrong position. ' +
  'Stop every node. On the nodes that the rebuild restarted, put replicated-metadata-server.RUN.old in place of ' +
  'replicated-metadata-server. Then start all nodes. No record is lost.';

/** Nodes pass chains on to each other, whichever store they use. The node with the other store may have crashed since. */
function hasForeignHold(sets: readonly FoundSet[]): boolean {
  const stored = sets.find(({ source }) => source === 'store');
  const version = stored?.chains?.version;
  if (version === undefined || findHeldLogs(stored).length > 0) return false;
  return sets.some(
    (set) => set.source === 'cache' && (set.chains?.version ?? 0) > version && findHeldLogs(set).length > 0,
  );
}

const metaStoreUnreachable: Check<RestateState> = (state) => {
  const { metaStore, standbyConfig } = state;
  if (!isStoreSilent(state)) return [];
  if (metaStore.kind === 'object-store' && state.logServers.some((server) => server.state !== 'unreachable'))
    return {
      code: 'METASTORE_UNREACHABLE',
      playbook: null,
      message: `The nodes cannot read the bucket of the metadata store (${metaStore.problem}). The store may be intact.`,
      next: nextCommand('doctor'),
    };
  if (metaStore.kind !== 'etcd')
    return {
      code: 'METASTORE_UNREACHABLE',
      ...playbookFor(metaStore.kind, false),
      message:
        'No node answers, so the metadata store cannot be read. It may be intact. Check the network, start ' +
        'the nodes, and if the cluster has other nodes, add one of them to `addresses`. Never run ' +
        '`restatectl provision`, because it creates a new cluster that overwrites your logs.',
      // A standby sees whether the archive still grows, and knows of an unfinished promotion.
      next: standbyConfig ? nextCommand('assess', '--config', standbyConfig) : nextCommand('doctor'),
    };
  const down = metaStore.members.filter((member) => member.state !== 'ok').map(({ id }) => id);
  return {
    code: 'METASTORE_UNREACHABLE',
    playbook: 'restate-etcd-lost',
    message:
      (down.length === 0
        ? `The nodes cannot read their etcd (${metaStore.problem}). `
        : `etcd ${inflect(down.length, 'member')} ${listed(down)} ` +
          `${inflect(down.length, 'does', 'do')} not answer. `) +
      'Nothing can be written to etcd, and a node that is restarted now will crash. ' +
      'If etcd is permanently lost, the command rebuilds the metadata.',
    next: REBUILD,
  };
};

const metaStoreDegraded: Check<RestateState> = ({ metaStore, logServers, evidence, rebuilt }) => {
  const isOutside = (node: ClusterNode): boolean =>
    metaStore.kind === 'restate' &&
    evidence.observed.some(({ ident }) => ident && awaitsMembership(ident, [node]));
  if (metaStore.health === 'ok')
    return rebuilt.nodes.filter(isOutside).map(({ name }) => ({
      code: 'METASTORE_DEGRADED',
      serverIds: [name],
      message:
        `${name} has joined the cluster, but not its metadata store, which therefore survives fewer ` +
        'failures. That happens if a node has replaced one of the same name, and its metadata directory ' +
        'still names the old id. The command restarts it, and replaces that directory if necessary.',
      next: nextCommand('repair', '--restart', name),
    }));
  if (metaStore.health !== 'degraded') return [];
  const hidden = logServers.filter((server) => server.state === 'unreachable' && !isDown(server));
  const down = metaStore.members.filter(
    (member) => !serves(member) && hidden.every(({ node }) => node?.address !== member.endpoint),
  );
  if (down.length === 0 && hidden.length > 0) return [];
  const nonVoters = describeNonVoters(metaStore)?.concat(' ') ?? '';
  return {
    code: 'METASTORE_DEGRADED',
    ...adviseOnMembers(metaStore),
    message:
      `The metadata store is working without ${listed(down.map(({ id }) => id))}. ` +
      `${nonVoters}Do not restart a node until every ` +
      'address of the store serves, because the node may fail to start.',
  };
};

/** The built-in store needs a majority of its members, whereas a log needs one copy and a write quorum. */
const metaStoreTooSmall: Check<RestateState> = ({ metaStore, rebuilt, chains, logServers }) => {
  // After a rebuild, an unreachable node is still listed as a member of the store that was replaced.
  const isMissing = (server: AssessedServer): boolean =>
    isDown(server) && server.node?.storage !== 'disabled';
  if (metaStore.kind !== 'restate' || metaStore.health === 'lost' || logServers.some(isMissing)) return [];
  const withRole = (role: string): ClusterNode[] =>
    rebuilt.nodes.filter(({ roles, storageState }) => roles.includes(role) && storageState !== 'disabled');
  const onStandby = withRole('metadata-server').filter(({ metadataState }) => metadataState === 'standby');
  // A node that is still joining has a finding of its own.
  const members = withRole('metadata-server').filter((node) => !onStandby.includes(node));
  const copies = chains?.defaultReplication?.node ?? copiesIn(chains?.defaultReplication ?? {});
  const tolerated = Math.min(copies - 1, withRole('log-server').length - copies);
  const lacking = 2 * tolerated + 1 - members.length;
  if (lacking <= 0 || members[0] === undefined) return [];
  const ids = onStandby.map(({ id }) => toServerId(id)).join(',');
  return {
    code: 'METASTORE_TOO_SMALL',
    serverIds: members.map(({ name }) => name),
    message: listOf(
      `The logs survive the loss of ${plural(tolerated, 'node')}, but the metadata store may not, because its only ` +
        `${inflect(members.length, 'member is', 'members are')} ${listed(members.map(({ name }) => name))}.`,
      onStandby.length > 0 &&
        'Add the metadata servers that are on standby: ' +
          `\`restatectl metadata-server add-node ${shellText([ids, '-s', members[0].address])}\`.`,
      lacking > onStandby.length &&
        `Give the role \`metadata-server\` to ${plural(lacking - onStandby.length, 'more node')}.`,
    ).join(' '),
  };
};

const serverWaiting: Check<RestateState> = ({ logServers, metaStore }) => {
  const serving = metaStore.members.filter(serves);
  // A node that has joined would show that the configured etcd is the right one.
  const mayBeWrongStore =
    metaStore.kind === 'etcd' && logServers.every((one) => one.state === 'waiting' || isDown(one));
  return logServers
    .filter(({ state }) => state === 'waiting' && metaStore.health !== 'lost')
    .map(({ id }) => ({
      code: 'SERVER_WAITING',
      serverIds: [id],
      message:
        `${id} has not joined the cluster, but its log-store answers. ` +
        'If this persists, `metadata-client.addresses` in its configuration lists no working member. ' +
        (mayBeWrongStore
          ? 'If it lists the right etcd, name that etcd in `metaStore`. Otherwise add '
          : 'Add ') +
        `${listed(serving.map(({ endpoint }) => endpoint))} there, and restart it.`,
    }));
};

const servicesNone: Check<RestateState> = ({ metaStore, hasDeployments, ignoredRegisters }) =>
  metaStore.health === 'lost' || hasDeployments || ignoredRegisters.some(({ key }) => key === SCHEMA)
    ? []
    : {
        code: 'SERVICES_NONE',
        message:
          'No service is registered. If a rebuild could not recover the deployments, register them again. ' +
          'State and invocations are safe in the partitions.',
      };

const servicesMissing: Check<RestateState> = ({ ignoredRegisters }) =>
  ignoredRegisters.length === 0
    ? []
    : {
        code: 'SERVICES_MISSING',
        message:
          `${ignoredRegisters.map(describeIgnored).join(' ')} ` +
          (ignoredRegisters.some(mayBeOverwritten)
            ? '`vlog-dr rebuild-metastore` shows what can be recovered, and keeps later registrations.'
            : '`vlog-dr rebuild-metastore` recovers the partitions’ version, and keeps later registrations. ' +
              'Run it before further changes, which can overwrite that version.'),
        next: REBUILD,
      };

/** Resuming changes the deployments, so it must wait until they are recovered. */
const subscriptionsPaused: Check<RestateState> = ({ pausedTopics, ignoredRegisters }) =>
  pausedTopics.length === 0 || ignoredRegisters.some(({ key }) => key === SCHEMA)
    ? []
    : {
        code: 'SUBSCRIPTIONS_PAUSED',
        message:
          `A recovery has paused the Kafka subscriptions to ${listed(pausedTopics)}. ` +
          'They deliver no events, and those events may expire in Kafka.',
        next: nextCommand('restore', RESUME_FLAG),
      };

const registersDiffer: Check<RestateState> = ({ problems, metaStore, renamed }) =>
  metaStore.health === 'lost' || renamed.length > 0
    ? []
    : problems.map((message) => ({ code: 'REGISTERS_DIFFER', message }));

/** Whether the store could not be read only because this machine was refused. */
export function isStoreHidden({
  storeAccessFailure,
  logServers,
  metaStore,
}: Pick<RestateState, 'storeAccessFailure' | 'logServers' | 'metaStore'>): boolean {
  if (metaStore.kind === 'etcd') return storeAccessFailure !== undefined;
  const isRefused = logServers.some(({ node }) => node?.accessFailure !== undefined);
  return isRefused && logServers.every(({ state }) => state === 'unreachable');
}

/** Whether the store could not be read because its servers do not answer. It may then be intact. */
function isStoreSilent({ logServers, metaStore }: RestateState): boolean {
  if (metaStore.kind === 'restate') return logServers.every(({ state }) => state === 'unreachable');
  // An external store that is read through the nodes shows no members.
  if (metaStore.members.length === 0) return metaStore.problem !== null;
  return metaStore.members.some(({ state }) => state !== 'ok');
}

function serves({ state, isServing, isVoter }: RestateState['metaStore']['members'][number]): boolean {
  return state === 'ok' && isVoter !== false && isServing !== false;
}

/**
 * Chooses the playbook for a lost metadata store. A built-in store gets a different playbook if no node has
 * cached its registers. That playbook asks for other evidence, and the nodes themselves say what not to do.
 */
function playbookFor(kind: string, isRemembered: boolean): { readonly playbook?: string } {
  // The recommended command is enough here, because no node has to be stopped or started.
  if (kind === 'object-store') return {};
  if (kind === 'etcd') return { playbook: 'restate-etcd-lost' };
  return { playbook: isRemembered ? 'restate-metadata-lost' : 'restate-awaiting-provisioning' };
}

export const metaStoreChecks: readonly Check<RestateState>[] = [
  metaStoreUnusable,
  metaStoreStale,
  metaStoreDegraded,
  metaStoreTooSmall,
  serverWaiting,
  servicesNone,
  servicesMissing,
  subscriptionsPaused,
  registersDiffer,
  ({ metaStore }) => findSplit(metaStore),
  ({ metaStore }) => findFilling(metaStore),
];
