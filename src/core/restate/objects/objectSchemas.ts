import { z } from 'zod';
import { omitUndefined } from '../../compare.ts';
import type { Change } from './objectHistory.ts';

/** The JSON that `restore --service` and `history` print about objects. */

export const objectIdShape = { key: z.string(), scope: z.string().exactOptional() };

/** A call that wrote to an object. An edit through the admin API has only a time. */
export const changeSchema = z.strictObject({
  at: z.number().int().min(0),
  handler: z.string().exactOptional(),
  invocation: z.string().exactOptional(),
  deployment: z.string().exactOptional(),
});

export function describeChange({ at, call }: Change): z.infer<typeof changeSchema> {
  const { handler, invocation, deployment } = call ?? {};
  return { at, ...omitUndefined({ handler, invocation, deployment }) };
}

/** A value is given as text if it is valid UTF-8. */
export const valueSchema = z.union([z.object({ utf8: z.string() }), z.object({ hex: z.string() })]);

/**
 * The values in which two states of an object differ. `null` means that a state has no value of that name.
 */
export const objectValuesSchema = z.object({
  ...objectIdShape,
  values: z.array(z.object({ name: z.string(), from: valueSchema.nullable(), to: valueSchema.nullable() })),
});
