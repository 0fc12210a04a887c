import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { createOutput } from '../../../src/cli/terminal/output.ts';
import { openTerminal } from '../../../src/cli/terminal/terminal.ts';
import { assess } from '../../../src/commands/assess/native.ts';
import { seenSince, watchTexts } from '../../../src/commands/assess/watch.ts';
import { payloads, TestCluster } from '../../support/cluster.ts';
import { operationsOn } from '../../support/recovery.ts';

test('--watch shows new findings, cleared findings and the append rate', async () => {
  const cluster = await TestCluster.start();
  const look = () => assess(operationsOn(cluster));
  let seen = seenSince(undefined, await look());
  await cluster.client().append(payloads('a', 'b', 'c'));
  await cluster.clock.sleep(1_000);
  seen = seenSince(seen, await look());
  expect(seen.entriesPerSecond).toBeGreaterThan(0);
  const [member] = await cluster.members();
  member?.kill();
  seen = seenSince(seen, await look(), ['The webhook is down']);
  expect(watchTexts(seen, 5)[0]).toMatch(
    /^\d\d:\d\d:\d\d UTC .*every 5 s, Ctrl-C to stop\n[\d:]{8} {2}The webhook is down\n[\d:]{8} {2}new {3}LOG_/,
  );
  expect(seen.news[0]).toMatchObject({ event: 'alarm', code: expect.stringMatching(/^LOG_/) });
  member?.restart();
  await cluster.client().reconfigure();
  seen = seenSince(seen, await look());
  expect(seen.changes[0]).toContain('gone');
  expect(seen.news[0]).toMatchObject({ event: 'cleared' });
});

test('redraws the screen in place on a terminal, and otherwise prints one line per update', () => {
  const written = (terminal: object) => {
    const stdout = Object.assign(new PassThrough(), terminal);
    const out = createOutput(stdout, openTerminal(stdout, { LANG: 'C.UTF-8', NO_COLOR: '1' }), {
      isJson: false,
      isVerbose: false,
    });
    const rows = Array.from({ length: 9 }, (_, row) => `row ${row}`);
    const screen = ['x'.repeat(30), ...rows].join('\n');
    out.update({}, { line: 'a line', screen }, 'y'.repeat(20));
    out.update({}, { line: 'a line', screen }, 'y'.repeat(20));
    return String(stdout.read());
  };
  const [, first = '', second = ''] = written({ isTTY: true, columns: 20, rows: 6 }).split('\u001b[H');
  expect(second).toBe(first);
  // Of the six rows, three show the start of the screen, two show the next command, and one holds the cursor.
  expect(first.replaceAll('\u001b[K', '').split('\n').slice(0, 4)).toEqual([
    'x'.repeat(20),
    'row 0',
    '…',
    `Next: ${'y'.repeat(20)}`,
  ]);
  expect(written({})).toBe('a line\na line\n');
});
