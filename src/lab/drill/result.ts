import { z } from 'zod';
import { positionSchema } from '../../core/codec/common.ts';

export const drillListSchema = z.object({
  scenarios: z.array(
    z.object({
      name: z.string(),
      title: z.string(),
      about: z.string(),
      playbook: z.string(),
      metaStores: z.array(z.enum(['file', 'etcd', 'builtin'])),
      /** A program that the scenario needs and that is not installed. */
      missing: z.string().nullable(),
    }),
  ),
});

const phase = z.number().nullable();

/**
 * When the recovery reached each phase, in milliseconds after the disaster. `null` if a phase was not reached
 * or not needed.
 */
const drillPhasesSchema = z.object({
  /** `assess` showed the disaster, and the playbook's conditions were met. */
  detectedMs: phase,
  /** The first plan was ready for review. */
  plannedMs: phase,
  /** The last command that makes the log available again finished. */
  recoveredMs: phase,
  /** The first append after the recovery was acknowledged. This is the RTO. */
  appendedMs: phase,
  /** The playbook finished: all copies were restored and everything was read back. */
  completedMs: phase,
});

/** The result of one run of a scenario. A field is `null` if the drill did not get that far. */
export const drillResultSchema = z.object({
  scenario: z.string(),
  title: z.string(),
  playbook: z.string(),
  seed: z.number(),
  startedAt: z.number(),
  /** The version of vlog-dr. */
  software: z.string(),
  metaStore: z.enum(['file', 'etcd', 'builtin']),
  /** The recovery's verdict on the data: `proven`, `unproven`, `contradiction`, or `not reached`. */
  verdict: z.string(),
  /** The correct verdict for this disaster. */
  expected: z.string(),
  ended: z.enum(['done', 'stopped by decision']).nullable(),
  /** From the disaster to the first acknowledged append after the recovery. */
  rtoMs: z.number().nullable(),
  phases: drillPhasesSchema,
  /** The longest time without an acknowledgement for a client that appended throughout the drill. */
  outageMs: z.number().nullable(),
  /** The number of acknowledged entries that cannot be read back. */
  rpoEntries: z.number().nullable(),
  /**
   * How long before the disaster the oldest lost entry was acknowledged. `null` if the lost entries cannot be
   * identified.
   */
  rpoSeconds: z.number().nullable(),
  ackedEntries: z.number().nullable(),
  lostEntries: z.number().nullable(),
  /** The positions of the lost entries. */
  lost: z.array(z.object({ from: positionSchema, to: positionSchema })),
  /** The positions that the plans, before they were applied, said might be lost. */
  statedLoss: z.array(z.object({ from: positionSchema, to: positionSchema.exactOptional() })),
  /**
   * The number of appends whose outcome the client never learned. They count as neither acknowledged nor
   * lost.
   */
  unknownEntries: z.number().nullable(),
  /** Restate only: how many invocations the recovery listed as stuck and the drill then killed. */
  killedInvocations: z.number().exactOptional(),
  /** The id of the playbook run. */
  runId: z.string().nullable(),
  steps: z.array(
    z.object({
      step: z.string(),
      ok: z.boolean(),
      startedAt: z.number(),
      elapsedMs: z.number(),
      detail: z.string(),
    }),
  ),
  /** The reasons why the drill failed, as full sentences. */
  problems: z.array(z.string()),
  /** True if every loss of an acknowledged entry was stated and accepted, and the verdict was correct. */
  ok: z.boolean(),
  /** The cluster's directory, if `--keep` retained it for inspection. */
  dir: z.string().nullable(),
});
export type DrillResult = z.output<typeof drillResultSchema>;

/** The result of `drill run`. `record` is the directory in which the report was saved. */
export const drillRunSchema = drillResultSchema.extend({ record: z.string().exactOptional() });
