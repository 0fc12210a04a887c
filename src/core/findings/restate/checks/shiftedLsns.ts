import { shellText } from '../../../commandLine.ts';
import { logId as toLogId } from '../../../ids.ts';
import { describeShift } from '../../../restate/logs/statedLsns.ts';
import { FIRST_GUESS, newestCopy } from '../../../restate/sets.ts';
import { PARTITIONS } from '../../../restate/values.ts';
import { listOf } from '../../../text.ts';
import type { Check } from '../../finding.ts';
import type { RestateState } from '../clusterState.ts';

/** The finding has no command, because only the operator knows which calls may be given up. */
export const lsnsShifted: Check<RestateState> = (state) =>
  (state.shiftedLogs ?? []).map((shift) => ({
    code: 'LSNS_SHIFTED',
    logId: toLogId(String(shift.logId)),
    message:
      `${describeShift(shift)} A recovery has ended an earlier segment at the wrong record. ` +
      `Calls may have run twice or may never finish, and a replica that replays the log may crash. ${advise(state)}`,
  }));

function advise({ evidence, logServers }: RestateState): string {
  // A recovery writes the partition table with its own time in seconds as the version.
  const version = newestCopy(PARTITIONS, evidence.sets)?.value.version ?? 0;
  const query = listOf(
    "SELECT id, target FROM sys_invocation_status WHERE status <> 'completed'",
    version > FIRST_GUESS && `created_at < '${new Date(version * 1_000).toISOString()}'`,
  ).join(' AND ');
  const address = logServers.find(({ state }) => state === 'ok')?.node?.address;
  const snapshot = shellText([
    'restatectl',
    'snapshots',
    'create',
    '--trim-log',
    ...(address ? ['-s', address] : []),
  ]);
  return (
    `List the calls that have been open since then with \`restate sql "${query} ORDER BY created_at"\`. ` +
    'End those that hang with `restate invocations kill`, in that order, because a partition can stop permanently ' +
    'if a call ends before its caller. Reconcile their data. ' +
    `Then run \`${snapshot}\`, so that no replica replays these records. ` +
    'If the nodes keep crashing, restore a moment from before the metadata was lost.'
  );
}
