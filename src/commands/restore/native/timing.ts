import { z } from 'zod';
import type { Frozen } from '../../../core/codec/common.ts';
import { formatTime } from '../../../core/moment.ts';
import { MAX_LAG_MS } from '../../../core/restate/restore/archiveReport.ts';
import { durationText } from '../../../core/text.ts';

/** How the restored moment relates to a requested time. */
export const timingShape = {
  /** The time that was asked for. Absent for `latest` and for a restore point. */
  requestedAt: z.number().exactOptional(),
  /** The time of the first moment after that. Absent if there is none. */
  nextAt: z.number().exactOptional(),
};
export type Timing = Frozen<z.infer<z.ZodObject<typeof timingShape>>>;

export function timingText({
  requestedAt,
  nextAt,
  point,
}: Timing & { readonly point: { readonly at: number } }): string | undefined {
  if (requestedAt === undefined || requestedAt <= point.at) return undefined;
  const earlyMs = requestedAt - point.at;
  const distance =
    `The moment is ${durationText(earlyMs)} before the requested time, ${formatTime(requestedAt)}. ` +
    'Any entries from in between are not restored.';
  if (Math.max(earlyMs, (nextAt ?? 0) - point.at) <= MAX_LAG_MS) return distance;
  const next =
    nextAt === undefined
      ? 'Its cluster has no later moment.'
      : `The backups have a gap, and the next moment is ${formatTime(nextAt)}.`;
  return `WARN: ${distance} ${next}`;
}
