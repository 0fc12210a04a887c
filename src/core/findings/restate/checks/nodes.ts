import { nextCommand } from '../../../commandLine.ts';
import { isLogStoreOf } from '../../../restate/nodes/readmission.ts';
import { listed, listOf } from '../../../text.ts';
import type { AssessedServer } from '../../assessment.ts';
import type { Check, Finding } from '../../finding.ts';
import type { RestateState } from '../clusterState.ts';
import { describeRepairNeeds } from './missingRecords.ts';

export const LOST_SERVERS = 'restate-logserver-lost';
const DOCTOR = nextCommand('doctor');

const wrongCluster: Check<RestateState> = (state) => [
  ...state.logServers
    .filter(({ state }) => state === 'foreign')
    .map(
      (server): Finding => ({
        code: 'WRONG_CLUSTER',
        serverIds: [server.id],
        message: describeForeign(server, state),
        next: DOCTOR,
      }),
    ),
  ...state.foreignAddresses.map(
    (address): Finding => ({
      code: 'WRONG_CLUSTER',
      serverIds: [address],
      message:
        `The nodes list ${address} in \`metadata-client.addresses\`, ` +
        'but another cluster with the same name answers there. A node that restarts may join it. ' +
        "Stop that cluster, or remove the address from the nodes' settings.",
      next: DOCTOR,
    }),
  ),
];

const nodesMoved: Check<RestateState> = (state) => {
  if (!isStoreCutOffByMove(state)) return [];
  const moves = state.moved.map(({ name, from, to }) => `${name} from ${from} to ${to}`);
  return {
    code: 'NODES_MOVED',
    serverIds: state.moved.map(({ name }) => name),
    message:
      `Nodes have moved: ${listed(moves)}. They answer, but the members of the metadata store ` +
      'look for each other at the old addresses, and cannot elect a leader. Do not wipe any node. ' +
      'If you can make the old addresses reach the nodes again, do that, and nothing is lost. ' +
      'Otherwise the command rebuilds the store with the new addresses, and its plan lists any metadata ' +
      'that may be missing. To prevent this, let each node advertise a DNS name that stays the same.',
    next: nextCommand('rebuild-metastore'),
  };
};

const serverUnreachableFromHere: Check<RestateState> = ({ logServers }) =>
  logServers.flatMap(({ id, node }) =>
    node?.signOfLife === undefined || node.accessFailure !== undefined
      ? []
      : {
          code: 'SERVER_UNREACHABLE_FROM_HERE',
          serverIds: [id],
          message:
            `This machine cannot reach ${id} at ${node.address}, but ${node.signOfLife}. ` +
            'Its records were not examined. Do not give it up. ' +
            'Add an address that reaches it to `addresses` in the configuration.',
          next: DOCTOR,
        },
  );

const serverUnreachable: Check<RestateState> = (state) =>
  state.logServers
    .filter((server) => isDown(server) && server.node?.storage !== 'disabled')
    .map((server) => ({
      code: 'SERVER_UNREACHABLE',
      playbook: LOST_SERVERS,
      serverIds: [server.id],
      message: describeDown(server, state),
    }));

const storageFailed: Check<RestateState> = ({ logServers }) =>
  logServers
    .filter(({ node }) => node?.isStorageFailed)
    .map(({ id }) => ({
      code: 'STORAGE_FAILED',
      serverIds: [id],
      message:
        `${id} answers, but its log-server has stopped storing records after a write error. ` +
        `The log of restate-server on ${id} shows the error. ` +
        'Free or repair its disk, and then restart the node with `repair --restart`.',
      next: nextCommand('repair', '--restart', id),
    }));

const storageDataLoss: Check<RestateState> = (state) =>
  state.logServers
    .filter(({ node }) => node?.storage === 'data-loss')
    .map((server) => ({
      code: 'STORAGE_DATA_LOSS',
      serverIds: [server.id],
      ...describeDataLoss(server, hasLogStore(state, server.id)),
    }));

const addressOutdated: Check<RestateState> = ({ outdatedAddresses }) =>
  outdatedAddresses.map(({ name, address, movedTo }) => ({
    code: 'ADDRESS_OUTDATED',
    serverIds: [name],
    message:
      movedTo === undefined
        ? `The configuration lists ${address}, which does not answer and is not the address of any node. ` +
          'If its node was removed, delete it from `addresses` and `nodes`.'
        : `${name} has moved from ${address} to ${movedTo}. ` +
          'Update `addresses` and `nodes` in the configuration.',
    next: DOCTOR,
  }));

/** Whether a node is unreachable, and nothing shows that it is running. */
export function isDown({ state, node }: AssessedServer): boolean {
  return state === 'unreachable' && node?.signOfLife === undefined && node?.accessFailure === undefined;
}

/** Whether the built-in store has no leader while members that have moved still run their parts of it. */
export function isStoreCutOffByMove({ metaStore, moved }: RestateState): boolean {
  return metaStore.health === 'lost' && moved.some(({ isStoreMember }) => isStoreMember);
}

