import fc from 'fast-check';
import { expect, test } from 'vitest';
import { stringify } from 'yaml';
import { editConfig, extractCluster } from '../../../src/config/edits.ts';
import { parseYaml } from '../../../src/config/yaml.ts';

const lines = (count: number, line: (index: number) => string) =>
  Array.from({ length: count }, (_, index) => line(index)).join('\n');

const BRACES = `x: [${'}'.repeat(250_000)}]`;

test.each([
  ['many errors', BRACES, /^[^\n]{1,120} at line 1, column 5$/],
  [
    'aliases that multiply',
    `a0: &a0 x\n${lines(30, (n) => `a${n + 1}: &a${n + 1} [*a${n}, *a${n}]`)}`,
    'more than 1024 KB',
  ],
  [
    'many aliases of a long text',
    `a: &a ${'x'.repeat(100_000)}\nb: [${'*a,'.repeat(20)}]`,
    'more than 1024 KB',
  ],
  [
    'aliases that nest',
    `a0: &a0 x\n${lines(101, (n) => `a${n + 1}: &a${n + 1} [*a${n}]`)}`,
    'more than 100 levels',
  ],
  ['many anchors', lines(1_001, (n) => `- &a${n} x`), 'more than 1000 anchors and aliases'],
  ['an alias without an anchor', 'a: *b', '*b has no anchor'],
  ['a mapping as a key', 'a: {{b}}', 'in quotes'],
])('refuses a document with %s', (_, text, problem) => {
  const { stackTraceLimit } = Error;
  expect(() => parseYaml(text)).toThrow(problem);
  expect(Error.stackTraceLimit).toBe(stackTraceLimit);
});

test('resolves an alias to the latest anchor of its name', () => {
  expect(parseYaml('a: &x [&x 1, *x]\nb: *x')).toEqual({ a: [1, 1], b: 1 });
});

test('reads what the library writes, with either line ending', () => {
  const values = fc.dictionary(
    fc.stringMatching(/^[a-z]{1,5}$/),
    fc.array(fc.oneof(fc.integer(), fc.string(), fc.boolean())),
  );
  fc.assert(
    fc.property(values, fc.constantFrom('\n', '\r\n'), (value, ending) => {
      const document = { value, again: value };
      expect(parseYaml(stringify(document).replaceAll('\n', ending))).toEqual(document);
    }),
  );
});

test('an edit leaves invalid text to the code that loads it', () => {
  expect(editConfig('a: [}', [[['a'], 1]])).toBe('a: [}');
  expect(extractCluster('clusters: &a {b: *a}', { id: 'b' })).toBe('clusters: &a {b: *a}');
});
