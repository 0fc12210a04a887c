import type { CommandSpec } from '../../cli/app.ts';
import type { App } from '../app.ts';

export const restorePoint: readonly CommandSpec<App>[] = [
  {
    path: 'restore-point create',
    summary: 'let all logs stand still at once, and keep what lies before: one moment of the whole cluster',
    options: [['--name <NAME>', 'to find it by']],
    endsItself: true,
    load: async () => (await import('./command.ts')).restorePointCreateCommand,
  },
  {
    path: 'restore-point release',
    summary: 'let the logs of a Restate cluster go on after a restore point was broken off',
    options: [['--when-left-alone', 'once standard input ends: `create` starts this to watch over itself']],
    load: async () => (await import('./command.ts')).restorePointReleaseCommand,
  },
  {
    path: 'restore-point list',
    summary: 'the restore points that the repository holds, of every cluster',
    load: async () => (await import('./command.ts')).restorePointListCommand,
  },
  {
    path: 'restore-point show',
    args: '<POINT>',
    summary: 'one restore point, by its name, its id or `latest`',
    load: async () => (await import('./command.ts')).restorePointShowCommand,
  },
  {
    path: 'restore-point verify',
    args: '[POINT...]',
    summary:
      'read all that restore points need, and say whether they could be restored now (default: the newest)',
    load: async () => (await import('./command.ts')).restorePointVerifyCommand,
  },
];