/** Whether the node's directory could be read, and holds the log-store of that node's id. */
function hasLogStore({ evidence, rebuilt }: RestateState, name: string): boolean {
  const node = rebuilt.nodes.findLast((one) => one.name === name);
  const marker = evidence.observed.find((one) => one.name === name)?.marker;
  if (node === undefined || marker === undefined) return false;
  return isLogStoreOf(marker, node.id, rebuilt.identity?.fingerprint);
}

/**
 * Any process that starts under a node's name without its data gets that node marked, so the mark proves no
 * loss.
 */
function describeDataLoss(server: AssessedServer, isStoreThere: boolean): Omit<Finding, 'code'> {
  const { id } = server;
  const [readmit, rejoin] = [nextCommand('repair', '--readmit', id), nextCommand('repair', '--rejoin', id)];
  const marked = `${id} is marked as having lost its records, and Restate will not start it again under its old id.`;
  if (isStoreThere)
    return {
      message:
        `${marked} However, its directory still holds its log-store, ` +
        'so it was probably started without its volume, or another process was started under its name. ' +
        `If this is the directory that ${id} last ran with, the command sets its storage state to ` +
        `read-write again and starts it. If it is an older copy, run \`${rejoin}\` instead.`,
      ...(isDown(server) && { next: readmit }),
    };
  return {
    message:
      `${marked} The command gives up that id, and lets the node join under the same name with an ` +
      'empty directory. If its data still exists, for example on a volume that was not mounted, ' +
      `put it back and run \`${readmit}\` instead, which sets the node to read-write again.`,
    ...(isDown(server) && { next: rejoin }),
  };
}

function describeDown({ id, node }: AssessedServer, state: RestateState): string {
  if (node?.storage === 'data-loss')
    return `${id} does not answer. Restate stops a node that is marked as having lost its data.`;
  if (node?.storage === 'provisioning')
    return (
      `${id} does not answer, and has never stored a record as ${node.id}. ` +
      'Read its log. If it is a removed node that was started with its old directory, ' +
      `run \`${nextCommand('repair', '--rejoin', id)}\`.`
    );
  return listOf(
    `${id} does not answer. Do not delete its data: it may have records that no other node has.`,
    `If it is permanently gone, run \`${nextCommand('repair', '--replace', id)}\`.`,
    describeRepairNeeds(state),
  ).join(' ');
}

function describeForeign({ id, detail = '' }: AssessedServer, { renamed }: RestateState): string {
  const rename = renamed.find(({ name }) => name === id);
  if (rename === undefined)
    return (
      `${id} is part of another cluster: ${detail}. If \`restatectl provision\` was run on lost metadata, ` +
      'stop that node now, because it overwrites its old log-store.'
    );
  const directory = rename.dataDir ?? `the directory ${id} of its \`base-dir\``;
  return (
    `The node at the address of ${id} now has the \`node-name\` ${rename.newName}, and is part of another ` +
    `cluster (${detail}). Restate keeps a node's data under its name, so a renamed node starts empty. ` +
    `Look for the old data in ${directory}. To return to it, stop the node, set \`node-name = "${id}"\`, ` +
    'and start it again. Work that was done under the new name stays in the other directory.'
  );
}

const ACCESS_FAILURES = [
  {
    kind: 'credentials',
    code: 'CREDENTIALS_REFUSED',
    describe: (who: string) =>
      `${who} refused the credentials of this machine. Correct them in the configuration.`,
  },
  {
    kind: 'tls',
    code: 'TLS_FAILED',
    describe: (who: string) =>
      `The TLS handshake with ${who} failed. ` +
      'Check the address, `caFile`, `certFile` and `keyFile` in the configuration.',
  },
  {
    kind: 'reply',
    code: 'UNEXPECTED_REPLY',
    describe: (who: string) =>
      `${who} answered, but not as expected. Check the address, the version, and any proxy in between.`,
  },
] as const;

const accessFailed: Check<RestateState> = ({ logServers, metaStore, storeAccessFailure }) =>
  ACCESS_FAILURES.flatMap(({ kind, code, describe }) => {
    const refusing = logServers.filter(({ node }) => node?.accessFailure === kind);
    const serverIds = refusing.map(({ id }) => id);
    const report = (who: string, detail: string | null | undefined): Finding => ({
      code,
      message:
        `${describe(who)} This does not indicate data loss. ` +
        `The error was: ${detail?.replaceAll(/\s+/g, ' ').trim()}`,
      next: DOCTOR,
    });
    return listOf(
      serverIds.length > 0 && { ...report(listed(serverIds), refusing[0]?.detail), serverIds },
      storeAccessFailure === kind && report('etcd', metaStore.problem),
    );
  });

export const nodeChecks: readonly Check<RestateState>[] = [
  wrongCluster,
  nodesMoved,
  serverUnreachableFromHere,
  serverUnreachable,
  storageFailed,
  storageDataLoss,
  addressOutdated,
  accessFailed,
];
