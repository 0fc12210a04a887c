import { z } from 'zod';
import type { Frozen } from '../codec/common.ts';
import {
  clusterIdSchema,
  logIdSchema,
  logletIdSchema,
  positionSchema,
  serverIdSchema,
} from '../codec/common.ts';
import { type NextCommand, nextCommand } from '../commandLine.ts';
import type { ClusterId, LogId } from '../ids.ts';
import { formatTime } from '../moment.ts';
import { momentText } from '../text.ts';
import { progressSchema } from './lineage/lineage.ts';

/**
 * The record that `restore --to` keeps in the MetaStore of the cluster that it fills (protocol §10). Clients read
 * it too, so it accepts the fields that a later release may add.
 */
export const restoreStateSchema = z.object({
  schemaVersion: z.literal(1),
  clusterId: clusterIdSchema,
  /** The id that the configuration had before the restore. */
  formerId: clusterIdSchema.exactOptional(),
  source: clusterIdSchema,
  point: z.object({ id: z.string(), at: z.number() }),
  /** The value of `--to` as it was typed, so that a relative time selects the same moment when it is repeated. */
  requested: z.string(),
  /** Empty for a copy. */
  replaces: z.array(progressSchema),
  /** The servers that may hold entries of this restore. */
  servers: z.array(serverIdSchema),
  /** The logs whose backed-up entries after the moment have not been exported yet. */
  unexported: z.array(logIdSchema).exactOptional(),
  /** The logs are opened before their history is copied. */
  appendFirst: z.boolean().exactOptional(),
  /** The keys of the objects that the copy has failed to read. Such a restore may be given up without `--abandon`. */
  damaged: z.array(z.string()).exactOptional(),
  /** The source's newest loglets, oldest first. A reader without the repository checks its cursor against them. */
  sourceLoglets: z
    .array(
      z.object({
        logId: logIdSchema,
        loglets: z.array(z.object({ logletId: logletIdSchema, end: positionSchema })),
      }),
    )
    .exactOptional(),
  startedAt: z.number(),
  /** No log exists during `copying`, so only then can the restore be abandoned. */
  stage: z.enum(['copying', 'opening', 'finished']),
});
export type RestoreState = Frozen<z.infer<typeof restoreStateSchema>>;

export function describeRestoring({ point, startedAt }: RestoreState): string {
  return `The cluster is being restored to ${formatTime(point.at)}, by a run that began at ${momentText(startedAt)}.`;
}

/** The file is named after the restored cluster, so that the export after another restore does not collide with it. */
export function exportLaterCommand(clusterId: ClusterId, logId: LogId): NextCommand {
  return nextCommand('log export', logId, '--out', `later-${logId}-${clusterId.slice(0, 8)}.jsonl`);
}
