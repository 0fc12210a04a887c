import { join } from 'node:path';
import { z } from 'zod';
import { UNTIL_FIRST_PROBLEM } from '../../../core/codec/common.ts';
import { parseJson } from '../../../core/codec/json.ts';
import { refusal } from '../../../core/errors.ts';
import {
  hashState,
  type ObjectId,
  type ObjectState,
  toObjectId,
} from '../../../core/restate/objects/objectState.ts';
import { replaceFileAt } from '../../../system/files.ts';
import { readText } from '../../../system/input.ts';

/** The state of an object before a run, and the state that the run writes. */
export interface Replacement {
  readonly id: ObjectId;
  readonly before: ObjectState;
  readonly after: ObjectState;
}

const stateSchema = z
  .strictObject({ version: z.string(), values: z.array(z.tuple([z.string(), z.string()])) })
  .transform(({ version, values }) => ({
    version,
    state: new Map(values.map(([name, value]) => [name, Buffer.from(value, 'base64')])),
  }))
  .refine(({ version, state }) => hashState(state) === version);
const headSchema = z.strictObject({ schemaVersion: z.literal(1), objects: z.number() });
const lineSchema = z.strictObject({
  key: z.string(),
  scope: z.string().optional(),
  before: stateSchema,
  after: stateSchema,
});

/** The only file of a run that contains the application's values. Only its owner can read it. */
export function savedStatePath(stateDir: string, runId: string): string {
  return join(stateDir, 'runs', runId, 'state.jsonl');
}

/** Writes the file atomically and durably: a head, and then one line for each object. */
export async function saveState(file: string, replacements: readonly Replacement[]): Promise<void> {
  const encode = (state: ObjectState) => ({
    version: hashState(state),
    values: [...state].map(([name, value]) => [name, Buffer.from(value).toString('base64')]),
  });
  async function* lines(): AsyncIterable<string> {
    yield `${JSON.stringify({ schemaVersion: 1, objects: replacements.length })}\n`;
    for (const { id, before, after } of replacements)
      yield `${JSON.stringify({ key: id.key, scope: id.scope, before: encode(before), after: encode(after) })}\n`;
  }
  await replaceFileAt(file, lines());
}

/** Throws `E_BAD_JOURNAL` if the file is missing or damaged. */
export async function loadState(file: string): Promise<Replacement[]> {
  try {
    const [head, ...lines] = (await readText(file)).trimEnd().split('\n');
    if (headSchema.parse(parseJson(head ?? '')).objects === lines.length)
      return lines.map((line) => {
        const { key, scope, before, after } = lineSchema.parse(parseJson(line), UNTIL_FIRST_PROBLEM);
        return { id: toObjectId(key, scope), before: before.state, after: after.state };
      });
  } catch {
    // The cause is left out of the error, because a parser's message quotes its input.
  }
  throw refusal('E_BAD_JOURNAL', {
    message: `The saved values in ${file} are missing or damaged.`,
    hint: 'Restore the objects from a moment of the repository instead, with --to and --service.',
    context: { file },
  });
}
