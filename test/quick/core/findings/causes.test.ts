import { describe, expect, test } from 'vitest';
import { type NextCommand, nextCommand } from '../../../../src/core/commandLine.ts';
import { groupByCause, verbFor } from '../../../../src/core/findings/causes.ts';

type Reported = Parameters<typeof groupByCause>[0][number];

const reported = (difference: Partial<Reported>): Reported => ({
  severity: 'warning',
  code: 'ENTRIES_CORRUPT',
  message: 'Its own words.',
  playbook: null,
  next: null,
  ...difference,
});

test('groups findings with the same code and severity into one cause that lists their logs and servers', () => {
  const advice = { playbook: 'entries-corrupt', next: nextCommand('repair') };
  const causes = groupByCause([
    reported({ severity: 'critical', logId: '7' }),
    reported({ ...advice, logId: '1', servers: ['s3', 's2'] }),
    reported({ code: 'METASTORE_FILLING' }),
    reported({ ...advice, logId: '2', servers: ['s1', 's2'] }),
  ]);
  expect(causes).toMatchObject([
    { severity: 'critical', code: 'ENTRIES_CORRUPT', logs: ['7'], servers: [] },
    {
      severity: 'warning',
      code: 'ENTRIES_CORRUPT',
      logs: ['1', '2'],
      servers: ['s1', 's2', 's3'],
      ...advice,
    },
    { severity: 'warning', code: 'METASTORE_FILLING', logs: [], servers: [] },
  ]);
});

describe('the message of a cause', () => {
  const more = (count: number) =>
    `Its own words. \`vlog-dr assess --verbose\` shows ${count} more of this kind.`;
  const full = (server: string) => ({ code: 'DISK_FILLING', servers: [server] });

  test.each<[string, Partial<Reported>[], string]>([
    ['is unchanged for a single finding about a log', [{ logId: '1' }], 'Its own words.'],
    ['is unchanged for a single finding about a server', [full('s1')], 'Its own words.'],
    ['counts further findings about the same log', [{ logId: '1' }, { logId: '1' }, { logId: '1' }], more(2)],
    [
      'combines findings about several logs',
      [
        { logId: '1', servers: ['s2'] },
        { logId: '2', servers: ['s1'] },
      ],
      'Entries of logs 1 and 2 are damaged on s1 and s2.',
    ],
    [
      'combines findings about several servers',
      [full('s1'), full('s2')],
      'The disks of s1 and s2 are full or almost full.',
    ],
    [
      'counts the other findings if their code has no combined message',
      ['1', '2'].map((logId) => ({ code: 'PARTITION_BROKEN', logId })),
      more(1),
    ],
  ])('%s', (_, findings, message) => {
    expect(groupByCause(findings.map(reported))).toMatchObject([{ message }]);
  });
});

describe('the command of a cause', () => {
  test.each<[string, (NextCommand | null)[], NextCommand | null]>([
    ['is null if no finding has a command', [null, null], null],
    [
      'comes from the first finding that has a command',
      [null, nextCommand('repair'), nextCommand('verify')],
      nextCommand('repair'),
    ],
    [
      'lists only the logs that need the same command',
      [null, nextCommand('seal', '1'), nextCommand('reconfigure', '2'), nextCommand('seal', '3')],
      nextCommand('seal', '1', '3'),
    ],
    [
      'uses --all if there are too many logs to list',
      [0, 1, 2, 3, 4].map((log) => nextCommand('reconfigure', `${log}`)),
      nextCommand('reconfigure', '--all'),
    ],
    [
      'is not merged with other commands if it has options',
      [nextCommand('seal', '0', '--accept-loss', '0'), nextCommand('seal', '1')],
      nextCommand('seal', '0', '--accept-loss', '0'),
    ],
  ])('%s', (_, commands, next) => {
    const findings = commands.map((command, log) => reported({ logId: `${log}`, next: command }));
    expect(groupByCause(findings)).toMatchObject([{ next }]);
  });

  test('can be merged by verb only if it targets the log of its own finding', () => {
    const next = nextCommand('seal', 'undefined');
    expect(verbFor({ next, logId: 'undefined' })).toBe('seal');
    expect(verbFor({ next, logId: 'orders' })).toBeUndefined();
    expect(verbFor({ next })).toBeUndefined();
  });
});
