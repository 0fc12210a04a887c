import { z } from 'zod';
import type { Frozen } from './codec/common.ts';

/** A value that the evidence does not contain, and that the operator can supply with an option. */
export const missingInputSchema = z.strictObject({
  flag: z.string().regex(/^--[a-z-]+$/),
  /** Present if the option takes `SUBJECT=VALUE`, as `--node n2=2` does. */
  subject: z.string().exactOptional(),
  question: z.string(),
  /** Present if the value is optional. It says what the plan does without it. */
  ifOmitted: z.string().exactOptional(),
});
export type MissingInput = Frozen<z.infer<typeof missingInputSchema>>;

/** Identifies an input in a journal and in an answers file: `replication`, `node.n2`. */
export function nameInput({ flag, subject }: MissingInput): string {
  return subject === undefined ? flag.slice(2) : `${flag.slice(2)}.${subject}`;
}

/** The arguments that supply an input on the command line. */
export function inputArguments({ flag, subject }: MissingInput, value: string): string[] {
  const text = subject === undefined ? value : `${subject}=${value}`;
  // As a word of its own, a value with a leading dash could be parsed as another flag.
  return text.startsWith('-') ? [`${flag}=${text}`] : [flag, text];
}
