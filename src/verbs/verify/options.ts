import type { CommandSpec } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const verify: readonly CommandSpec<App>[] = [
  {
    path: 'verify',
    summary: 'read everything back: copies against each other, chain against loglets, backups against chain',
    options: [
      ['--probe', 'Restate: also make a new segment of every log, the only proof that one can be made'],
      [
        '--apply',
        'where nothing is lost, or that is accepted, allow trim and collection again after a recovery',
      ],
      [
        '--accept-loss <LOG...>',
        'with --apply: record that you go on without entries of the log that are lost; `all`: of every log',
      ],
      ['--acked <FILE>', 'only what `sandbox load` recorded as acknowledged, by digest'],
    ],
    load: async () => (await import('./command.ts')).verifyCommand,
  },
];
