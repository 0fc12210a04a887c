import { z } from 'zod';
import { tryDecodeJson } from '../core/codec/chain.ts';
import { type Frozen, toJson } from '../core/codec/common.ts';
import { effectsSchema } from './effects.ts';

/** The findings of a finished run, for the report of its incident. */
const runResultSchema = z.object({
  effects: effectsSchema.exactOptional(),
  isServing: z.boolean().exactOptional(),
  tasks: z.array(z.string()).exactOptional(),
});
export type RunResult = Frozen<z.infer<typeof runResultSchema>>;

export function encodeRunResult(result: RunResult): string {
  return `${toJson({ schemaVersion: 1, ...result })}\n`;
}

/** Returns `undefined` if the run has stored no result that this version can read. */
export function decodeRunResult(text = ''): RunResult | undefined {
  return tryDecodeJson(runResultSchema.extend({ schemaVersion: z.literal(1) }), text);
}
