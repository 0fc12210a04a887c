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
  versionSchema,
} from '../../../core/codec/common.ts';
import { closeRecordSchema } from '../../../core/codec/shapes.ts';
import { largest } from '../../../core/compare.ts';
import type { NodesetMember } from '../../../core/durability.ts';
import type { ServerId } from '../../../core/ids.ts';
import { planHead, plannedResult } from '../../../plans/plan.ts';

/** What one copy gets from the others. */
const copyRepairSchema = z.strictObject({
  server: serverIdSchema,
  /** Added at its tail. */
  missing: spanSchema.exactOptional(),
  /** Replaced: they failed their checksum. */
  damaged: z.array(spanSchema),
  /** Members that hold them, in the order in which they are asked. */
  sources: z.array(serverIdSchema),
});

/** A server that does not hold the segment yet, and takes a copy of it. */
const newCopySchema = z.strictObject({
  to: nodesetMemberSchema,
  /** Where the copy begins: what is below was trimmed. */
  from: positionSchema,
  /** The end that the chain has. A source may have another one on record, from a successor that a recovery left out. */
  close: closeRecordSchema,
  /** What nobody has, and an operator gave up: the copy goes on without it. */
  lost: z.array(spanSchema).exactOptional(),
  sources: z.array(serverIdSchema),
});

/** A copy that is not used, because its descriptor is damaged: it gets the same one again. */
const damagedDescriptorSchema = z.strictObject({
  server: serverIdSchema,
  logletId: logletIdSchema,
  /** Under which the server stands. */
  generation: generationSchema,
  sources: z.array(serverIdSchema),
});

/** `repair`: gives ended segments all their copies again. */
export const repairPlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('repair'),
  /** Servers whose copies are made again elsewhere, though they may return. */
  replace: z.array(serverIdSchema),
  /** MiB a second that are copied at most. */
  bandwidthMiB: z.number().positive().exactOptional(),
  /** First, and alone: with them back, less may have to be copied. */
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
          /** Members that do not know the segment's end; `record` is what they are told. */
          close: z
            .strictObject({ servers: z.array(serverIdSchema), record: closeRecordSchema })
            .exactOptional(),
          copies: z.array(copyRepairSchema),
          newCopies: z.array(newCopySchema),
          /** What the chain will name as its later copies; absent when it does already. */
          laterCopies: z.array(nodesetMemberSchema).exactOptional(),
        }),
      ),
    }),
  ),
  /** What stays less than whole, and why. */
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

/** Result of a step, as a journal keeps it. */
export const repairStepSchema = z.object({ added: z.number(), healed: z.number() });

const repairedSchema = z.object({
  ...repairStepSchema.shape,
  /** Steps that could not be done now, and why; the others were. */
  failed: z.array(z.object({ step: z.string(), message: z.string() })),
  /** Of a look afterwards: what is still less than whole. */
  left: repairPlanSchema.shape.left,
  /** Whether another repair would find work that this one did not do. */
  again: z.boolean(),
});
export type Repaired = Frozen<z.infer<typeof repairedSchema>>;
export const repairResultSchema = plannedResult(repairPlanSchema.shape, { result: repairedSchema });

/** What is left of it to do. A log may be trimmed while others are copied, for hours. */
export function untrimmed(log: LogRepair, { trimPoint, segments }: Chain): LogRepair {
  const isLeft = ({ logletId, end }: SegmentRepair) =>
    // An empty one is only told its end.
    end > trimPoint || segments.some((one) => one.logletId === logletId && one.start === end);
  return {
    ...log,
    segments: log.segments.filter(isLeft).map((segment) => ({
      ...segment,
      // What a copy lacks it takes from its tail on, also where that lies below the trim point: no copy has a gap.
      copies: segment.copies.map((copy) => ({
        ...copy,
        damaged: within({ from: trimPoint, to: segment.end }, copy.damaged),
      })),
      newCopies: segment.newCopies.map((copy) => ({ ...copy, from: largest(copy.from, trimPoint) })),
    })),
  };
}

/** What one server is given of a log. */
export interface Delivery {
  readonly to: NodesetMember;
  readonly copies: readonly { readonly segment: SegmentRepair; readonly copy: NewCopy }[];
}

export function listDeliveries({ segments }: LogRepair): Delivery[] {
  const byServer = new Map<ServerId, { to: NodesetMember; copies: Delivery['copies'][number][] }>();
  for (const segment of segments)
    for (const copy of segment.newCopies) {
      const delivery = byServer.get(copy.to.serverId) ?? { to: copy.to, copies: [] };
      delivery.copies.push({ segment, copy });
      byServer.set(copy.to.serverId, delivery);
    }
  return [...byServer.values()].sort((a, b) => (a.to.serverId < b.to.serverId ? -1 : 1));
}
