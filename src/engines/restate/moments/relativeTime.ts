import { type DrError, ignorePortError, refusal } from '../../../core/errors.ts';
import {
  formatTime,
  looksLikeTime,
  MOMENT_FORMS,
  type Moment,
  notAMoment,
  parseMoment,
  resolveMoment,
} from '../../../core/moment.ts';
import { parseDuration } from '../../../core/quantities.ts';
import type { RestateConnection } from '../connection.ts';
import { findPoint } from './lineage/findBranch.ts';
import { openRestatePoints } from './points.ts';

/**
 * Replaces a relative time with an absolute one, and returns any other text unchanged. The archive never
 * reaches the present, so `now` becomes `latest`.
 */
export async function toAbsoluteTime(connection: RestateConnection, text: string): Promise<string> {
  const moment = parseMoment(text);
  if (moment === undefined || 'at' in moment) return text;
  await assertNotNamed(connection, text);
  return moment.agoMs === 0 ? 'latest' : formatTime(await countBack(connection, text, moment));
}

async function assertNotNamed(connection: RestateConnection, text: string): Promise<void> {
  if (connection.backups !== undefined) await openRestatePoints(connection).assertNotNamed(text);
}

/**
 * Counts back from the median of the nodes' clocks, because the clock of this machine must not influence a
 * restore.
 */
async function countBack(
  { cluster, clock, reporter }: RestateConnection,
  text: string,
  moment: Moment,
): Promise<number> {
  const countFrom = (now: number) => formatTime(resolveMoment(moment, now));
  const reachable = (await cluster.observe()).filter(({ answer }) => answer.kind === 'answered');
  const dates = await Promise.all(
    reachable.map(({ address }) => ignorePortError(() => cluster.readDate(address))),
  );
  const sorted = dates.filter((date) => date !== undefined).sort((a, b) => a - b);
  const now = sorted[Math.floor((sorted.length - 1) / 2)];
  if (now === undefined)
    throw refusal('E_USAGE', {
      message: `"${text}" is counted from the clocks of the nodes, but no node reports its time.`,
      hint:
        'Start a node, or give an absolute time. ' +
        `By the clock of this machine, it would be ${countFrom(clock.now())}.`,
    });
  reporter.note(`By the clocks of the nodes, "${text}" is ${countFrom(now)}.`);
  return resolveMoment(moment, now);
}

/** Checks the value of a flag that takes a moment, and replaces a relative time with an absolute one. */
export async function resolveMomentFlag(
  connection: RestateConnection,
  flag: string,
  text: string,
): Promise<string> {
  if (parseMoment(text) !== undefined) return await toAbsoluteTime(connection, text);
  if (!looksLikeTime(text)) return text;
  throw notAMoment(flag, text);
}

/**
 * Like `resolveMomentFlag`, for a flag that only limits a range, so that the repository need not cover its
 * value.
 */
export async function resolveTimeFlag(
  connection: RestateConnection,
  flag: string,
  text: string,
): Promise<number> {
  if (text === 'latest') return Infinity;
  const moment = parseMoment(text);
  await assertNotNamed(connection, text);
  if (moment !== undefined) return 'at' in moment ? moment.at : await countBack(connection, text, moment);
  const point = looksLikeTime(text) ? undefined : await findPoint(connection, text);
  if (point !== undefined) return point.at;
  throw notAMoment(flag, text);
}

/** The error for a value that is neither a time nor a restore point of the repository. */
export function unknownMoment(connection: RestateConnection, text: string): DrError {
  const { url } = openRestatePoints(connection).repository;
  const suggestion = parseDuration(text) === undefined ? '' : `Did you mean "${text} ago"? `;
  return refusal('E_UNKNOWN_POINT', {
    message: `${JSON.stringify(text)} is not a time, and ${url} has no restore point of that name.`,
    hint:
      `${suggestion}Give \`latest\`, ${MOMENT_FORMS}. ` +
      '`vlog-dr restore-point list` shows the restore points.',
  });
}
