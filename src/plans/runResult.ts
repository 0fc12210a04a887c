import { z } from 'zod';
import { tryDecodeJson } from '../core/codec/chain.ts';
import { type Frozen, toJson } from '../core/codec/common.ts';
import { effectsSchema } from './effects.ts';

/** The findings of a finished run, for the report of its incident. */
export const runResultSchema = z.object({
  effects: effectsSchema.exactOptional(),
  /** Set by a recovery: whether the logs accepted appends at its end. */
  isServing: z.boolean().exactOptional(),
  /** Present if `isServing` concerns only these logs. */
  logs: z.array(z.string()).exactOptional(),
  tasks: z.array(z.string()).exactOptional(),
  /** What still needed attention at the end of a playbook. */
  remaining: z.array(z.string()).exactOptional(),
});
export type RunResult = Frozen<z.infer<typeof runResultSchema>>;

export type Service = Pick<RunResult, 'isServing' | 'logs'>;

export function encodeRunResult(result: RunResult): string {
  return `${toJson({ schemaVersion: 1, ...result })}\n`;
}

/** Returns `undefined` if the run has stored no result that this version can read. */
export function decodeRunResult(text = ''): RunResult | undefined {
  return tryDecodeJson(runResultSchema.extend({ schemaVersion: z.literal(1) }), text);
}
