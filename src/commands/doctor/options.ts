export const doctor = [
  {
    path: 'doctor',
    summary: 'check the configuration, reachability, credentials, clocks and versions',
    description:
      'Checks the preconditions of the recoveries, and names each one that could not run from this machine. ' +
      'It also tests that the repository ' +
      'refuses a second write to a key, and that the newest restore point could be restored.',
    examples: ['vlog-dr doctor'],
    load: async () => (await import('./command.ts')).doctorCommand,
  },
] as const;
