import { ignorePortError, refusal, usageError } from '../../../core/errors.ts';
import { formatTime, looksLikeTime, MOMENT_FORMS, parseMoment, resolveMoment } from '../../../core/moment.ts';
import type { RestateConnection } from '../../connection.ts';
import { findPoint } from './lineage.ts';

/**
 * Replaces a relative time with an absolute one, and returns any other text unchanged. It counts back from
 * the median of the nodes' clocks, because the clock of this machine must not influence a restore.
 */
export async function toAbsoluteTime(
  { cluster, clock, reporter }: RestateConnection,
  text: string,
): Promise<string> {
  const moment = parseMoment(text);
  if (moment === undefined || 'at' in moment) return text;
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
  return countFrom(now);
}

/** Checks the value of a flag that takes a moment, and replaces a relative time with an absolute one. */
export async function resolveMomentFlag(
  connection: RestateConnection,
  flag: string,
  text: string,
): Promise<string> {
  if (parseMoment(text) !== undefined) return await toAbsoluteTime(connection, text);
  if (!looksLikeTime(text)) return text;
  throw usageError(`${flag} takes a restore point or ${MOMENT_FORMS}, not ${JSON.stringify(text)}.`);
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
  const moment = parseMoment(await resolveMomentFlag(connection, flag, text));
  if (moment !== undefined && 'at' in moment) return moment.at;
  if (text === 'latest') return Infinity;
  const point = await findPoint(connection, text);
  if (point !== undefined) return point.at;
  throw usageError(`${flag} takes a restore point or ${MOMENT_FORMS}, not ${JSON.stringify(text)}.`);
}
