import { nextCommand, shellText } from '../../../commandLine.ts';
import { logId as toLogId } from '../../../ids.ts';
import { describeShift } from '../../../restate/logs/statedLsns.ts';
import { listed } from '../../../text.ts';
import type { Check } from '../../finding.ts';
import type { RestateState } from '../clusterState.ts';

/** The finding has no command, because only the operator knows which calls may be given up. */
export const lsnsShifted: Check<RestateState> = (state) =>
  (state.shiftedLogs ?? []).map((shift) => ({
    code: 'LSNS_SHIFTED',
    logId: toLogId(String(shift.logId)),
    message: `${describeShift(shift)} ${'holders' in shift ? adviseOnEarlyEnd(shift.holders) : adviseOnMove(state)}`,
  }));

function adviseOnEarlyEnd(holders: readonly string[]): string {
  return (
    'The log has continued on older disks, and the work in those records is LOST. ' +
    `Keep a copy of the directory of ${listed(holders)}, and reconcile your data. ` +
    'Replicas there may still have that work, and would then differ from the others. ' +
    `Stop ${listed(holders)}, and run \`${nextCommand('repair', '--rejoin', holders.join(','))}\`.`
  );
}

const OPEN_CALLS =
  "SELECT id, target FROM sys_invocation_status WHERE status <> 'completed' ORDER BY created_at";

function adviseOnMove({ logServers }: RestateState): string {
  const address = logServers.find(({ state }) => state === 'ok')?.node?.address;
  const snapshot = shellText([
    'restatectl',
    'snapshots',
    'create',
    '--trim-log',
    ...(address ? ['-s', address] : []),
  ]);
  return (
    'A recovery has ended an earlier segment at the wrong record. ' +
    'Calls may have run twice or may never finish, and a replica that replays the log may crash. ' +
    `List the open calls with \`restate sql "${OPEN_CALLS}"\`. ` +
    'End those that hang with `restate invocations kill`, in that order, because a partition can stop permanently ' +
    'if a call ends before its caller. Reconcile their data. ' +
    `Then run \`${snapshot}\`, so that no replica replays these records. ` +
    'Restate trims only up to the oldest snapshot that it retains, so repeat that until the finding is gone. ' +
    'If the nodes keep crashing, restore a moment from before the metadata was lost.'
  );
}
