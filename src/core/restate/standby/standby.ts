import { z } from 'zod';
import { type Frozen, fingerprintSchema, pointIdSchema, positionSchema } from '../../codec/common.ts';
import { withoutHold } from '../nodes/inspection.ts';
import type { Chains, Loglet, Segment } from '../values.ts';

const count = z.number().int().min(0);

/** A consistent cut of production's logs. Its times are by the clocks of production's nodes. */
const cutSchema = z.object({
  /** The cut has everything that was committed before this time. */
  at: count,
  /** It has no record that was created after this time. */
  newestAt: count,
  logs: z.array(
    z.object({
      logId: count,
      end: positionSchema,
      outbox: z.object({
        enqueued: z.number().int(),
        received: z.number().int(),
        alsoReceived: z.array(count),
      }),
    }),
  ),
});
export type StandbyCut = Frozen<z.infer<typeof cutSchema>>;

/** A standby passes through these phases in order. From `final` on, its cut no longer changes. */
export const PHASES = ['seeding', 'following', 'promoting', 'final', 'promoted'] as const;
export type Phase = (typeof PHASES)[number];

/** The register in which a standby describes itself. It is in the standby's own metadata store. */
export const standbyStateSchema = z.object({
  schemaVersion: z.literal(1),
  phase: z.enum(PHASES),
  /** The standby's own fingerprint. */
  fingerprint: fingerprintSchema,
  source: z.object({
    fingerprint: fingerprintSchema,
    history: count,
    base: z.object({ id: pointIdSchema, at: count }),
  }),
  /** The cut is written before its records are stored, so no log ever holds a record beyond it. */
  cut: cutSchema,
  /** Set once, in the phase `final`: either just before the first election, or instead of it. */
  outcome: z.enum(['committed', 'abandoned']).exactOptional(),
});
export type StandbyState = Frozen<z.infer<typeof standbyStateSchema>>;

/** The register in which a switchover announces itself to both clusters. */
export const switchoverMarkSchema = z.object({
  schemaVersion: z.literal(1),
  /** The configuration files of the two clusters, on the machine that ran the switchover. */
  production: z.string(),
  standby: z.string(),
  /** Only in the standby's copy, once production is sealed and the standby has all that it needs from it. */
  sealedAt: count.exactOptional(),
  /** Only in production's copy, once the standby serves. */
  finished: z
    .object({ fingerprint: fingerprintSchema, successor: fingerprintSchema, promotedAt: count })
    .exactOptional(),
});
export type SwitchoverMark = Frozen<z.infer<typeof switchoverMarkSchema>>;

/** The work that a promotion gives up. */
export const lossSchema = z.strictObject({
  /** Everything that was committed before this time is retained. */
  at: count,
  /** Nothing that was begun after this time is retained. */
  newestAt: count,
  /** Absent if the archive was not read. Nothing is known about production's work after it. */
  archivedUntil: count.exactOptional(),
  /** The number of archived records beyond the cut. */
  records: count,
  /** The calls from outside that those records show. The promoted cluster has not received these requests. */
  calls: z.array(
    z.strictObject({ id: z.string(), target: z.string(), idempotencyKey: z.string().exactOptional() }),
  ),
  /** The number of other invocations that lose progress, and may repeat steps. */
  setBack: count,
});
export type StandbyLoss = Frozen<z.infer<typeof lossSchema>>;

export const FREEZE_REASON = 'vlog-dr standby';
/** The reason with which a promotion freezes the elections of the old cluster. */
export const REPLACED_REASON = 'replaced by a standby';

/**
 * The generation of the sequencer in a standby's loglets, which no node reaches. With a past generation,
 * Restate would regard the sequencer as gone, and would seal a loglet whenever it saw a write that had not
 * reached every node yet.
 */
export const FEEDER_GENERATION = 1_000_000;

export function toFedLoglet(loglet: Loglet): Loglet {
  return { ...loglet, sequencer: { ...loglet.sequencer, generation: FEEDER_GENERATION } };
}

export function isFed(segment: Segment | undefined): boolean {
  return segment?.kind === 'replicated' && segment.sequencer.generation === FEEDER_GENERATION;
}

/** Whether a leader of the standby itself has extended the log. */
export function hasOwnSegment(segments: readonly Segment[]): boolean {
  return segments.some((segment) => segment.kind !== 'sealed' && !isFed(segment));
}

/** Whether a switchover has sealed every log permanently. The seal of an inspection does not count. */
export function isStopped({ logs }: Chains): boolean {
  const ends = [...logs.values()].map((segments) => withoutHold(segments).at(-1));
  return ends.length > 0 && ends.every((last) => last?.kind === 'sealed' && last.permanent);
}

export function hasReached({ phase }: Pick<StandbyState, 'phase'>, wanted: Phase): boolean {
  return PHASES.indexOf(phase) >= PHASES.indexOf(wanted);
}

export const SEED_AGAIN =
  'To seed it again, run `vlog-dr empty-nodes` with its configuration; `standby follow` then continues ' +
  'by itself.';
