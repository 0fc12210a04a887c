import { z } from 'zod';

export const doctorResultSchema = z.object({
  ok: z.boolean(),
  checks: z.array(
    z.object({
      check: z.string(),
      /** Set for the checks that other checks or the exit code depend on. */
      part: z.enum(['server', 'repository']).exactOptional(),
      /**
       * `failed`: the problem prevents a recovery. `warning`: it will prevent one later, or makes one harder.
       */
      state: z.enum(['ok', 'warning', 'failed']),
      detail: z.string(),
    }),
  ),
});

export type DoctorResult = z.output<typeof doctorResultSchema>;

export type DoctorCheck = DoctorResult['checks'][number];

export const passed = (check: string, detail: string): DoctorCheck => ({ check, state: 'ok', detail });
export const warned = (check: string, detail: string): DoctorCheck => ({ check, state: 'warning', detail });
export const failed = (check: string, detail: string): DoctorCheck => ({ check, state: 'failed', detail });
