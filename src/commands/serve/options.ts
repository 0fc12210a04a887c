/** The servers reload all these files when they change. */
const SERVING = [
  ['--host <HOST>', 'address to listen on (default: 127.0.0.1)'],
  ['--port <PORT>', 'port to listen on (default: a free one)'],
  ['--socket <PATH>', 'listen on this unix socket instead; only this user can connect'],
  [
    '--tokens <FILE>',
    'the accepted tokens and certificate names, with their roles; required beyond loopback',
  ],
  ['--tls-cert <FILE>', 'the certificate chain; required beyond loopback'],
  ['--tls-key <FILE>', 'the private key of the certificate'],
  ['--client-ca <FILE>', 'accept client certificates from this CA instead of tokens'],
] as const;

export const serve = [
  {
    path: 'serve logserver',
    summary: 'run a LogServer in the foreground',
    description:
      'Stores copies of loglets, and runs until it is interrupted. ' +
      'Create a new store with --format-only, or with --format on the first start, and then `admit` it. ' +
      'Listening beyond loopback requires TLS and a file of tokens.',
    examples: [
      'vlog-dr serve logserver --data-dir data/s1 --server-id s1 --peers vlog-dr.yaml --format-only',
      'vlog-dr serve logserver --data-dir data/s1 --server-id s1 --cluster-id "$CLUSTER_ID" --port 7070 --peers vlog-dr.yaml --format',
    ],
    options: [
      ['--data-dir <DIR>', 'the directory of the store'],
      ['--server-id <ID>', 'the name of this server in the cluster'],
      ['--cluster-id <UUID>', 'the id of the cluster; without it, the id and the location come from --peers'],
      ['--location <REGION/ZONE/RACK>', 'the location of this server (default: local/z1/r1)'],
      ['--format', 'create a new store, unless the directory already has one'],
      ['--format-only', 'like --format, but exit instead of serving'],
      ['--peers <FILE>', 'the configuration that lists the other servers; reloaded when it changes'],
      ...SERVING,
    ],
    endsItself: true,
    load: async () => (await import('./command.ts')).serveLogServerCommand,
  },
  {
    path: 'serve metastore',
    summary: 'serve a `file` MetaStore over HTTP, in the foreground',
    description:
      'Serves the registers in one directory, and runs until it is interrupted. ' +
      'The directory is not replicated. Listening beyond loopback requires TLS and a file of tokens.',
    examples: ['vlog-dr serve metastore --dir data/metastore --port 7071'],
    options: [
      ['--dir <DIR>', 'the directory that holds the registers'],
      ['--cluster-id <UUID>', 'accept only the chains of this cluster'],
      ...SERVING,
    ],
    endsItself: true,
    load: async () => (await import('./command.ts')).serveMetaStoreCommand,
  },
] as const;
