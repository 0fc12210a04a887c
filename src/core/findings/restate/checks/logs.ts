import { nextCommand } from '../../../commandLine.ts';
import { logId as toLogId } from '../../../ids.ts';
import { compareRecoveries } from '../../../restate/nodes/lostMajority.ts';
import { listed } from '../../../text.ts';
import type { AssessedLog } from '../../assessment.ts';
import type { Check, Finding } from '../../finding.ts';
import { NOT_EXAMINED } from '../../margin.ts';
import type { RestateState } from '../clusterState.ts';
import { listAhead } from './aheadOfLog.ts';
import { LOST_SERVERS } from './nodes.ts';
import { listFrozen, listObstacles } from './placement.ts';

const LOG_STUCK = 'restate-log-stuck';

const logletUnsealable: Check<RestateState> = (state) =>
  withLast(state)
    .filter(({ last }) => last.sealable === false)
    .map(({ logId, last }) => ({
      code: 'LOGLET_UNSEALABLE',
      playbook: LOST_SERVERS,
      logId,
      serverIds: silentIn(last),
      message:
        `Log ${logId} cannot be sealed: ${describeResponders(last)}. ` +
        `With replication ${last.durability}, the other nodes may have the only copies of some records. ` +
        'Bring one of them back. If they are permanently lost, ' +
        'the command plans to continue all logs without them, and shows what would be lost.',
      next: nextCommand('rebuild-metastore', '--without-silent'),
    }));

const restoreAdvised: Check<RestateState> = ({ lostMajority }) => {
  const { missing = [], archivedUntil } = lostMajority ?? {};
  if (archivedUntil === undefined) return [];
  return {
    code: 'RESTORE_ADVISED',
    playbook: 'restate-most-nodes-lost',
    serverIds: missing,
    message: `The logs cannot continue without ${listed(missing)}. ${compareRecoveries({ missing, archivedUntil })}`,
    next: nextCommand('empty-nodes'),
  };
};

const segmentsWithheld: Check<RestateState> = ({ chains }) =>
  chains?.isWithheld
    ? {
        code: 'SEGMENTS_WITHHELD',
        message:
          'A restore point or a switchover has paused the logs, and may have been interrupted. ' +
          'Until it finishes, no log gets a new segment, and sealed logs take no records. ' +
          'This normally takes seconds. If it persists, the command releases the logs.',
        next: nextCommand('restore-point release'),
      }
    : [];

const logStuckSealed: Check<RestateState> = (state) =>
  stuckLogs(state, 'nothing: sealed')
    .filter(({ logId }) => listAhead(state, Number(logId)).length === 0)
    .map(({ logId, segments }) => ({
      code: 'LOG_STUCK_SEALED',
      playbook: LOG_STUCK,
      logId,
      message:
        `Log ${logId} takes no records: its last loglet ${segments.at(-1)?.logletId ?? ''} ` +
        'is sealed and has no successor. No records are lost.',
      next: nextCommand('reconfigure', logId),
    }));

const logNotWritable: Check<RestateState> = (state) =>
  stuckLogs(state, 'nothing: members missing').map(({ logId, segments }): Finding => {
    // A node that is waiting for the metadata store reports the records that it holds, but accepts no new
    // ones.
    const find = (id: string) => state.logServers.find((one) => one.id === id);
    const nodeset = segments.at(-1)?.nodeset ?? [];
    const serverIds = nodeset.filter((id) => find(id)?.state !== 'ok' || find(id)?.node?.isStorageFailed);
    const failed = serverIds.find((id) => find(id)?.node?.isStorageFailed);
    const head = { code: 'LOG_NOT_WRITABLE', logId, serverIds } as const;
    if (failed !== undefined) {
      const message =
        `Log ${logId} takes no records, because too few of its nodes store them without ` +
        `${listed(serverIds)}. Free or repair the disk of ${failed}, and then restart the node with \`repair --restart\`.`;
      return { ...head, message, next: nextCommand('repair', '--restart', failed) };
    }
    if (serverIds.length === 0) {
      const message =
        `It is unknown whether log ${logId} takes records, because its nodes answer too slowly. ` +
        'Run the assessment again.';
      return { ...head, severity: 'warning', message, playbook: LOG_STUCK, next: nextCommand('assess') };
    }
    const message =
      `Log ${logId} takes no records: without ${listed(serverIds)}, ` +
      'too few nodes are left for its last loglet. It can continue in a new loglet.';
    return { ...head, message, playbook: LOG_STUCK, next: nextCommand('reconfigure', logId) };
  });

const logletOneLossFromUnsealable: Check<RestateState> = (state) =>
  withLast(state)
    .filter(({ last }) => last.lossesUntilUnsealable === 1)
    .map(({ logId, last }) => ({
      code: 'LOGLET_ONE_LOSS_FROM_UNSEALABLE',
      // If every node is up, this margin is simply the result of the chosen replication.
      ...(silentIn(last).length === 0 && { severity: 'info' }),
      logId,
      message: `If one more log-server is lost, log ${logId} cannot be sealed without loss.`,
    }));

const logNotExamined: Check<RestateState> = ({ rebuilt }) =>
  rebuilt.logs.flatMap((log) => {
    const last = log.segments.at(-1)?.segment;
    if (last?.kind !== 'other') return [];
    const message =
      `Log ${log.logId} uses the ${last.name} loglet, whose records vlog-dr can neither examine nor recover. ` +
      'To change that, run `restatectl config set --log-provider replicated --log-replication 1`.';
    return {
      code: 'LOG_NOT_EXAMINED',
      logId: toLogId(String(log.logId)),
      message,
      next: nextCommand('assess'),
    };
  });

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
 * Lists the logs whose `taking` has this value, except those that cannot be sealed. Returns none if the store
 * is lost or stale, or if segments are withheld or cannot be placed, because that problem must be fixed first.
 */
function stuckLogs(state: RestateState, taking: string): AssessedLog[] {
  const { logs, metaStore, outdated, chains } = state;
  if (listObstacles(state, 'logs', 'controller').length > 0) return [];
  if (metaStore.health === 'lost' || outdated !== undefined || chains?.isWithheld) return [];
  // Only the leader of a partition continues its log.
  const frozen = listFrozen(state).map(String);
  return logs.filter(
    (log) => log.taking === taking && log.segments.at(-1)?.sealable !== false && !frozen.includes(log.logId),
  );
}

function silentIn({ nodeset, responders }: AssessedLog['segments'][number]): string[] {
  return nodeset.filter((id) => !responders.includes(id));
}

function describeResponders({ nodeset, responders }: AssessedLog['segments'][number]): string {
  const who = responders.length === 0 ? 'none' : `only ${listed(responders)}`;
  return `${who} of ${listed(nodeset)} ${responders.length < 2 ? 'answers' : 'answer'}`;
}

export const logChecks: readonly Check<RestateState>[] = [
  logletUnsealable,
  restoreAdvised,
  segmentsWithheld,
  logStuckSealed,
  logNotWritable,
  logletOneLossFromUnsealable,
  logNotExamined,
];
