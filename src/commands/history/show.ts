import type { Command, Output } from '../../cli/app.ts';
import { encodeValue, formatLongTable, formatValues } from '../../cli/valueText.ts';
import { findCloseNames } from '../../core/closeNames.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { DrError, usageError } from '../../core/errors.ts';
import { formatTime } from '../../core/moment.ts';
import { type ObjectId, toObjectId } from '../../core/restate/objects/objectState.ts';
import { escapeText } from '../../core/restate/objects/objectText.ts';
import type { History } from '../../core/restate/restore/history.ts';
import { listOf, plural } from '../../core/text.ts';
import { requireRestate } from '../../engines/clusters/connection.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { requireBackups } from '../../engines/restate/connection.ts';
import {
  listArchivedObjects,
  readTimeline,
  type Timeline,
  type TimelineEvent,
  type TimelineRequest,
  type TimelineSource,
} from '../../engines/restate/history/timeline.ts';
import { listCurrentBranches } from '../../engines/restate/moments/lineage/currentBranch.ts';
import { findClusterAt } from '../../engines/restate/moments/lineage/findBranch.ts';
import { followReplacements } from '../../engines/restate/moments/lineage/replacement.ts';
import { resolveTimeFlag } from '../../engines/restate/moments/relativeTime.ts';
import { describeDamage } from '../../engines/restate/moments/source.ts';
import { RecordArchive } from '../../repository/restate/records/recordArchive.ts';
import type { App } from '../shared/app.ts';
import { describeUnmatchedKeys, listReadings, suggest } from '../shared/objectNames.ts';

const DEFAULT_LIMIT = 1_000;

export const showCommand: Command<App, 'history show'> = async (app, [service = '', key = ''], options) => {
  const limit = options.count('limit', 1) ?? DEFAULT_LIMIT;
  const connection = await followReplacements(requireRestate(await app.connectAny(), '`history`'));
  const [fromText, toText = 'latest'] = [options.text('from'), options.text('to')];
  const from = fromText === undefined ? 0 : await resolveTimeFlag(connection, '--from', fromText);
  const to = await resolveTimeFlag(connection, '--to', toText);
  if (from === Infinity) throw usageError('--from takes a time or a restore point.');
  if (to < from) throw usageError('--to must not be earlier than --from.');
  const { sources, archivedUntil, problems: gaps } = await openSources(connection, { from, to });
  if (sources.length === 0)
    throw new DrError('E_NOT_RESTORABLE', {
      message: 'The repository has no record archive of that time, so it has no history of single objects.',
      hint:
        '`vlog-dr backup --follow` archives the records. ' + '`history diff` also works with restore points.',
    });
  const typed = toObjectId(key, options.text('scope'));
  const stage = app.reporter.stage('reading the archive');
  const { object, timeline } = await readFirstMatch(sources, { service, object: typed, limit });
  const problems = listOf(
    ...gaps,
    ...timeline.problems,
    timeline.events.length === 0 && describeUnmatched(service, typed, await listArchivedObjects(sources)),
  );
  stage.done();
  const events = timeline.events.map(encodeEvent);
  app.out.result({ service, ...object, archivedUntil, events, omitted: timeline.omitted, problems }, () =>
    listOf(
      ...(events.length > 0 ? formatTimeline(timeline, app.out) : []),
      archivedUntil !== null && `The archive is complete up to ${formatTime(archivedUntil)}.`,
      ...problems.map((problem) => `ATTENTION: ${problem}`),
    ).join('\n'),
  );
  return problems.length > 0 ? EXIT.attention : EXIT.done;
};

/** Opens the histories that have led to the end of the range, without the records that restores discarded. */
async function openSources(
  connection: RestateConnection,
  range: { readonly from: number; readonly to: number },
) {
  const { repository } = requireBackups(connection).backups;
  const newest = await findClusterAt(connection, range.to);
  const sources: TimelineSource[] = [];
  const problems: string[] = [];
  let archivedUntil: number | null = null;
  let { from } = range;
  for (const { fingerprint, until } of newest === undefined
    ? []
    : await listCurrentBranches(connection, newest)) {
    const to = Math.min(range.to, until);
    if (to < from) continue;
    const archive = new RecordArchive(repository, fingerprint);
    const { histories, problems: damage } = await archive.summarize();
    for (const { number } of histories) sources.push({ reader: await archive.open(number), from, to });
    problems.push(
      ...damage.map((one) => describeDamage(one).message),
      ...describeBreaks(histories, { from, to }),
    );
    if (histories.length === 0) continue;
    const completeUntil = histories.at(-1)?.completeUntil;
    archivedUntil = completeUntil === undefined ? archivedUntil : Math.min(completeUntil, until);
    // The next cluster's archive begins with copies of the restored records.
    from = to + 1;
  }
  return { sources, archivedUntil, problems };
}

/** A key may be given in the form in which a message or a table prints it. */
async function readFirstMatch(sources: readonly TimelineSource[], request: TimelineRequest) {
  const literal = { object: request.object, timeline: await readTimeline(sources, request) };
  if (literal.timeline.events.length > 0) return literal;
  for (const object of listReadings(request.object).slice(1)) {
    const timeline = await readTimeline(sources, { ...request, object });
    if (timeline.events.length > 0) return { object, timeline };
  }
  return literal;
}

function describeUnmatched(
  service: string,
  object: ObjectId,
  known: ReadonlyMap<string, readonly ObjectId[]>,
): string {
  const own = known.get(service);
  if (own !== undefined)
    return `The archive has no call or edit of this object in this range. ${describeUnmatchedKeys([object], own)}`;
  const close = findCloseNames(service, known.keys()).map(escapeText);
  return `The archive has no call or edit of the service ${escapeText(service)} in this range.${suggest(close)}`;
}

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
  const rows = shown.map((event) => [
    formatTime(event.at),
    event.activity.kind === 'edit' ? '(admin API)' : (event.call?.handler ?? '?'),
    describeActivity(event, out),
  ]);
  return listOf(
    omitted > 0 && `The list omits ${plural(omitted, 'earlier event')}. Raise --limit, or pass --to.`,
    `${formatLongTable(out, ['TIME', 'HANDLER', 'EVENT'], rows)}\n`,
    shown.some(({ activity, call }) => activity.kind !== 'edit' && call === undefined) &&
      'A "?" marks a call that was made before this range. ' +
        'It may belong to another service with the same key, or to another object of the same scope.',
    'To restore the state before a change, pass a time before it to `restore --to`. ' +
      'One millisecond is enough.',
  );
}

function describeActivity({ activity, call }: TimelineEvent, out: Output): string {
  const format = (value: Uint8Array): string => formatValues([value], out).join('');
  switch (activity.kind) {
    case 'call':
      return listOf(
        `called as ${activity.invocation}`,
        activity.runAt !== undefined && `for ${formatTime(activity.runAt)}`,
        activity.argument.length > 0 && `with ${format(activity.argument)}`,
      ).join(' ');
    case 'restart':
      return `restarted as ${activity.invocation} on ${call?.deployment ?? 'an unknown deployment'}`;
    case 'resume':
      return `resumed on ${call?.deployment ?? 'an unknown deployment'}`;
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

const ENDINGS = {
  pause: 'paused',
  end: 'finished',
  fail: 'failed',
  kill: 'killed',
  cancel: 'asked to cancel',
} as const;
