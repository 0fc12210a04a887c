import { sumBy } from '../../core/compare.ts';
import type { FollowStatus } from '../common/follow/follower.ts';
import { type AlarmKind, type FollowEvent, NOT_ABOUT_BACKUPS } from '../common/follow/status.ts';

export type Summary = Extract<FollowEvent, { event: 'ended' }>;

/** Adds the counts of a session to those of the earlier ones. */
export function summarize(status: FollowStatus, earlier: Summary | undefined): Summary {
  const { logs, registers, records, alarms } = status;
  const total = (key: 'snapshots' | 'gaps' | 'failures'): number =>
    sumBy(logs, (log) => log[key]) + (earlier?.[key] ?? 0);
  const gaps = total('gaps') + (records?.gaps ?? 0);
  const isBehind = records?.hasEndedBehind === true || sumBy(logs, (log) => log.behind) > 0;
  return {
    event: 'ended',
    ok: listBackupAlarms(status).length === 0 && gaps === 0 && !isBehind,
    logs: logs.length,
    snapshots: total('snapshots') + (registers?.snapshots ?? 0),
    gaps,
    failures: total('failures') + (registers?.failures ?? 0) + (records?.failures ?? 0),
    alarms,
  };
}

/** The check can also show that a repair has succeeded. After any other alarm, it would only delay the stop. */
export function needsLastCheck(status: FollowStatus): boolean {
  return listBackupAlarms(status).every((kind) => kind === 'backupDamaged');
}

/** Says what the operator must do, because the alarms assume that the follower keeps running. */
export function describeEnding(status: FollowStatus, isInTime: boolean): string | undefined {
  if (!isInTime)
    return (
      'The follower could not finish its last requests in time, so the latest work may not be backed up. ' +
      'Run `vlog-dr doctor` to see what does not answer, and then `vlog-dr backup`.'
    );
  const kinds = listBackupAlarms(status);
  if (kinds.includes('backupDamaged'))
    return 'The follower has stopped, and the newest backup is incomplete. Run `vlog-dr backups verify`, and then `vlog-dr backup`.';
  if (status.records?.hasEndedBehind) {
    const advice =
      kinds.length === 0
        ? 'Start it again, or run `vlog-dr backup`.'
        : 'Remove the cause of its alarms, and start it again.';
    return `The follower has stopped before the latest work was backed up. ${advice}`;
  }
  if (kinds.includes('verifyFailing'))
    return 'When the repository can be read, run `vlog-dr backups verify`.';
  return undefined;
}

function listBackupAlarms({ alarms }: FollowStatus): AlarmKind[] {
  return alarms.map(({ kind }) => kind).filter((kind) => !NOT_ABOUT_BACKUPS.includes(kind));
}
