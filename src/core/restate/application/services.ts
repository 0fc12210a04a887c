import { z } from 'zod';
import { type Frozen, positionSchema } from '../../codec/common.ts';
import { listOf, names, truncateLines } from '../../text.ts';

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
  /** The deployments whose handlers have JSON schemas that no backup holds. */
  withoutJsonSchemas: z.array(z.string()).exactOptional(),
});
export type Services = Frozen<z.infer<typeof servicesSchema>>;

/** Lists the deployments and rules of the restored moment. */
export function describeServices(services: Services): string[] {
  const { deployments, rules = [], removed } = services;
  if (deployments === undefined)
    return [
      'The deployments of that moment are restored, but their format is unknown, so they were not checked.',
    ];
  const lines = deployments
    .toSorted((a, b) => b.serves.length - a.serves.length)
    .map(({ id, address, serves }) => {
      const role = serves.length > 0 ? `new calls of ${serves.join(', ')}` : 'no new calls';
      return `  ${id} at ${address}: ${role}`;
    });
  return listOf(
    lines.length > 0 ? 'Deployments at that moment:' : 'No deployment was registered at that moment.',
    ...truncateLines(lines),
    removed.length > 0 &&
      'These deployments had been removed by then, ' +
        `so the invocations that are still pinned to them cannot continue: ${removed.join(', ')}.`,
    ...describeMissingJsonSchemas(services.withoutJsonSchemas),
    rules.length > 0 && 'Rules at that moment:',
    ...truncateLines(rules.map((pattern) => `  ${pattern}`)),
  );
}

export function describeMissingJsonSchemas(deployments: readonly string[] = []): string[] {
  return listOf(
    deployments.length > 0 &&
      `No backup has the JSON schemas of the handlers of ${names(deployments)}. Calls are not affected, ` +
        'but the admin API omits those schemas until you register the next release.',
  );
}
