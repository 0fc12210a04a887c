import type { CommandSpec } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const assess: readonly CommandSpec<App>[] = [
  {
    path: 'assess',
    summary: 'a read-only look at everything: what is wrong, what would be lost now, what to do',
    options: [
      ['--log <LOG>', 'one log in full; `--verbose` shows all of them'],
      ['--watch', 'look again and again: one screen, or a line (or JSON document) each'],
      ['--interval <SECONDS>', 'pause between two looks (default: 5)'],
      [
        '--webhook-file <FILE>',
        'with --watch: the address in it is told what begins to be wrong, and its end',
      ],
      ['--html <FILE>', 'write it as a page, too, into a new file'],
    ],
    load: async () => (await import('./command.ts')).assessCommand,
  },
];
