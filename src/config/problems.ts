import { isScalar, parseDocument, visit, YAMLError } from 'yaml';
import type { z } from 'zod';
import { DrError } from '../core/errors.ts';
import type { ConfigProblem } from './config.ts';

/**
 * Reports all problems at once, so that the user can fix them in one pass. If they all come from flags or
 * variables, the error does not blame the file.
 */
export function configError(file: string, problems: readonly ConfigProblem[]): DrError {
  const lines = problems.map(problemLine);
  const isTyped = problems.every(({ path }) => TYPED.test(path));
  const what = isTyped ? 'The command line or the environment' : file;
  return new DrError('E_CONFIG', {
    message:
      `${what} has ${problems.length === 1 ? 'a problem' : `${problems.length} problems`}. ` +
      `Nothing was read or changed.\n${lines.join('\n')}`,
    hint: isTyped
      ? 'Correct the flags or variables listed above. The problem is not in the configuration file.'
      : `Correct ${file}.`,
    context: { file, problems },
  });
}

export function problemLine({ path, expected, received }: ConfigProblem): string {
  return `  ${path}: expected ${expected}, received ${received}`;
}

const PAIRS = [
  ['certFile', 'keyFile'],
  ['username', 'passwordFile'],
] as const;

/** Reports the credentials in a section that lack their other half. */
export function findUnpaired(
  path: string,
  section: { readonly [Key in (typeof PAIRS)[number][number]]?: string },
): ConfigProblem[] {
  return PAIRS.filter(([one, other]) => (section[one] === undefined) !== (section[other] === undefined)).map(
    ([one, other]) => ({ path, expected: `both ${one} and ${other}, or neither`, received: 'one of them' }),
  );
}

/** Matches the name of a flag or an environment variable. */
const TYPED = /^(--|VLOG_DR_)/;

/** Converts zod's issues to the form in which the named rules report problems. */
export function toProblems(error: z.ZodError, input: unknown): ConfigProblem[] {
  return error.issues.flatMap((issue): ConfigProblem[] => {
    if (issue.code === 'unrecognized_keys') {
      return issue.keys.map((key) => ({
        path: dotted([...issue.path, key]),
        expected: 'no such key',
        received: 'an unknown key (misspelt, or a secret that does not belong in this file)',
      }));
    }
    const received = describeValue(valueAt(input, issue.path));
    return [{ path: dotted(issue.path), expected: describeExpected(issue), received }];
  });
}

function article(word: string): string {
  return /^[aeio]/.test(word) ? 'an' : 'a';
}

function describeExpected(issue: z.core.$ZodIssue): string {
  switch (issue.code) {
    case 'invalid_type':
      return issue.expected === 'object' ? 'a mapping' : `${article(issue.expected)} ${issue.expected}`;
    case 'invalid_value':
      return issue.values.map((value) => JSON.stringify(value)).join(' or ');
    case 'too_small':
      return `at least ${issue.minimum}`;
    case 'too_big':
      return `at most ${issue.maximum}`;
    default:
      return issue.code === 'invalid_format' && issue.format === 'uuid' ? 'a UUID' : issue.message;
  }
}

function dotted(path: readonly PropertyKey[]): string {
  const text = path
    .map((part) => (typeof part === 'number' ? `[${part}]` : `.${String(part)}`))
    .join('')
    .replace(/^\./, '');
  return text === '' ? '(the whole file)' : text;
}

export function valueAt(input: unknown, path: readonly PropertyKey[]): unknown {
  let value = input;
  for (const part of path) {
    if (value === null || typeof value !== 'object') return undefined;
    value = (value as Record<PropertyKey, unknown>)[part];
  }
  return value;
}

export function describeValue(value: unknown): string {
  if (value === undefined) return 'nothing';
  if (value === null) return 'null';
  if (Array.isArray(value)) return value.length === 0 ? 'an empty list' : 'a list';
  if (typeof value === 'object') return 'a mapping';
  // Hide the credentials in a URL, so that a password never reaches a log.
  const text = JSON.stringify(value).replace(/\/\/[^/"]*@/g, '//…@');
  return text.length > 80 ? `${text.slice(0, 77)}…` : text;
}

/** The size limit for YAML documents. Hand-written ones are shorter. */
const LONGEST = 256 * 1024;
/**
 * The limit for reading a YAML file. A character takes up to three bytes, so a larger file is certainly too
 * long.
 */
export const YAML_LIMIT = { bytes: 3 * LONGEST, text: `${LONGEST / 1024} KB` } as const;
/** The schemas and the code that walks a document are recursive. */
const DEEPEST = 100;
const TOO_DEEP = `It is nested more than ${DEEPEST} levels deep.`;

/**
 * Parses a hand-written document: a configuration, a playbook or an answers file. Throws an error that
 * describes the problem in a sentence.
 */
export function parseYaml(text: string): unknown {
  if (text.length > LONGEST) throw new Error(`It is longer than ${YAML_LIMIT.text}.`);
  try {
    const value = decodeYaml(text);
    assertTree(value, []);
    return value;
  } catch (error) {
    // The parser is recursive too, and reports a stack overflow in one of these two ways.
    const isOverflow =
      error instanceof YAMLError ? error.code === 'RESOURCE_EXHAUSTION' : error instanceof RangeError;
    throw isOverflow ? new Error(TOO_DEEP) : error;
  }
}

function assertTree(value: unknown, ancestors: readonly object[]): void {
  if (typeof value !== 'object' || value === null) return;
  if (ancestors.includes(value))
    throw new Error('It is circular: an alias refers to a value that contains it.');
  if (ancestors.length === DEEPEST) throw new Error(TOO_DEEP);
  const path = [...ancestors, value];
  for (const child of Object.values(value)) assertTree(child, path);
}

function decodeYaml(text: string): unknown {
  // The parser's own check for duplicate keys is quadratic, and would take minutes on a large mapping.
  const document = parseDocument(text, { logLevel: 'error', uniqueKeys: false });
  const problem = document.errors.find(({ code }) => code === 'RESOURCE_EXHAUSTION') ?? document.errors[0];
  if (problem !== undefined) throw problem;
  visit(document, {
    Map(_, { items }) {
      const seen = new Set<unknown>();
      for (const { key } of items) {
        const name = isScalar(key) ? key.value : key;
        if (seen.has(name)) throw new Error(`Map keys must be unique: "${String(name)}" appears twice.`);
        seen.add(name);
      }
    },
  });
  return document.toJS({ maxAliasCount: 100 });
}
