import { z } from 'zod';
import { type Frozen, positionSchema } from '../codec/common.ts';

export const recordRefSchema = z.strictObject({ logId: z.number().int().min(0), lsn: positionSchema });
export type RecordRef = Frozen<z.infer<typeof recordRefSchema>>;

/** The deployments and rules that are in force at a cut, as a plan lists them. */
export const servicesSchema = z.strictObject({
  /** Absent if they are stored in a format that this release cannot list. They are restored all the same. */
  deployments: z
    .array(
      z.strictObject({
        id: z.string(),
        address: z.string(),
        /** The services whose new calls go to this deployment. */
        serves: z.array(z.string()),
      }),
    )
    .exactOptional(),
  /** The patterns of the rules. Absent if their format is unknown. */
  rules: z.array(z.string()).exactOptional(),
  /** The deployments that had been removed by then, although unfinished invocations were pinned to them. */
  removed: z.array(z.string()),
});
export type Services = Frozen<z.infer<typeof servicesSchema>>;
