const OUT = ['--out <FILE>', 'the file for the private key (default: next to the configuration)'] as const;
const ENCRYPTION = [
  '--encryption',
  'create an `age` identity for encryption instead of a signing key',
] as const;

export const keys = [
  {
    path: 'keys create',
    summary: "create the key that signs or encrypts this cluster's backups",
    description:
      'Writes a private key to a new file, and prints the lines to add to the configuration. ' +
      'Create the signing key first, and then, if you want encryption, an identity with --encryption.',
    examples: ['vlog-dr keys create', 'vlog-dr keys create --encryption'],
    options: [OUT, ENCRYPTION],
    load: async () => (await import('./create.ts')).keysCreateCommand,
  },
  {
    path: 'keys list',
    summary: "show which keys signed the repository's objects",
    description:
      'Counts the objects that each trusted key has signed, ' +
      'and lists the objects that no trusted key has signed.',
    examples: ['vlog-dr keys list'],
    load: async () => (await import('./signers.ts')).keysListCommand,
  },
  {
    path: 'keys rotate',
    summary: 'create the next signing key or encryption identity',
    description:
      'Writes a new private key, and prints the steps for switching all machines to it. ' +
      'It does not change the configuration or the repository.',
    examples: ['vlog-dr keys rotate'],
    options: [OUT, ENCRYPTION],
    load: async () => (await import('./create.ts')).keysRotateCommand,
  },
  {
    path: 'keys revoke',
    args: '<KEY>',
    summary: 'stop trusting a key, but keep the objects that it has signed so far',
    description:
      "Writes a signed list of the key's existing objects in the whole repository, " +
      'so that they stay trusted after you remove the key from the configuration. KEY is a public key, ' +
      'or `unsigned` for the backups from before signing. Nothing is written without --apply. ' +
      'It exits with 3 if it cannot keep an object.',
    examples: ['vlog-dr keys revoke unsigned --apply'],
    options: [
      ['--stored-before <TIME>', 'keep only objects stored before this time, such as the time of a theft'],
      ['--apply', 'write the list'],
    ],
    changesOnlyRepository: true,
    load: async () => (await import('./revoke.ts')).keysRevokeCommand,
  },
] as const;
