import { nextCommand } from '../../../core/commandLine.ts';
import { findSplit } from '../../../core/findings/checks/etcd.ts';
import { fillingFound } from '../../../core/findings/checks/metaStore.ts';
import { EXPLAINED, type FindingCode } from '../../../core/findings/finding.ts';
import { worstFirst } from '../../../core/findings/findings.ts';
import { NOT_EXAMINED } from '../../../core/findings/lastLoglet.ts';
import { listed } from '../../../core/logNames.ts';
import { HOW_TO_SEE_SERVICES } from '../../../core/restate/rebuildSet.ts';
import { EPOCH_PREFIX, SCHEMA } from '../../../core/restate/values.ts';
import { inflect, plural } from '../../../core/text.ts';
import { describeNonVoters } from '../../../core/voters.ts';
import type { AssessedLog, ReportedFinding } from '../result.ts';
import { ARCHIVE_CHECKS } from './archive.ts';
import { COPY_CHECKS } from './copyFindings.ts';
import { isDown, isStoreCutOffByMove, LOST_SERVERS, NODE_CHECKS } from './nodeFindings.ts';
import type { Checks, RestateState } from './state.ts';

/** Runs every check independently, and sorts the findings with the most severe first. */
export function runChecks(state: RestateState): ReportedFinding[] {
  const found = Object.entries({ ...CHECKS, ...NODE_CHECKS, ...COPY_CHECKS, ...ARCHIVE_CHECKS }).flatMap(
    ([code, check]) => [check(state) ?? []].flat().map((one) => ({ code: code as FindingCode, ...one })),
  );
  return [...found, ...[state.saved.problem ?? []].flat()]
    .map((one) => ({ severity: EXPLAINED[one.code].severity, playbook: null, next: null, ...one }))
    .sort(worstFirst);
}

const REBUILD = nextCommand('rebuild-metastore');
const BACKUP = nextCommand('backup', '--follow');
const LOG_STUCK = 'restate-log-stuck';

