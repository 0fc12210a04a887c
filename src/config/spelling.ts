import type { z } from 'zod';
import type { ConfigProblem } from './config.ts';
import { toProblems, valueAt } from './problems.ts';

type Path = readonly PropertyKey[];
type Correction = readonly [path: Path, value: unknown];

/**
 * Validates a hand-written document. A value that the schema rejects is accepted if it can mean only one
 * thing, as `kind: ETCD` and `port: "22"` do. Valid values, such as names and paths, are never changed.
 */
export function parseLeniently<T>(
  schema: z.ZodType<T>,
  written: unknown,
): { readonly value: T } | { readonly problems: readonly ConfigProblem[] } {
  let document = written;
  // The keys of a section are checked only once its `kind` is known, so this can take several rounds.
  for (;;) {
    const parsed = schema.safeParse(document);
    if (parsed.success) return { value: parsed.data };
    const corrections = findCorrections(parsed.error.issues, document, []);
    if (corrections.length === 0) return { problems: toProblems(parsed.error, written) };
    for (const [path, value] of corrections) document = withValue(document, path, value);
  }
}

function findCorrections(issues: readonly z.core.$ZodIssue[], document: unknown, base: Path): Correction[] {
  return issues.flatMap((issue): Correction[] => {
    const path = [...base, ...issue.path];
    const value = valueAt(document, path);
    if (typeof value !== 'string')
      return issue.code === 'invalid_union' ? findCorrections(issue.errors.flat(), document, path) : [];
    const corrected = respell(issue, value.trim());
    return corrected === undefined || corrected === value ? [] : [[path, corrected]];
  });
}

function respell(issue: z.core.$ZodIssue, text: string): unknown {
  const lower = text.toLowerCase();
  if (issue.code === 'invalid_value') return issue.values.find((one) => String(one).toLowerCase() === lower);
  if (issue.code === 'invalid_union') return issue.path.at(-1) === 'kind' ? lower : undefined;
  if (issue.code !== 'invalid_type') return undefined;
  // Only plain digits are a number here, because "5.000" means five thousand in many countries.
  if (issue.expected === 'number') return /^(0|[1-9]\d{0,14})$/.test(text) ? Number(text) : undefined;
  return issue.expected === 'boolean' ? BOOLEANS.get(lower) : undefined;
}

/** YAML 1.1, which Ansible and Helm use, has all of these. */
const BOOLEANS = new Map(
  Object.entries({ true: true, yes: true, on: true, false: false, no: false, off: false }),
);

/** Copies the containers along the path, because a YAML alias may share them with another setting. */
function withValue(container: unknown, [key, ...rest]: Path, value: unknown): unknown {
  if (key === undefined) return value;
  const child = withValue(valueAt(container, [key]), rest, value);
  return Array.isArray(container)
    ? container.with(Number(key), child)
    : { ...(container as object), [key]: child };
}

const PASTED = [
  [/^\s*(```|~~~)/, 'YAML', 'a Markdown code fence. Delete that line'],
  [/[\u00a0\u2007\u202f]/, 'an ordinary space', 'a non-breaking space'],
  [/[\u2000-\u2006\u2008-\u200a\u3000]/, 'an ordinary space', 'a typographic space'],
  [/[\u00ad\u200b\u200e\u200f\u2060\ufeff]/, 'visible text', 'an invisible character'],
  [/(?<=^\s*|[:,[{-]\s*)[‘“„]/, 'a straight quote', 'a typographic quote'],
  [/(?<=^\s*)[–—•]/, 'a hyphen', 'a typographic dash or bullet'],
] as const;

/** Only the start of a line is searched, which keeps the search fast on any input. */
const SEARCHED_COLUMNS = 500;

/**
 * Finds the traces of a text that was copied from a web page or a chat, and reports the first of each kind.
 * They are legal in a value, so they only help to explain a document that was rejected.
 */
export function findPastedCharacters(text: string): ConfigProblem[] {
  const lines = text
    .replace(/^\ufeff/, '')
    .split('\n')
    .map((line) => line.slice(0, SEARCHED_COLUMNS).replace(/(^|[ \t])#.*/, ''));
  return PASTED.flatMap(([pattern, expected, received]) => {
    const columns = lines.map((line) => line.search(pattern) + 1);
    const index = columns.findIndex((column) => column > 0);
    const count = columns.filter((column) => column > 0).length;
    const others = count > 1 ? ` (first of ${count} lines)` : '';
    return index < 0
      ? []
      : { path: `line ${index + 1}, column ${columns[index]}${others}`, expected, received };
  });
}
