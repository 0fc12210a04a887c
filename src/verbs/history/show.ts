import type { Command, Output } from '../../cli/app.ts';
import { encodeValue, escapeText, formatLongTable, formatObject, formatValues } from '../../cli/valueText.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { DrError, usageError } from '../../core/errors.ts';
import { formatTime } from '../../core/moment.ts';
import type { History } from '../../core/restate/history.ts';
import type { Activity } from '../../core/restate/objectHistory.ts';
import { toObjectId } from '../../core/restate/objectState.ts';
import { listOf } from '../../core/text.ts';
import { requireBackups } from '../../engines/backups.ts';
import { readTimeline, type Timeline, type TimelineEvent } from '../../engines/restate/history/timeline.ts';
import { findClusterAt, requireRestate } from '../../engines/restate/moments/lineage.ts';
import { resolveTimeFlag } from '../../engines/restate/moments/relativeTime.ts';
import { describeDamage } from '../../engines/restate/moments/source.ts';
import { followSuccessor } from '../../engines/restate/moments/successor.ts';
import { RecordArchive } from '../../repository/restate/records/recordArchive.ts';
import type { App } from '../app.ts';

const DEFAULT_LIMIT = 1_000;

export const showCommand: Command<App, 'history show'> = async (app, [service = '', key = ''], options) => {
  const limit = options.count('limit', 1) ?? DEFAULT_LIMIT;
  const connection = await followSuccessor(requireRestate(await app.connectAny(), '`history`'));
  const [fromText, toText = 'latest'] = [options.text('from'), options.text('to')];
  const from = fromText === undefined ? 0 : await resolveTimeFlag(connection, '--from', fromText);
  const to = await resolveTimeFlag(connection, '--to', toText);
  if (from === Infinity) throw usageError('--from takes a time or a restore point.');
  if (to < from) throw usageError('--to must not be earlier than --from.');
  const fingerprint = await findClusterAt(connection, to);
  const { repository } = requireBackups(connection).backups;
  const archive = fingerprint === undefined ? undefined : new RecordArchive(repository, fingerprint);
  const { histories = [], problems: damage = [] } = (await archive?.summarize()) ?? {};
  if (archive === undefined || histories.length === 0)
    throw new DrError('E_NOT_RESTORABLE', {
      message: 'The repository has no record archive of that time, so it has no history of single objects.',
      hint:
        '`vlog-dr backup --follow --data` archives the records. ' +
        '`history diff` also works with restore points.',
    });
  const object = toObjectId(key, options.text('scope'));
  const stage = app.reporter.stage('reading the archive');
  const timeline = await readTimeline(archive, histories, { service, object, from, to, limit });
  stage.done();
  const problems = [
    ...damage.map((one) => describeDamage(one).message),
    ...describeBreaks(histories, { from, to }),
    ...timeline.problems,
  ];
  const archivedUntil = histories.at(-1)?.completeUntil ?? null;
  const events = timeline.events.map(encodeEvent);
  app.out.result({ service, ...object, archivedUntil, events, omitted: timeline.omitted, problems }, () =>
    listOf(
      ...(events.length > 0
        ? formatTimeline(timeline, app.out)
        : [
            `The archive has no call or edit of ${escapeText(service)} ${formatObject(object)} ` +
              'in this range.',
          ]),
      archivedUntil !== null && `The archive is complete up to ${formatTime(archivedUntil)}.`,
      ...problems.map((problem) => `ATTENTION: ${problem}`),
    ).join('\n'),
  );
  return problems.length > 0 ? EXIT.attention : EXIT.done;
};

/** Describes where one history of the archive ends and the next begins. */
function describeBreaks(
  histories: readonly History[],
  { from, to }: { readonly from: number; readonly to: number },
): string[] {
  return histories.slice(1).flatMap(({ start: { at, reason } }, index) => {
    if (at < from || (histories[index]?.completeUntil ?? 0) > to) return [];
    return reason === 'diverged'
      ? `A recovery or a rollback changed the logs before ${formatTime(at)}. ` +
          'Events around that time may be missing, repeated, or no longer in effect.'
      : `The archive has a gap before ${formatTime(at)}, so events may be missing.`;
  });
}

function encodeEvent({ at, logId, lsn, activity, call }: TimelineEvent): object {
  const head = { at, logId: String(logId), lsn, kind: activity.kind };
  if (activity.kind === 'edit') {
    const state = [...activity.state].map(([name, value]) => ({ name, value: encodeValue(value) }));
    return { ...head, state, isConditional: activity.version !== undefined };
  }
  return {
    ...head,
    invocation: activity.invocation,
    ...omitUndefined({ handler: call?.handler, deployment: call?.deployment }),
    ...(activity.kind === 'call' && { argument: encodeValue(activity.argument), runAt: activity.runAt }),
    ...('name' in activity && { name: activity.name }),
    ...('value' in activity && { value: encodeValue(activity.value) }),
  };
}

function formatTimeline({ events, omitted }: Timeline, out: Output): string[] {
  // The normal end of each call would only lengthen the table.
  const shown = events.filter(({ activity }) => out.isVerbose || activity.kind !== 'end');
  const rows = shown.map(({ at, activity, call }) => [
    formatTime(at),
    activity.kind === 'edit' ? '(admin API)' : (call?.handler ?? '?'),
    describeActivity(activity, out),
  ]);
  return listOf(
    omitted > 0 && `${omitted} earlier events are not listed. Raise --limit, or pass --to.`,
    `${formatLongTable(out, ['TIME', 'HANDLER', 'EVENT'], rows)}\n`,
    shown.some(({ activity, call }) => activity.kind !== 'edit' && call === undefined) &&
      'A "?" marks a call that was made before this range. ' +
        'It may belong to another service with the same key, or to another object of the same scope.',
    'To restore the state before a change, pass a time before it to `restore --to`. ' +
      'One millisecond is enough.',
  );
}

function describeActivity(activity: Activity, out: Output): string {
  const format = (value: Uint8Array): string => formatValues([value], out).join('');
  switch (activity.kind) {
    case 'call':
      return listOf(
        `called as ${activity.invocation}`,
        activity.runAt !== undefined && `for ${formatTime(activity.runAt)}`,
        activity.argument.length > 0 && `with ${format(activity.argument)}`,
      ).join(' ');
    case 'restart':
      return `restarted as ${activity.invocation}`;
    case 'start':
      return `started on ${activity.deployment}`;
    case 'set':
      return `set ${escapeText(activity.name)} = ${format(activity.value)}`;
    case 'clear':
      return `cleared ${escapeText(activity.name)}`;
    case 'clear all':
      return 'cleared all state';
    case 'edit': {
      const values = [...activity.state].map(([name, value]) => `${escapeText(name)} = ${format(value)}`);
      const action =
        values.length === 0 ? 'cleared all state' : `replaced all state with ${values.join(', ')}`;
      return activity.version === undefined ? action : `${action}, unless it had changed`;
    }
    default:
      return `${ENDINGS[activity.kind]} ${activity.invocation}`;
  }
}

const ENDINGS = { end: 'finished', fail: 'failed', kill: 'killed', cancel: 'asked to cancel' } as const;