const CHECKS: Checks = {
  METASTORE_LOST: (state) => {
    const { metaStore, logServers } = state;
    if (metaStore.health !== 'lost' || isStoreHidden(state)) return undefined;
    const remembering = logServers.filter(({ node }) => Object.keys(node?.remembers ?? {}).length > 0);
    if (isStoreCutOffByMove(state))
      return {
        ...playbookFor(metaStore.kind, remembering.length > 0),
        message:
          'The metadata store has no leader, because its members have moved. ' +
          'Never run `restatectl provision`, because it creates a new cluster that overwrites your logs.',
        next: REBUILD,
      };
    const from =
      remembering.length === 0
        ? 'No node has its registers in cache. They can be rebuilt from the log-servers and a backup.'
        : `${listed(remembering.map(({ id }) => id))} still ${inflect(remembering.length, 'has', 'have')} ` +
          `its registers in memory, so do not restart ${inflect(remembering.length, 'it', 'them')}.`;
    return {
      ...playbookFor(metaStore.kind, remembering.length > 0),
      message:
        'The metadata store is lost. Logs that still take records continue to do so, but a reconfiguration ' +
        'would seal them and then fail. Nodes that are waiting for the store take no records. Never run ' +
        `\`restatectl provision\`, because it creates a new cluster that overwrites your logs. ${from}`,
      next: REBUILD,
    };
  },

  METASTORE_STALE: ({ outdated }) =>
    outdated === undefined
      ? undefined
      : {
          message:
            `The metadata store is out of date: ${outdated}. It may have been restored from an old copy. ` +
            'Do not restart a node, and do not reconfigure a log, which would leave the log sealed. ' +
            'The command brings the store up to date.',
          next: REBUILD,
        },

  METASTORE_UNREACHABLE: ({ metaStore, storeAccessFailure }) => {
    if (storeAccessFailure !== undefined) return undefined;
    const silent = metaStore.members.filter(({ state }) => state !== 'ok').map(({ id }) => id);
    if (metaStore.health !== 'lost' || metaStore.kind !== 'etcd' || silent.length === 0) return undefined;
    return {
      playbook: 'restate-etcd-lost',
      message:
        `etcd ${inflect(silent.length, 'member')} ${listed(silent)} ` +
        `${inflect(silent.length, 'does', 'do')} not answer. ` +
        'Nothing can be written to etcd, and a node that is restarted now will crash.',
    };
  },

  METASTORE_DEGRADED: ({ metaStore, logServers, outsideStore }) => {
    if (metaStore.health === 'ok')
      return outsideStore.map((name) => ({
        servers: [name],
        message:
          `${name} has joined the cluster, but not its metadata store, which therefore survives fewer ` +
          'failures. That happens if a node has replaced one of the same name, and its metadata directory ' +
          'still names the old id. The command restarts it, and replaces that directory if necessary.',
        next: nextCommand('repair', '--restart', name),
      }));
    if (metaStore.health !== 'degraded') return undefined;
    const hidden = logServers.filter((server) => server.state === 'unreachable' && !isDown(server));
    const down = metaStore.members.filter(
      (member) => !serves(member) && hidden.every(({ node }) => node?.address !== member.endpoint),
    );
    if (down.length === 0 && hidden.length > 0) return undefined;
    return {
      message:
        `The metadata store is working without ${listed(down.map(({ id }) => id))}. ` +
        `${describeNonVoters(metaStore)?.concat(' ') ?? ''}Do not restart a node until every ` +
        'address of the store serves, because the node may fail to start.',
    };
  },

  METASTORE_SPLIT: ({ metaStore }) => findSplit(metaStore)[0],

  METASTORE_FILLING: ({ metaStore }) => fillingFound(metaStore)[0],

  SERVER_WAITING: ({ logServers, metaStore }) => {
    const serving = metaStore.members.filter(serves);
    return logServers
      .filter(({ state }) => state === 'waiting' && metaStore.health !== 'lost')
      .map(({ id }) => ({
        servers: [id],
        message:
          `${id} has not joined the cluster, but its log-store answers. ` +
          'If this persists, `metadata-client.addresses` in its configuration lists no working member. ' +
          `Add ${listed(serving.map(({ endpoint }) => endpoint))} there, and restart it.`,
      }));
  },

  LOGLET_UNSEALABLE: (state) =>
    withLast(state)
      .filter(({ last }) => last.sealable === false)
      .map(({ logId, last }) => ({
        playbook: LOST_SERVERS,
        logId,
        servers: silentIn(last),
        message:
          `Log ${logId} cannot be sealed: ${describeResponders(last)}. ` +
          `With replication ${last.durability}, the other nodes may have the only copies of some records. ` +
          'Bring one of them back. If they are permanently lost, ' +
          'the command plans to continue all logs without them, and shows what would be lost.',
        next: nextCommand('rebuild-metastore', '--without-silent'),
      })),

  SEGMENTS_WITHHELD: ({ isWithheld }) =>
    isWithheld
      ? {
          message:
            'A restore point is being created, or its creation was interrupted. ' +
            'Until it finishes, no log gets a new segment, and sealed logs take no records. ' +
            'This normally takes seconds. If it persists, the command releases the logs.',
          next: nextCommand('restore-point release'),
        }
      : undefined,

  LOG_STUCK_SEALED: (state) =>
    stuckLogs(state, 'nothing: sealed').map(({ logId, segments }) => ({
      playbook: LOG_STUCK,
      logId,
      message:
        `Log ${logId} takes no records: its last loglet ${segments.at(-1)?.logletId ?? ''} ` +
        'is sealed and has no successor. No records are lost.',
      next: nextCommand('reconfigure', logId),
    })),

  LOG_NOT_WRITABLE: (state) =>
    stuckLogs(state, 'nothing: members missing').map(({ logId, segments }) => {
      // A node that is waiting for the metadata store reports the records that it holds, but accepts no new
      // ones.
      const find = (id: string) => state.logServers.find((one) => one.id === id);
      const nodeset = segments.at(-1)?.nodeset ?? [];
      const servers = nodeset.filter((id) => find(id)?.state !== 'ok' || find(id)?.node?.isStorageFailed);
      const failed = servers.find((id) => find(id)?.node?.isStorageFailed);
      if (failed !== undefined)
        return {
          logId,
          servers,
          message:
            `Log ${logId} takes no records, because too few of its nodes store them without ` +
            `${listed(servers)}. Free or repair the disk of ${failed}, and then run the command.`,
          next: nextCommand('repair', '--restart', failed),
        };
      return {
        playbook: LOG_STUCK,
        logId,
        servers,
        ...(servers.length === 0
          ? {
              severity: 'warning' as const,
              message:
                `It is unknown whether log ${logId} takes records, because its nodes answer too slowly. ` +
                'Run the assessment again.',
              next: nextCommand('assess'),
            }
          : {
              message:
                `Log ${logId} takes no records: without ${listed(servers)}, ` +
                'too few nodes are left for its last loglet. It can continue in a new loglet.',
              next: nextCommand('reconfigure', logId),
            }),
      };
    }),

  LOGLET_ONE_LOSS_FROM_UNSEALABLE: (state) =>
    withLast(state)
      .filter(({ last }) => last.lossesUntilUnsealable === 1)
      .map(({ logId, last }) => ({
        // If every node is up, this margin is simply the result of the chosen replication.
        ...(silentIn(last).length === 0 && { severity: 'info' }),
        logId,
        message: `If one more log-server is lost, log ${logId} cannot be sealed without loss.`,
      })),

  PARTITION_BROKEN: ({ partitions, partitionCopies }) =>
    partitions
      .filter(({ broken }) => broken.length > 0)
      .map(({ id, broken }) => {
        const stalled = partitionCopies.find(({ partitionId }) => partitionId === id)?.stalled;
        const name = stalled?.find(({ last }) => last?.broken !== undefined)?.name;
        return {
          message: `Partition ${id} stopped on a node: ${broken.join('; ')}`,
          ...(name !== undefined && { next: nextCommand('repair', '--reset-partitions', name) }),
        };
      }),

  PARTITION_UNUSABLE: ({ partitions, leaderless, partitionCopies, logs, outdated, staleEpochs }) =>
    partitions.flatMap(({ id, leader, replicas, answers, broken, detail }) => {
      // A log that accepts no records blocks its partition, and is reported as a separate finding.
      const log = logs.find(({ logId, writable }) => logId === String(id) && writable);
      if (answers !== 'no' || broken.length > 0 || log === undefined) return [];
      const head = { logId: log.logId };
      if (leaderless.includes(id) && outdated === undefined)
        return {
          ...head,
          message:
            `Partition ${id} has no leader, so calls to it wait. ` +
            `The nodes normally elect one within seconds. If this persists, check ${listed(replicas)}, ` +
            `which ${inflect(replicas.length, 'has', 'have')} its state: start any node that is down, ` +
            'and read the logs of the others.',
        };
      const symptom = `Partition ${id} does not answer calls (${detail}), although its log takes records.`;
      if (outdated !== undefined || staleEpochs.includes(id))
        return {
          ...head,
          message:
            `${symptom} Its leader epoch in the metadata store is out of date. ` +
            'The command gives it a leader with a later epoch.',
          next: REBUILD,
        };
      if (partitionCopies.some(({ partitionId, working }) => partitionId === id && working === 0))
        return { ...head, message: `${symptom} None of its replicas works.` };
      return {
        ...head,
        message:
          `${symptom} The cause is unknown: read the log of restate-server on ` +
          `${leader ?? listed(replicas)}. The command restarts the leader with a new epoch, ` +
          'which helps if the metadata was restored from an old copy.',
        next: REBUILD,
      };
    }),

  SEGMENT_UNDER_REPLICATED: ({ copies: { now, before }, logServers, isWithheld, waiting, givenUp: lost }) => {
    if (isWithheld || lost.length === 0) return undefined;
    const advice = { playbook: 'restate-fewer-copies', next: nextCommand('repair') };
    if (now >= before)
      return waiting.map(({ partitionId, node }) => ({
        ...advice,
        servers: [node],
        message:
          `The copy of partition ${partitionId} on ${node} has not caught up: ` +
          `it needs records that may have been lost with ${listed(lost)}. ` +
          `The command starts it from a snapshot. Before Restate 1.7.3, restart ${node} afterwards.`,
      }));
    const taking = logServers.filter(({ state, node }) => state === 'ok' && node?.storage === 'read-write');
    const then =
      taking.length < before
        ? 'Start new nodes with new names and empty directories, and then run the command. ' +
          'To reuse a name, give it to the `--rejoin` option of `repair` instead.'
        : 'There are enough nodes, and the command restores the missing copies.';
    return {
      ...advice,
      message:
        `Since ${listed(lost)} ${inflect(lost.length, 'was', 'were')} given up, ` +
        `new records have ${plural(now, 'copy')} instead of ${before}. ${then}`,
    };
  },

  BACKUP_MISSING: ({ saved: { lastVersion, problem } }) =>
    lastVersion === null && problem === undefined
      ? {
          message:
            `There is no backup of the registers: ${SCHEMA} (your deployments) and the cluster's features ` +
            'are not stored on the log-servers, and cannot be recovered without a backup.',
          next: BACKUP,
        }
      : undefined,

  BACKUP_BEHIND: ({ saved: { lastVersion, without, problem } }) =>
    lastVersion !== null && problem === undefined && without.length > 0
      ? { message: `The newest backup is older than ${listed(registersIn(without))}.`, next: BACKUP }
      : undefined,

  SERVICES_NONE: ({ metaStore: { health, registers = {} } }) =>
    health !== 'lost' && !(SCHEMA in registers)
      ? {
          message:
            `No service is registered: the store has no ${SCHEMA}. After a rebuild without a backup, ` +
            'register the deployments again. State and invocations are safe in the partitions.',
        }
      : undefined,

  SERVICES_MISSING: ({ metaStore, appliedSchema }) => {
    const registered = metaStore.registers?.[SCHEMA];
    if (registered === undefined || registered >= appliedSchema) return undefined;
    return {
      message:
        `The store has version ${registered} of the registered services, but partitions have used ` +
        `version ${appliedSchema}. The deployments that were registered in between are missing, ` +
        `which happens after a rebuild from an older backup. ${HOW_TO_SEE_SERVICES} No state is lost. ` +
        'Register those deployments again: `restate deployments register URL`.',
    };
  },

  SNAPSHOT_REPOSITORY_NONE: ({ snapshotRepository }) =>
    snapshotRepository === 'none'
      ? {
          message:
            'No snapshot repository is configured in Restate. ' +
            'Once a log is trimmed, its partition can run only on nodes that already have its state.',
        }
      : undefined,

  REGISTERS_DIFFER: ({ problems, metaStore, renamed }) =>
    metaStore.health === 'lost' || renamed.length > 0 ? undefined : problems.map((message) => ({ message })),

  LOG_NOT_EXAMINED: ({ otherLoglets }) =>
    otherLoglets.map(({ logId, kind }) => ({
      logId,
      message:
        `Log ${logId} uses the ${kind} loglet, whose records vlog-dr can neither examine nor recover. ` +
        'To change that, run `restatectl config set --log-provider replicated --log-replication 1`.',
      next: nextCommand('assess'),
    })),
};

