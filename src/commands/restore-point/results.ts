import { z } from 'zod';
import type { Output } from '../../cli/app.ts';
import { pointIdSchema, positionSchema, spanSchema } from '../../core/codec/common.ts';
import { incompleteMomentSchema } from '../../core/native/incompleteMoment.ts';
import { describeLogGaps } from '../../core/native/restorePoint.ts';
import { durationText, inflect, listOf, momentText, plural, truncateLines } from '../../core/text.ts';
import { pointTitle } from '../../plans/text.ts';
import { pointNameSchema } from '../../repository/restorePoint.ts';

const named = { id: pointIdSchema, name: pointNameSchema.exactOptional(), at: z.number() };

export const pointCreatedSchema = z.object({
  ...named,
  repository: z.string(),
  /** The entries of each log before `end` belong to the point. */
  logs: z.array(z.object({ logId: z.string(), end: positionSchema })),
  /** The longest time that a log took no appends. */
  pauseMs: z.number(),
  /** The number of attempts that it took to prove that all logs were paused at once. */
  tries: z.number().int().min(1),
  /** Restate only. It is always false, because no point is written without its data. */
  needsVolumes: z.boolean().exactOptional(),
  /** Notes for the operator. None of them prevents a restore. */
  warnings: z.array(z.string()),
});
export type PointCreated = z.infer<typeof pointCreatedSchema>;

/** `restore-point release`: whether an interrupted restore point had to be released. */
export const pointReleasedSchema = z.object({ released: z.boolean() });

/**
 * `restore-point list`: built from object names alone, without reading the points. `cluster` is the id or
 * fingerprint of the point's cluster.
 */
export const pointsListSchema = z.object({
  repository: z.string(),
  points: z.array(z.object({ ...named, cluster: z.string(), ageSeconds: z.number() })),
  /** The times of the first and the last archived moment of each native cluster. */
  archives: z
    .array(
      z.object({
        cluster: z.string(),
        from: z.number(),
        to: z.number(),
        /** The interruptions of more than a minute. */
        gaps: z.array(z.object({ from: z.number(), to: z.number() })).readonly(),
        /** The newest moment, if it is incomplete. The other fields describe only complete moments. */
        newer: incompleteMomentSchema.optional(),
      }),
    )
    .optional(),
});

export const pointShownSchema = z.object({
  ...named,
  repository: z.string(),
  engine: z.enum(['native', 'restate']),
  cluster: z.object({ name: z.string() }),
  pauseMs: z.number(),
  /**
   * `from` is the first position in the repository. It is absent if the entries are on the nodes' own
   * volumes.
   */
  logs: z.array(
    z.object({
      logId: z.string(),
      from: positionSchema.exactOptional(),
      end: positionSchema,
      gaps: z.array(spanSchema).exactOptional(),
    }),
  ),
});
type PointShown = z.infer<typeof pointShownSchema>;

/** `restore-point verify`: whether each point could be restored now, given the contents of the repository. */
export const pointsVerifiedSchema = z.object({
  ok: z.boolean(),
  repository: z.string(),
  points: z.array(
    z.object({
      ...named,
      bytes: z.number().exactOptional(),
      status: z.enum(['ok', 'damaged', 'unknown']),
      problems: z.array(z.string()),
      /** Why the status is unknown. */
      unchecked: z.string().exactOptional(),
    }),
  ),
  /** Native points of earlier releases that can be restored, but may never have held all entries. */
  doubtful: z.array(z.object({ ...named, reason: z.string() })).exactOptional(),
});
type PointsVerified = z.infer<typeof pointsVerifiedSchema>;

export function pointCreatedText(point: PointCreated): string {
  const { at, logs, pauseMs, repository, tries, warnings } = point;
  return listOf(
    `OK: restore point ${pointTitle(point)}, ${momentText(at)}`,
    `${plural(logs.length, 'log')} ${inflect(logs.length, 'was paused', 'were paused together')}, for at most ${durationText(pauseMs)}.`,
    tries > 1 && `It took ${tries} attempts to pause all logs at the same time.`,
    `It is in ${repository}.`,
    ...warnings.map((warning) => `WARN: ${warning}`),
  ).join('\n');
}

/** `table` formats the columns to fit the terminal. */
export function pointShownText(point: PointShown, table: Output['table']): string {
  const { at, cluster, engine, logs, pauseMs } = point;
  const rows = logs.map(({ logId, from, end }) => [logId, String(from ?? ''), String(end)]);
  return [
    `${pointTitle(point)}, ${momentText(at)}`,
    `cluster ${cluster.name} (${engine}), appends paused for ${durationText(pauseMs)}`,
    table(['log', 'from', 'end'], rows),
    ...describeLogGaps(logs),
  ].join('\n');
}

export function pointsVerifiedText({ points, repository, doubtful = [] }: PointsVerified): string {
  if (points.length === 0) return `${repository} holds no restore point of this cluster.`;
  const certain = points.filter(
    ({ id, status }) => status !== 'ok' || !doubtful.some((one) => one.id === id),
  );
  return listOf(
    ...certain.flatMap((point) => [statusText(point), ...point.problems.map((problem) => `  ${problem}`)]),
    ...points
      .filter((point) => !certain.includes(point))
      .map((point) => `The objects of ${pointTitle(point)} are intact.`),
    ...truncateLines(doubtful.toReversed().map((point) => `WARN: ${pointTitle(point)}: ${point.reason}`)),
    points.some(({ status }) => status === 'damaged') &&
      'If the cluster still runs, `vlog-dr backup` uploads the lost data that the cluster still has. ' +
        'If a point stays damaged, create a new one with `vlog-dr restore-point create`.',
    certain.length < points.length &&
      'If the cluster still runs, create a new point with `vlog-dr restore-point create`.',
  ).join('\n');
}

function statusText(point: PointsVerified['points'][number]): string {
  const title = pointTitle(point);
  if (point.status === 'unknown') return `UNKNOWN: ${title} could not be checked.\n  ${point.unchecked}`;
  if (point.status === 'damaged') return `DAMAGED: ${title} cannot be restored completely.`;
  const read = point.bytes === undefined ? '' : `; ${point.bytes} bytes were read and checked`;
  return `OK: ${title} could be restored now${read}.`;
}
