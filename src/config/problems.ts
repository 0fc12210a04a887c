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
