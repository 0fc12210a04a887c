import { z } from 'zod';

/** A native cluster whose restore point a later cluster was restored from. */
export const sourceReportSchema = z.object({
  clusterId: z.string(),
  /** The point that was restored. */
  point: z.object({ id: z.string(), at: z.number() }),
  restorePoints: z.number(),
});

export type SourceReport = z.output<typeof sourceReportSchema>;
