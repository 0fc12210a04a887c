import { z } from 'zod';

const recoverySchema = z.enum(['all', 'lost-majority', 'lost-member', 'nodes', 'restore', 'objects']);
export type Recovery = z.output<typeof recoverySchema>;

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
      /** A condition that the check relies on, but could not verify. */
      assumes: z.string().exactOptional(),
      /** The recoveries that could not run from this machine, because this check has failed. */
      prevents: z.array(recoverySchema).exactOptional(),
    }),
  ),
});

export type DoctorResult = z.output<typeof doctorResultSchema>;

export type DoctorCheck = DoctorResult['checks'][number];

export const passed = (check: string, detail: string): DoctorCheck => ({ check, state: 'ok', detail });
export const warned = (check: string, detail: string): DoctorCheck => ({ check, state: 'warning', detail });
export const failed = (check: string, detail: string): DoctorCheck => ({ check, state: 'failed', detail });

/** Names the recoveries that need this check, if it has failed. */
export function preventing(check: DoctorCheck, ...prevents: Recovery[]): DoctorCheck {
  return check.state === 'failed' ? { ...check, prevents } : check;
}
