import { z } from 'zod';
import type { Frozen } from './codec/common.ts';

/** The outcome of one test restore. Times are in milliseconds since 1970. */
export const testRestoreSchema = z.object({
  ok: z.boolean(),
  startedAt: z.number(),
  durationMs: z.number(),
  /** The moment that was restored. Absent if the test failed before it chose one, or restored only chains. */
  restoredAt: z.number().exactOptional(),
  /** Whether the operator's own check command was part of the test. */
  hasCheck: z.boolean(),
  /** The interval of the follower that ran the test. Absent if it was run by hand. */
  everyMs: z.number().exactOptional(),
  problems: z.array(z.string()),
});

export type TestRestore = Frozen<z.output<typeof testRestoreSchema>>;
