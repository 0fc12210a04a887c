import { z } from 'zod';
import {
  digestSchema,
  type Frozen,
  logletIdSchema,
  positionSchema,
  serverIdSchema,
  spanSchema,
} from '../codec/common.ts';

/** A segment that `restore LOG` makes readable from the repository. */
export const restoredSegmentSchema = z.strictObject({
  index: z.number().int().min(0),
  logletId: logletIdSchema,
  start: positionSchema,
  /** The end of the segment. For the last loglet, this is the end that the restore will give it. */
  end: positionSchema,
  /** `last` means that this is the active segment, which must be ended first. */
  place: z.enum(['ended', 'last']),
  /** The positions that no reachable server can supply. */
  missing: z.array(spanSchema),
  /** The positions of the segment that the repository holds in objects that passed their check. */
  held: z.array(spanSchema),
  /** The missing positions that the repository does not hold either. */
  left: z.array(spanSchema),
  objects: z.number().int().min(0),
  bytes: z.number().int().min(0),
  /**
   * The digest of the names of the objects that were read. If the apply step finds different objects, it
   * checks them before it lists them in a manifest.
   */
  objectsRead: digestSchema,
  /** The keys of objects that were not used because they are missing or do not match their digest. */
  damaged: z.array(z.string()),
  /** The unreachable members of the nodeset. They may hold the positions in `left`. */
  silent: z.array(serverIdSchema),
});

export type RestoredSegment = Frozen<z.infer<typeof restoredSegmentSchema>>;
