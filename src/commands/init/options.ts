export const init = [
  {
    path: 'init',
    summary: 'write a configuration file',
    description:
      "Queries one running server for the cluster's identity and members, and prompts for anything " +
      'that is missing. With --new, it describes a native cluster that does not exist yet, ' +
      'and contacts no LogServer. It reads the members of etcd or ZooKeeper if they are running. ' +
      'With --from-repository, it recovers the configuration of a ' +
      'native or Restate cluster from its backups, and the other flags replace saved settings. ' +
      'If that repository is unsigned, --yes does not accept settings that run programs or use credentials. ' +
      'It never overwrites a file, and reports every flag that has no effect.',
    examples: [
      'vlog-dr init --address https://s1:7070 --token-file token --ca-file ca.pem',
      'vlog-dr init --driver restate --address http://n1:5122',
      'vlog-dr init --kubernetes restate --repository s3://backups/orders --encrypt',
      'vlog-dr init --new --name orders --metastore https://m1:7071 --server s1=https://s1:7070',
      'vlog-dr init --from-repository s3://backups/orders',
      'vlog-dr init --from-repository s3://backups/orders --address n4:5122,n5:5122,n6:5122',
      'vlog-dr init --from-repository s3://backups/orders --new --out new.yaml',
    ],
    options: [
      ['--driver <KIND>', 'native (default) or restate'],
      [
        '--address <URL>',
        'the address of any LogServer, or of any Restate node (port 5122); with --from-repository, ' +
          'of all new Restate nodes, separated by commas',
      ],
      ['--etcd <URL>', 'an address of the etcd that holds its metadata; may be repeated', 'repeat'],
      ['--kubernetes <NAMESPACE>', 'discover the Restate pods in NAMESPACE, or in NAMESPACE/STATEFULSET'],
      ['--kube-context <NAME>', 'with --kubernetes: the kubeconfig context (default: the current one)'],
      ['--server <ID=URL>', 'the address of a LogServer; may be repeated', 'repeat'],
      [
        '--new',
        'describe a new native cluster, from --name, --metastore and --server; with --from-repository, ' +
          'give the recovered configuration a new cluster id',
      ],
      [
        '--location <ID=REGION/ZONE/RACK>',
        'with --new or --from-repository: the location of a LogServer (default: ' +
          'local/z1/r1); may be repeated',
        'repeat',
      ],
      ['--ca-file <FILE>', 'the CA certificates with which to verify the servers'],
      ['--cert-file <FILE>', 'the client certificate'],
      ['--key-file <FILE>', 'the private key of the client certificate'],
      ['--dial <ADVERTISED=URL>', 'the address to dial for an advertised one; may be repeated', 'repeat'],
      ['--name <NAME>', 'the name of the cluster'],
      ['--encrypt', 'create and configure the keys that sign and encrypt the backups; requires --repository'],
      ['--from-repository <URL>', 'recover the configuration that was last backed up to this repository'],
      [
        '--cluster-id <UUID>',
        'the id or Restate fingerprint of the cluster to recover, if the repository holds several',
      ],
      ['--repo-key <KEY>', 'the public key of a signed repository, or the file of its private key'],
      ['--repo-identity <FILE>', 'the age identity of an encrypted repository'],
      ['--repo-endpoint <URL>', 'the address of an S3-compatible store; implies path-style requests'],
      ['--repo-region <REGION>', 'the region of the bucket'],
      [
        '--partition-snapshots <URL>',
        "the nodes' snapshot destination; --repo-endpoint and --repo-region apply to it too",
      ],
      ['--out <FILE>', 'the file to write (default: that of --config, or vlog-dr.yaml)'],
    ],
    optionGroups: [
      ['Native clusters', ['--server', '--new', '--location']],
      [
        'Restate clusters',
        [
          '--etcd',
          '--kubernetes',
          '--kube-context',
          '--cert-file',
          '--key-file',
          '--dial',
          '--partition-snapshots',
        ],
      ],
      ['Recovering a configuration', ['--from-repository', '--cluster-id']],
      [
        'Access to the repository',
        ['--encrypt', '--repo-key', '--repo-identity', '--repo-endpoint', '--repo-region'],
      ],
    ],
    load: async () => (await import('./command.ts')).initCommand,
  },
] as const;
