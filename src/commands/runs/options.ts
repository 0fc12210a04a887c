export const runs = [
  {
    path: 'apply',
    args: '<FILE>',
    summary: 'apply a plan that was saved with --plan-out',
    description:
      'Checks that the plan still holds, asks for confirmation, and applies it. ' +
      'If it is interrupted, run the same command again.',
    examples: ['vlog-dr apply plan.json'],
    load: async () => (await import('./command.ts')).applyCommand,
  },
  {
    path: 'runs list',
    summary: 'list the plans that were applied from this machine',
    description: "Lists this cluster's runs in the state directory, with their ids and states.",
    examples: ['vlog-dr runs list'],
    load: async () => (await import('./command.ts')).runsListCommand,
  },
  {
    path: 'runs show',
    args: '<ID>',
    summary: 'print the journal and the plan of a run',
    description: 'Shows who applied the plan, and the result and duration of each step.',
    examples: ['vlog-dr runs show "$RUN_ID"'],
    load: async () => (await import('./command.ts')).runsShowCommand,
  },
  {
    path: 'runs report',
    args: '[ID]',
    summary: 'print the report of an incident',
    description:
      'Prints the recovery time, the loss, the consents and the open tasks as Markdown. It covers the given run, or the ' +
      'newest one, and all runs on this machine that follow each other within two hours.',
    examples: ['vlog-dr runs report > incident.md'],
    load: async () => (await import('./incidentReport.ts')).runsReportCommand,
  },
  {
    path: 'runs resume',
    args: '<ID>',
    summary: 'resume a run that was killed or interrupted',
    description:
      'Continues from the first step that the journal does not record as done. ' +
      'The result is the same as that of an uninterrupted run.',
    examples: ['vlog-dr runs resume "$RUN_ID"'],
    load: async () => (await import('./command.ts')).runsResumeCommand,
  },
] as const;
