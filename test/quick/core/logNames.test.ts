import { expect, it } from 'vitest';
import { commandOn, consentFlags, nextCommand } from '../../../src/core/commandLine.ts';
import { logId } from '../../../src/core/ids.ts';
import { appendCommand } from '../../../src/core/native/reconstruct/holdings.ts';
import { byName, logsText } from '../../../src/core/text.ts';

it.each([
  [['7'], 'log 7'],
  [['10', '2', '1'], 'logs 1, 2 and 10'],
  [['3', '1', '2', 'orders'], 'logs 1–3 and orders'],
  [['a-10', 'a-2'], 'logs a-2 and a-10'],
  [Array.from({ length: 8 }, (_, n) => String(2 * n)), 'logs 0, 2, 4, 6, 8, 10, 12 and 14'],
  [Array.from({ length: 20 }, (_, n) => String(2 * n)), '20 logs (0, 2, 4, 6, 8, 10, 12, 14, …)'],
])('formats %s as %s', (logs, text) => {
  expect(logsText(logs)).toBe(text);
});

it('sorts log names in the same order regardless of the input order', () => {
  const names = ['1', '01', '2', '10', 'a', 'a1', 'a01', 'a-1', '1a', '9007199254740993', '9007199254740992'];
  const sorted = [...names].sort(byName);
  expect([...names].reverse().sort(byName)).toEqual(sorted);
  expect(sorted.indexOf('9007199254740992')).toBeLessThan(sorted.indexOf('9007199254740993'));
});

it('uses --all and a single consent flag for five or more logs', () => {
  expect(commandOn('reconfigure', ['1', '2'])).toEqual(nextCommand('reconfigure', '1', '2'));
  expect(commandOn('seal', ['1', '2', '3', '4', '5'])).toEqual(nextCommand('seal', '--all'));
  const needs = [1, 2, 3, 4, 5].map((log) => `--accept-loss ${log}`);
  expect(consentFlags([...needs, '--accept-unproven 1'])).toEqual([
    '--accept-loss all',
    '--accept-unproven 1',
  ]);
  // In a Restate cluster, the consent for `cluster` is separate from the consents for its logs.
  const unproven = [1, 2, 3, 4, 5, 'cluster'].map((what) => `--accept-unproven ${what}`);
  expect(consentFlags(unproven)).toEqual(['--accept-unproven all', '--accept-unproven cluster']);
});

it('lists up to four logs individually', () => {
  const logs = ['1', '2', '3', '4'];
  expect(commandOn('seal', logs)).toEqual(nextCommand('seal', '1', '2', '3', '4'));
  const needs = logs.map((log) => `--accept-loss ${log}`);
  expect(consentFlags(needs)).toEqual(needs);
});

it('quotes the file name in the append command', () => {
  expect(appendCommand(logId('1'), '/tmp/my file.jsonl')).toBe(
    "vlog-dr log append 1 --exported < '/tmp/my file.jsonl'",
  );
});
