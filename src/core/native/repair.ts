import { z } from 'zod';
import { within } from '../archive.ts';
import {
  type Frozen,
  generationSchema,
  logIdSchema,
  logletIdSchema,
  logletKindSchema,
  nodesetMemberSchema,
  positionSchema,
  serverIdSchema,
  spanSchema,
  stripeSchema,
  versionSchema,
} from '../codec/common.ts';
import { closeRecordSchema } from '../codec/shapes.ts';
import { ascending, grouped, largest } from '../compare.ts';
import type { ServerId } from '../ids.ts';
import type { Chain } from './chain.ts';

/** The entries that one copy receives from the other copies. */
const copyRepairSchema = z.strictObject({
  server: serverIdSchema,
  /** The entries to add at the tail of the copy. */
  missing: spanSchema.exactOptional(),
  /** The entries to replace because they failed their checksum. */
  damaged: z.array(spanSchema),
  /** The members that hold these entries, in the order in which they are asked. */
  sources: z.array(serverIdSchema),
  /** Set if the copy holds only one stripe. */
  stripe: stripeSchema.exactOptional(),
});

/** A new copy of a segment, on a server that does not hold it yet. */
const newCopySchema = z.strictObject({
  to: nodesetMemberSchema,
  /** The first position of the copy. Earlier entries were trimmed. */
  from: positionSchema,
  /**
   * The end according to the chain. A source may have recorded a different end, from a successor that a
   * recovery left out.
   */
  close: closeRecordSchema,
  /** Entries that no server has and whose loss an operator accepted. The copy skips them. */
  lost: z.array(spanSchema).exactOptional(),
  sources: z.array(serverIdSchema),
});

/**
 * A copy that is unusable because its descriptor is damaged. The repair gives it the same descriptor again.
 */
export const damagedDescriptorSchema = z.strictObject({
  server: serverIdSchema,
  logletId: logletIdSchema,
  /** The server's current generation. */
  generation: generationSchema,
  sources: z.array(serverIdSchema),
});

export const logRepairSchema = z.strictObject({
  logId: logIdSchema,
  version: versionSchema,
  generation: generationSchema,
  segments: z.array(
    z.strictObject({
      index: z.number().int().min(0),
      logletId: logletIdSchema,
      end: positionSchema,
      /** The members that do not know the end of the segment, and the close record to send them. */
      close: z.strictObject({ servers: z.array(serverIdSchema), record: closeRecordSchema }).exactOptional(),
      copies: z.array(copyRepairSchema),
      newCopies: z.array(newCopySchema),
      /** The later copies to list in the chain. Absent if the chain already lists them. */
      laterCopies: z.array(nodesetMemberSchema).exactOptional(),
      /** Set if the segment is read from the repository, which then is a source of the copies too. */
      archive: z
        .strictObject({
          /** The positions that the repository can supply. */
          spans: z.array(spanSchema),
          /** The kind that the segment gets back once the servers hold these positions. Absent if they will not. */
          restoredKind: logletKindSchema.exactOptional(),
        })
        .exactOptional(),
    }),
  ),
});

export type LogRepair = Frozen<z.infer<typeof logRepairSchema>>;
export type SegmentRepair = LogRepair['segments'][number];
export type DescriptorRepair = Frozen<z.infer<typeof damagedDescriptorSchema>>;
export type NewCopy = SegmentRepair['newCopies'][number];
export type CopyRepair = SegmentRepair['copies'][number];

/** Whether the repair of this segment ends with a change of the chain. */
export function changesChain({ laterCopies, archive }: SegmentRepair): boolean {
  return laterCopies !== undefined || archive?.restoredKind !== undefined;
}

/** The result of a step, as stored in the journal. */
export const repairStepSchema = z.object({ added: z.number(), healed: z.number() });
export type RepairCounts = z.infer<typeof repairStepSchema>;

/**
 * Removes trimmed entries from the planned work. A log may be trimmed during the hours that other logs take
 * to copy.
 */
export function untrimmed(log: LogRepair, { trimPoint, segments }: Chain): LogRepair {
  const isLeft = ({ logletId, end }: SegmentRepair) =>
    // An empty segment is kept too. Its copies only receive the close record.
    end > trimPoint || segments.some((one) => one.logletId === logletId && one.start === end);
  return {
    ...log,
    segments: log.segments.filter(isLeft).map((segment) => ({
      ...segment,
      // A copy cannot have a gap, so it is filled from its tail even if the tail is below the trim point.
      copies: segment.copies.map((copy) => ({
        ...copy,
        damaged: within({ from: trimPoint, to: segment.end }, copy.damaged),
      })),
      newCopies: segment.newCopies.map((copy) => ({ ...copy, from: largest(copy.from, trimPoint) })),
    })),
  };
}

/** The new copies of one log's segments that go to one server. */
export interface Delivery {
  readonly to: ServerId;
  readonly copies: readonly { readonly segment: SegmentRepair; readonly copy: NewCopy }[];
}

export function listDeliveries({ segments }: LogRepair): Delivery[] {
  const all = segments.flatMap((segment) => segment.newCopies.map((copy) => ({ segment, copy })));
  return [...grouped(all, ({ copy }) => copy.to.serverId)]
    .map(([to, copies]) => ({ to, copies }))
    .sort((a, b) => ascending(a.to, b.to));
}
