import { expect, test } from 'vitest';
import { replaceValue, typedIn } from '../../../src/cli/typed.ts';
import { parseTime } from '../../../src/core/moment.ts';
import type { NodeEvidence } from '../../../src/core/restate/evidence.ts';
import { toAbsoluteTime } from '../../../src/engines/restate/moments/relativeTime.ts';

const AT = Date.UTC(2026, 2, 1, 14, 5);
const HOUR = 3_600_000;

test.each([
  '2026-03-01T14:05:00Z',
  '2026-03-01 14:05 utc',
  '2026-03-01 14:05:00+00',
  '2026-03-01 12:05:00.000000-02',
  '2026-03-01T19:35+0530',
  '1772373900',
  '@1772373900.0009',
  '1772373900000',
])('reads the time %s', (text) => {
  expect(parseTime(text)).toBe(AT);
});

test.each(['yesterday 9am', '2026-02-30T00:00Z', '2026-03-01 14:05', '14:05', '10 ago', '2 months ago'])(
  'answers %s with the accepted forms of a time',
  (text) => {
    expect(() => parseTime(text)).toThrow('"10 minutes ago"');
  },
);

test.each(['latest', 'before-upgrade', '01JQ', '0123456789'])('takes %s for a restore point', (text) => {
  expect(parseTime(text)).toBeUndefined();
});

/** The clock of this machine is five hours ahead of `AT`. */
function withNodeClocks(...dates: number[]) {
  const nodes = dates.map(
    (_, index) => ({ address: String(index), answer: { kind: 'answered' } }) as NodeEvidence,
  );
  return {
    cluster: { observe: async () => nodes, readDate: async (address: string) => dates[Number(address)] },
    clock: { now: () => AT + 5 * HOUR },
    reporter: { note: () => {} },
  };
}

test.each([
  ['10 minutes ago', '2026-03-01T13:55:00.000Z'],
  ['an hour ago', '2026-03-01T13:05:00.000Z'],
  ['99999w ago', '1970-01-01T00:00:00.000Z'],
  ['latest', 'latest'],
])('resolves %s by the median clock of the nodes', async (text, absolute) => {
  expect(await toAbsoluteTime(withNodeClocks(AT + 9 * HOUR, AT - HOUR, AT), text)).toBe(absolute);
});

test('refuses a relative time instead of using the clock of this machine', async () => {
  await expect(toAbsoluteTime(withNodeClocks(), '1h ago')).rejects.toMatchObject({
    code: 'E_USAGE',
    hint: expect.stringContaining('2026-03-01T18:05:00.000Z'),
  });
});

test.each([[['--to', '1h ago']], [['--to=1h ago']]])('replaces the time in the command line %s', (to) => {
  const { command } = replaceValue(typedIn(['restore', ...to, '--nearest-proven']), '--to', 'TIME');
  expect(String(command)).toMatch(/^vlog-dr restore --to[ =]TIME --nearest-proven$/);
});
