export const assess = [
  {
    path: 'assess',
    summary: 'report what is wrong with the cluster, and what to do next',
    description:
      'Queries every server, the MetaStore and the repository. On Restate, it tests each partition ' +
      "with a request that adds a record to the partition's log, but changes no application state. " +
      'The report says what can be read and written, lists the findings, ' +
      'and ends with the next command to run. Exits with 3 if something needs attention.',
    examples: ['vlog-dr assess', 'vlog-dr assess --watch --interval 10', 'vlog-dr assess --html report.html'],
    options: [
      ['--log <LOG>', 'show one log in full; --verbose shows all of them'],
      ['--watch', 'repeat the assessment, updating the screen or printing one line each time'],
      ['--interval <SECONDS>', 'the pause between assessments (default: 5)'],
      ['--webhook-file <FILE>', 'with --watch: post new and cleared findings to the URL in this file'],
      ['--html <FILE>', 'also write the report to a new HTML file'],
    ],
    load: async () => (await import('./command.ts')).assessCommand,
  },
] as const;
