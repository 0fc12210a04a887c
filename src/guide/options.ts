const OWN_PLAYBOOKS = [
  '--playbooks <DIR>',
  'a directory with your own playbooks; may be repeated',
  'repeat',
] as const;

export const guide = [
  {
    path: 'guide',
    summary: 'report what is wrong, and walk through the recovery',
    description:
      'Assesses the cluster, proposes the matching playbook, and runs it step by step. ' +
      'It shows each plan before it changes anything. Without a terminal, it only prints its proposal.',
    examples: ['vlog-dr guide'],
    options: [OWN_PLAYBOOKS],
    load: async () => (await import('./guide.ts')).guideCommand,
  },
  {
    path: 'playbook list',
    summary: 'list the playbooks',
    description: 'Lists the built-in playbooks and your own.',
    examples: ['vlog-dr playbook list'],
    options: [OWN_PLAYBOOKS],
    load: async () => (await import('./commands.ts')).playbookListCommand,
  },
  {
    path: 'playbook show',
    args: '<ID>',
    summary: 'print a playbook',
    description: 'Prints every step, question and command, so that you can read the procedure in advance.',
    examples: ['vlog-dr playbook show metastore-lost'],
    options: [OWN_PLAYBOOKS],
    load: async () => (await import('./commands.ts')).playbookShowCommand,
  },
  {
    path: 'playbook run',
    args: '<ID>',
    summary: 'run a playbook step by step',
    description:
      'ID names a playbook, or a finding of `assess`, which selects the playbook for that finding. ' +
      "Refuses if the playbook does not apply to the cluster's current state. " +
      'Every answer and step is journaled, so an interrupted run can be resumed.',
    examples: [
      'vlog-dr playbook run CLUSTER_LOST',
      'vlog-dr playbook run metastore-lost --dry-run',
      'vlog-dr playbook run metastore-lost --answers answers.yaml --no-input',
    ],
    options: [
      OWN_PLAYBOOKS,
      ['--answers <FILE>', 'read the answers from this file (see docs/reference/playbooks.md)'],
      ['--dry-run', 'only plan; change nothing'],
    ],
    load: async () => (await import('./commands.ts')).playbookRunCommand,
  },
  {
    path: 'playbook resume',
    args: '<ID>',
    summary: 'resume an interrupted playbook run',
    description:
      'Continues at the step at which the run stopped, with the playbook as it was when the run started.',
    examples: ['vlog-dr playbook resume "$RUN_ID"'],
    options: [
      OWN_PLAYBOOKS,
      ['--answers <FILE>', 'read the answers from this file (see docs/reference/playbooks.md)'],
    ],
    load: async () => (await import('./commands.ts')).playbookResumeCommand,
  },
  {
    path: 'playbook report',
    args: '<ID>',
    summary: 'print the report of a playbook run',
    description:
      'Prints the report of its incident, and then the questions, answers and actions, as Markdown.',
    examples: ['vlog-dr playbook report "$RUN_ID" > report.md'],
    load: async () => (await import('./commands.ts')).playbookReportCommand,
  },
  {
    path: 'playbook answers',
    args: '<ID>',
    summary: 'print the answers of a playbook run',
    description: 'The output is a file that `playbook run --answers` accepts.',
    examples: ['vlog-dr playbook answers "$RUN_ID" > answers.yaml'],
    load: async () => (await import('./commands.ts')).playbookAnswersCommand,
  },
  {
    path: 'playbook lint',
    args: '<FILE...>',
    summary: 'check your own playbooks',
    description: 'Checks files or directories, and reports every problem with its location.',
    examples: ['vlog-dr playbook lint my-playbooks/'],
    load: async () => (await import('./commands.ts')).playbookLintCommand,
  },
] as const;
