import fc from 'fast-check';
import { expect, test } from 'vitest';
import { inlineCommand, shellText, shellWords } from '../../../src/core/commandLine.ts';
import { inflect, plural, rangeText } from '../../../src/core/text.ts';

test('a noun agrees with its count', () => {
  expect([0, 1, 1n, 2].map((count) => plural(count, 'node'))).toEqual([
    '0 nodes',
    '1 node',
    '1 node',
    '2 nodes',
  ]);
  expect(['copy', 'key', 'loss'].map((noun) => inflect(2, noun))).toEqual(['copies', 'keys', 'losses']);
  expect([1, 2].map((count) => inflect(count, 'is', 'are'))).toEqual(['is', 'are']);
});

test('the arguments of a command inside a sentence are quoted for the shell', () => {
  expect(inlineCommand('playbook lint', 'my own.yaml')).toBe("`vlog-dr playbook lint 'my own.yaml'`");
});

test('shellWords returns the words that shellText joined', () => {
  fc.assert(
    fc.property(fc.array(fc.string()), (words) => {
      expect(shellWords(shellText(words))).toEqual(words);
    }),
  );
});

test('a restorable range names its exact ends', () => {
  expect(rangeText({ from: 6_038, until: 6_900 })).toBe(
    'from 1970-01-01T00:00:06.038Z to 1970-01-01T00:00:06.900Z',
  );
});
