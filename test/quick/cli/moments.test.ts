import { expect, test } from 'vitest';
import { replaceValue, typedIn } from '../../../src/cli/typed.ts';
import { parseTime } from '../../../src/core/moment.ts';
import type { NodeEvidence } from '../../../src/core/restate/evidence.ts';
import { resolveTimeFlag, toAbsoluteTime } from '../../../src/engines/restate/moments/relativeTime.ts';
import { selectMoment } from '../../../src/engines/restate/moments/select.ts';
import { RestorePoints } from '../../../src/repository/restorePoints.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';

const AT = Date.UTC(2026, 2, 1, 14, 5);
const HOUR = 3_600_000;

test.each([
  '2026-03-01T14:05:00Z',
  '2026-03-01 14:05 utc',
  '2026-03-01 14:05:00+00',
  '2026-03-01 12:05:00.000000-02',
  '2026-03-01T19:35+0530',
  'Sun Mar  1 14:05:00 UTC 2026',
  'Sun Mar  1 02:05:00 PM UTC 2026',
  'Sun 01 Mar 2026 03:05:00 PM CET',
  'Sun Mar  1 06:05:00 PST 2026',
  'Sun Mar  1 11:05:00 -03 2026',
  'Mon Mar  2 12:05:00 AM +1000 2026',
  'Sun, 01 Mar 2026 19:35:00 +0530',
  'Sun, 01 Mar 2026 14:05:00 GMT',
  'Sun 2026-03-01 15:05:00 CET',
  '2026-03-01T14:05:00,000000000+00:00',
  ' 2026-03-01T14:05:00Z\n',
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

test.each([
  ['Sun Mar  1 14:05:00 2026', 'no time zone'],
  ['Sun Mar  1 14:05:00 IST 2026', 'IST'],
  ['Sun Mar  1 14:05:00 CST 2026', 'CST'],
])('refuses %s, whose offset from UTC is not known', (text, problem) => {
  expect(() => parseTime(text)).toThrow(new RegExp(`${problem}.*\\+0530`));
});

test.each([
  'Mon Mar  1 14:05:00 UTC 2026',
  'Sun Mar  1 14:05:00 PM UTC 2026',
  'Mon Feb 30 14:05:00 UTC 2026',
])('refuses the impossible date %s', (text) => {
  expect(() => parseTime(text)).toThrow('"10 minutes ago"');
});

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
    engine: 'restate',
    config: { cluster: {} },
    backups: { repository: new MemoryRepository() },
    clock: { now: () => AT + 5 * HOUR },
    reporter: { note: () => {} },
  };
}

test.each([
  ['10 minutes ago', '2026-03-01T13:55:00.000Z'],
  ['an hour ago', '2026-03-01T13:05:00.000Z'],
  ['99999w ago', '1970-01-01T00:00:00.000Z'],
  ['Yesterday', '2026-02-28T14:05:00.000Z'],
  ['a year ago', '2025-03-01T14:05:00.000Z'],
  ['latest', 'latest'],
  ['now', 'latest'],
])('resolves %s by the median clock of the nodes', async (text, absolute) => {
  expect(await toAbsoluteTime(withNodeClocks(AT + 9 * HOUR, AT - HOUR, AT), text)).toBe(absolute);
});

test.each(['now', 'yesterday'])('refuses %s if a restore point has that name', async (name) => {
  const connection = withNodeClocks(AT);
  const key = `restore-points/1/${'1'.repeat(16)}-${'0'.repeat(26)}-${name}.json`;
  await connection.backups.repository.put(key, new Uint8Array(1));
  await expect(toAbsoluteTime(connection, name)).rejects.toMatchObject({
    hint: expect.stringContaining('0'.repeat(26)),
  });
});

test('reads `now` as the present for a flag that limits a range', async () => {
  expect(await resolveTimeFlag(withNodeClocks(AT), '--damaged-until', 'now')).toBe(AT);
});

test.each([
  ['10m', 'Did you mean "10m ago"?'],
  ['today', '"10 minutes ago"'],
])('answers %s, which is neither a time nor a point, with a time that works', async (text, advice) => {
  await expect(selectMoment(withNodeClocks(AT), text, {})).rejects.toMatchObject({
    code: 'E_UNKNOWN_POINT',
    hint: expect.stringContaining(advice),
  });
});

test.each(['now', '1h ago', '2026-03-01T14:05:00Z'])(
  'explains that %s is a time if only a restore point will do',
  async (text) => {
    await expect(new RestorePoints(new MemoryRepository()).find(text)).rejects.toMatchObject({
      code: 'E_UNKNOWN_POINT',
      message: expect.stringContaining('is a time'),
      hint: expect.stringContaining('`latest`'),
    });
  },
);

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
