import { z } from 'zod';
import { within } from '../../../core/archive.ts';
import type { Chain } from '../../../core/chain.ts';
import {
  type Frozen,
  generationSchema,
  logIdSchema,
  logletIdSchema,
  nodesetMemberSchema,
  positionSchema,
  serverIdSchema,
  spanSchema,
  stripeSchema,
  versionSchema,
} from '../../../core/codec/common.ts';
import { closeRecordSchema } from '../../../core/codec/shapes.ts';
import { ascending, grouped, largest } from '../../../core/compare.ts';
import type { ServerId } from '../../../core/ids.ts';
import { planHead, plannedResult } from '../../../plans/plan.ts';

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
const damagedDescriptorSchema = z.strictObject({
  server: serverIdSchema,
  logletId: logletIdSchema,
  /** The server's current generation. */
  generation: generationSchema,
  sources: z.array(serverIdSchema),
});

/** `repair`: restores all copies of the ended segments. */
export const repairPlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('repair'),
  /** Servers whose copies are recreated elsewhere, even though they may return. */
  replace: z.array(serverIdSchema),
  /** The maximum copy rate, in MiB per second. */
  bandwidthMiB: z.number().positive().exactOptional(),
  /**
   * Descriptors are repaired first, in a plan of their own, because less may have to be copied afterwards.
   */
  descriptors: z.array(damagedDescriptorSchema),
  logs: z.array(
    z.strictObject({
      logId: logIdSchema,
      version: versionSchema,
      generation: generationSchema,
      segments: z.array(
        z.strictObject({
          index: z.number().int().min(0),
          logletId: logletIdSchema,
          end: positionSchema,
          /** The members that do not know the end of the segment, and the close record to send them. */
          close: z
            .strictObject({ servers: z.array(serverIdSchema), record: closeRecordSchema })
            .exactOptional(),
          copies: z.array(copyRepairSchema),
          newCopies: z.array(newCopySchema),
          /** The later copies to list in the chain. Absent if the chain already lists them. */
          laterCopies: z.array(nodesetMemberSchema).exactOptional(),
        }),
      ),
    }),
  ),
  /** The copies that remain incomplete, with the reasons. */
  left: z.array(
    z.strictObject({
      logId: logIdSchema,
      index: z.number().int().min(0),
      logletId: logletIdSchema,
      server: serverIdSchema,
      because: z.enum([
        'it does not answer',
        'its disk was replaced',
        'it was retired',
        'it does not hold the loglet',
        'no server that answers has what it lacks',
      ]),
    }),
  ),
});

export type RepairPlan = Frozen<z.infer<typeof repairPlanSchema>>;
export type LogRepair = RepairPlan['logs'][number];
export type SegmentRepair = LogRepair['segments'][number];
export type DescriptorRepair = RepairPlan['descriptors'][number];
export type NewCopy = SegmentRepair['newCopies'][number];
export type CopyRepair = SegmentRepair['copies'][number];

/** The result of a step, as stored in the journal. */
export const repairStepSchema = z.object({ added: z.number(), healed: z.number() });

const repairedSchema = z.object({
  ...repairStepSchema.shape,
  /** The steps that failed, with the reasons. All other steps succeeded. */
  failed: z.array(z.object({ step: z.string(), message: z.string() })),
  /** The copies that were still incomplete when the cluster was observed after the repair. */
  left: repairPlanSchema.shape.left,
  /** Whether another repair would find work that this one did not do. */
  again: z.boolean(),
});
export type Repaired = Frozen<z.infer<typeof repairedSchema>>;
export const repairResultSchema = plannedResult(repairPlanSchema.shape, { result: repairedSchema });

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
