import type { CommandSpec } from '../cli/app.ts';
import type { App } from '../verbs/app.ts';

const OWN_PLAYBOOKS = [
  '--playbooks <DIR>',
  'playbooks of your own, besides those of the program',
  'repeat',
] as const;

export const guide: readonly CommandSpec<App>[] = [
  {
    path: 'guide',
    summary: 'says what is wrong and what still works, and leads through the recovery that fits',
    options: [OWN_PLAYBOOKS],
    load: async () => (await import('./guide.ts')).guideCommand,
  },
  {
    path: 'playbook list',
    summary: 'the guided recoveries that there are',
    options: [OWN_PLAYBOOKS],
    load: async () => (await import('./commands.ts')).playbookListCommand,
  },
  {
    path: 'playbook show',
    args: '<ID>',
    summary: 'all of a playbook, to be read before it is needed',
    options: [OWN_PLAYBOOKS],
    load: async () => (await import('./commands.ts')).playbookShowCommand,
  },
  {
    path: 'playbook run',
    args: '<ID>',
    summary: 'lead through a recovery, step by step; refused where it is not for what is seen',
    options: [
      OWN_PLAYBOOKS,
      ['--answers <FILE>', 'what a person would answer (see docs/playbooks.md)'],
      ['--dry-run', 'only plan: nothing is applied'],
    ],
    load: async () => (await import('./commands.ts')).playbookRunCommand,
  },
  {
    path: 'playbook resume',
    args: '<ID>',
    summary: 'go on with a run of a playbook, at the same step',
    options: [OWN_PLAYBOOKS, ['--answers <FILE>', 'what a person would answer (see docs/playbooks.md)']],
    load: async () => (await import('./commands.ts')).playbookResumeCommand,
  },
  {
    path: 'playbook report',
    args: '<ID>',
    summary: 'who was asked what, what was done, on what evidence, what is left',
    load: async () => (await import('./commands.ts')).playbookReportCommand,
  },
  {
    path: 'playbook answers',
    args: '<ID>',
    summary: 'what was answered in a run, as a file for --answers',
    load: async () => (await import('./commands.ts')).playbookAnswersCommand,
  },
  {
    path: 'playbook lint',
    args: '<FILE...>',
    summary: 'check playbooks of your own: files or directories, everything that is wrong at once',
    load: async () => (await import('./commands.ts')).playbookLintCommand,
  },
];
