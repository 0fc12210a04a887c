import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Mutation } from './mutation.ts';

/** Source text by file name. */
export type Sources = ReadonlyMap<string, string>;

/** The code that runs in a simulation: the program, and the in-memory stores that it uses. */
const SIMULATED = ['src', 'test/support/memory'];

export async function readSources(root: string): Promise<Sources> {
  const folders = SIMULATED.map((folder) => join(root, folder));
  const files = await Promise.all(
    folders.map(async (folder) =>
      (await readdir(folder, { recursive: true })).map((name) => join(folder, name)),
    ),
  );
  const sources = files.flat().filter((file) => file.endsWith('.ts'));
  return new Map(
    await Promise.all(sources.map(async (file) => [file, await readFile(file, 'utf8')] as const)),
  );
}

/**
 * The pattern ignores line breaks, indentation and trailing commas, so it still matches code that was moved
 * or reformatted.
 */
function patternOf(code: string): RegExp {
  const tokens = code.match(/\w+|[^\s\w]/g) ?? [];
  const parts = tokens.map((token) =>
    /[)\]}]/.test(token) ? `,?\\s*\\${token}` : token.replace(/[^\w]/, '\\$&'),
  );
  return new RegExp(parts.join('\\s*'), 'g');
}

/**
 * Returns the files that a mutation changes. Each code fragment must occur exactly once across all sources.
 */
export function mutated(sources: Sources, { name, edits }: Mutation): Map<string, string> {
  const changed = new Map<string, string>();
  for (const { code, instead } of edits) {
    const pattern = patternOf(code);
    const places = [...sources.keys()].flatMap((file) =>
      [...(changed.get(file) ?? sources.get(file) ?? '').matchAll(pattern)].map((match) => ({ file, match })),
    );
    const [place] = places;
    if (place === undefined || places.length > 1) {
      const where = places.length === 0 ? 'nowhere' : `in ${places.map(({ file }) => file).join(', ')}`;
      throw new Error(`"${name}" changes code that must be at one place, and is ${where}: ${code}`);
    }
    const { file, match } = place;
    const text = match.input;
    changed.set(file, text.slice(0, match.index) + instead + text.slice(match.index + match[0].length));
  }
  return changed;
}
