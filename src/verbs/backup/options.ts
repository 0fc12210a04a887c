import type { CommandSpec } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const backup: readonly CommandSpec<App>[] = [
  {
    path: 'backup',
    summary: 'write a snapshot of every chain to the repository, now; with --follow at every change',
    options: [
      ['--log <LOG>', 'only this log; may be repeated', 'repeat'],
      ['--data', 'the entries of the logs too, as far as they are known to be committed'],
      ['--follow', 'every version of every log, until told to stop; one line (or JSON document) each'],
      ['--check-every <SECONDS>', 'how often registers are looked at (default: 1)'],
      ['--assess-every <SECONDS>', 'how often margins and verdicts are measured (default: 60; 0: never)'],
      ['--metrics-port <PORT>', 'serve /metrics for Prometheus, and /health'],
      ['--metrics-host <HOST>', 'address for it (default: 127.0.0.1)'],
      ['--heartbeat-url <URL>', 'asked after every check that finds all logs backed up'],
      ['--webhook-file <FILE>', 'the address in it is told every alarm, and its end'],
      ['--no-verify-after-upload', 'do not read every snapshot back'],
      [
        '--restore-points <TIME>',
        'make a restore point every 15m, 2h or 1d; each pauses appends for a moment',
      ],
      ['--keep-points <N>', 'delete older ones than the newest N that have no name (default: 100)'],
      ['--keep-points-for <TIME>', 'but none that is younger (default: 1d)'],
    ],
    endsItself: true,
    load: async () => (await import('./command.ts')).backupCommand,
  },
];
