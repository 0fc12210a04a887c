import { PLAN_OPTIONS } from '../../cli/app.ts';

export const log = [
  {
    path: 'log create',
    args: '<LOG>',
    summary: 'create a log',
    description:
      'Creates an empty log. It refuses if the cluster has any trace of a log with that name; ' +
      'a log whose register is lost needs `rebuild-metastore` instead.',
    examples: ['vlog-dr log create orders'],
    options: [
      ['--accept-loss <LOG>', 'create this log again, empty, if only its name has survived a disaster'],
    ],
    load: async () => (await import('./command.ts')).logCreateCommand,
  },
  {
    path: 'log append',
    args: '<LOG>',
    summary: 'append each line of stdin as an entry',
    description:
      'Appends the lines in order. If it is interrupted, it reports which lines are in the log. ' +
      'With --exported, it checks the whole input first, and keeps a large input in TMPDIR meanwhile. ' +
      'To change an exported entry, edit its `text`, and delete its `sha256` and `base64`.',
    examples: ['vlog-dr log append orders < entries.txt'],
    options: [['--exported', 'read the output of `log export`, and append the entries in it']],
    endsItself: true,
    load: async () => (await import('./command.ts')).logAppendCommand,
  },
  {
    path: 'log read',
    args: '<LOG>',
    summary: 'print entries, one per line',
    description:
      'Prints a range of the log. Exits with 5 if unreachable servers may have more entries, ' +
      'so an outage never looks like a short log. On a terminal, control characters are escaped.',
    examples: ['vlog-dr log read orders --from 100 --limit 10 --positions'],
    options: [
      ['--from <POSITION>', 'the first position (default: the start of the log)'],
      ['--to <POSITION>', 'stop before this position (default: the end of the log)'],
      ['--limit <N>', 'print at most N entries (default with --json: 10000)'],
      ['--positions', 'print the position and a tab before each entry'],
    ],
    load: async () => (await import('./command.ts')).logReadCommand,
  },
  {
    path: 'log export',
    args: '<LOG>',
    summary: 'export the entries of a loglet that is not in the chain',
    description:
      'Reads a loglet that a recovery left out, such as the other side of a fork, ' +
      'or the backed-up entries that a log lost in a rollback. ' +
      'Without --loglet, it reads the archived entries after the moment to which the cluster was restored. ' +
      'Use `log append --exported` to append its entries to the log again.',
    examples: ['vlog-dr log export orders --loglet "$LOGLET_ID" --out abandoned.jsonl'],
    options: [
      ['--loglet <ID>', 'the loglet, as `assess` names it'],
      ['--out <FILE>', 'write to this new file (default: stdout)'],
      [
        '--from-data-dir <DIR...>',
        'read the data directories of stopped LogServers instead of querying servers',
      ],
    ],
    load: async () => (await import('./command.ts')).logExportCommand,
  },
  {
    path: 'log dismiss',
    args: '<LOG>',
    summary: 'stop the warning about entries that a recovery left out',
    description:
      'Records that you have dealt with these entries, or with the backed-up entries that a log ' +
      'lost in a rollback. It deletes nothing, and they can still be exported.',
    examples: ['vlog-dr log dismiss orders --apply'],
    options: [['--loglet <ID>', 'dismiss only this loglet, as `assess` names it'], ...PLAN_OPTIONS],
    load: async () => (await import('./command.ts')).logDismissCommand,
  },
  {
    path: 'log tail',
    args: '<LOG>',
    summary: 'print the position that the next entry will get',
    description:
      'Prints the tail of the log. ' +
      'Every entry that was acknowledged before the command started is below that position.',
    examples: ['vlog-dr log tail orders'],
    load: async () => (await import('./command.ts')).logTailCommand,
  },
  {
    path: 'log trim',
    args: '<LOG>',
    summary: 'permanently delete all entries below a position',
    description:
      'Shows what would be deleted, and deletes it only with --apply. ' +
      'After a recovery, trimming is refused until `verify --apply` has passed.',
    examples: ['vlog-dr log trim orders --to 5000 --apply'],
    options: [
      ['--to <POSITION>', 'the first position to keep'],
      ['--apply', 'delete the entries'],
    ],
    load: async () => (await import('./command.ts')).logTrimCommand,
  },
] as const;