/** Whether the store could not be read only because this machine was refused. */
function isStoreHidden({ storeAccessFailure, logServers, metaStore }: RestateState): boolean {
  if (metaStore.kind === 'etcd') return storeAccessFailure !== undefined;
  const isRefused = logServers.some(({ node }) => node?.accessFailure !== undefined);
  return isRefused && logServers.every(({ state }) => state === 'unreachable');
}

/**
 * Lists the logs whose last loglet can be assessed. It cannot be if one of its nodes refuses our connection.
 */
function withLast({ logs, logServers }: RestateState) {
  const refusing = logServers.filter(({ node }) => node?.accessFailure !== undefined).map(({ id }) => id);
  return logs.flatMap(({ logId, segments, taking }) => {
    const last = segments.at(-1);
    return last === undefined || taking === NOT_EXAMINED || last.nodeset.some((id) => refusing.includes(id))
      ? []
      : [{ logId, last }];
  });
}

/**
 * Returns the register names for a message. Each partition has an epoch register, so many of those are
 * summarized.
 */
function registersIn(keys: readonly string[]): string[] {
  const others = keys.filter((key) => !key.startsWith(EPOCH_PREFIX));
  const epochs = keys.length - others.length;
  return epochs > 2 ? [...others, `the epochs of ${epochs} partitions`] : [...keys];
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

/**
 * Lists the logs whose `taking` has this value, except those that cannot be sealed. Returns none if the store
 * is lost or stale, or if segments are withheld, because that problem must be fixed first.
 */
function stuckLogs({ logs, metaStore, outdated, isWithheld }: RestateState, taking: string): AssessedLog[] {
  if (metaStore.health === 'lost' || outdated !== undefined || isWithheld) return [];
  return logs.filter((log) => log.taking === taking && log.segments.at(-1)?.sealable !== false);
}

function silentIn({ nodeset, responders }: AssessedLog['segments'][number]): string[] {
  return nodeset.filter((id) => !responders.includes(id));
}

function describeResponders({ nodeset, responders }: AssessedLog['segments'][number]): string {
  const who = responders.length === 0 ? 'none' : `only ${listed(responders)}`;
  return `${who} of ${listed(nodeset)} ${responders.length < 2 ? 'answers' : 'answer'}`;
}
