import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { openTerminal } from '../../../src/cli/terminal/terminal.ts';

const open = (columns, rows) =>
  openTerminal(Object.assign(new PassThrough(), { isTTY: true, columns, rows }), {});

test('a terminal that reports no size gets the default width, and is never redrawn', () => {
  expect(open(0, 0)).toMatchObject({ columns: 100, rows: undefined });
  expect(open(80, 24)).toMatchObject({ columns: 80, rows: 24 });
});
