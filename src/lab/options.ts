const DIR = ['--dir <DIR>', 'the directory of the sandbox'] as const;

export const drill = [
  {
    path: 'drill list',
    summary: 'list the drill scenarios',
    description: 'Lists each disaster that can be rehearsed, with the playbook that recovers from it.',
    examples: ['vlog-dr drill list'],
    load: async () => (await import('./drill/commands.ts')).drillListCommand,
  },
  {
    path: 'drill run',
    args: '<SCENARIO>',
    summary: 'rehearse a disaster on a temporary cluster',
    description:
      'Starts a cluster under load, causes the disaster, runs the playbook, ' +
      'and reads every acknowledged entry back. It prints the recovery time (RTO), ' +
      'the loss (RPO) and the verdict. Your own cluster is not involved.',
    examples: ['vlog-dr drill run lost-metastore', 'vlog-dr drill run lost-zone --seed 1 --report drills/'],
    options: [
      ['--report <DIR>', 'save the result and a report in this directory'],
      ['--seed <N>', "the seed for the drill's random choices"],
      ['--metastore <KIND>', 'file (default; builtin for Restate), or etcd with three members'],
      ['--repo <URL>', 'require a snapshot in this repository for every reconfiguration'],
      ['--keep', "keep the cluster's directory"],
    ],
    endsItself: true,
    load: async () => (await import('./drill/commands.ts')).drillRunCommand,
  },
  {
    path: 'drill shadow',
    summary: 'test whether your cluster could be rebuilt now',
    description:
      'Rebuilds the chains from the live LogServers into a temporary MetaStore, ' +
      'and compares them with the real registers. It changes nothing in the cluster.',
    examples: ['vlog-dr drill shadow', 'vlog-dr drill shadow --rehearse-metastore'],
    options: [
      [
        '--rehearse-metastore',
        'rehearse force-new-cluster on a copy of an etcd or ZooKeeper member, and check the hosts',
      ],
    ],
    load: async () => (await import('./drill/commands.ts')).drillShadowCommand,
  },
] as const;

/** Defines a subcommand that applies one action to selected processes of a sandbox. */
function onMembers<Verb extends 'kill' | 'pause' | 'resume' | 'start' | 'wipe'>(
  verb: Verb,
  summary: string,
  description: string,
) {
  return {
    path: `sandbox ${verb}`,
    args: '[ID...]',
    summary,
    description,
    examples: [`vlog-dr sandbox ${verb} s1 s2 --dir lab`],
    options: [DIR, ['--zone <ZONE>', 'all LogServers of this zone']],
    load: async () => (await import('./sandbox/commands.ts'))[verb],
  } as const;
}

export const sandbox = [
  {
    path: 'sandbox up',
    summary: 'start a local cluster in the background',
    description:
      'Starts real server processes on this machine, and writes DIR/vlog-dr.yaml. ' +
      'Pass that file to any other command with --config.',
    examples: ['vlog-dr sandbox up --dir lab', 'vlog-dr sandbox up --dir lab --driver restate --logs 3'],
    options: [
      ['--dir <DIR>', 'the directory of the sandbox; created if necessary'],
      ['--driver <KIND>', 'native (default), or restate for real Restate nodes with test services'],
      ['--servers <N>', 'the number of LogServers (default: 5) or Restate nodes (default: 3)'],
      ['--zones <N>', 'the number of zones to spread the servers over (default: 1)'],
      ['--logs <N>', 'the number of logs to create (default: 1); use 0 to restore into the sandbox'],
      ['--durability <POLICY>', 'all, majority, count:K, spread:zone=Z,copies=K (default: all)'],
      ['--nodeset-size <N>', 'the number of servers of each loglet (default: 3)'],
      [
        '--min-nodeset-size <N>',
        'the minimum size of a new loglet (default: a majority of all servers, at most --nodeset-size)',
      ],
      ['--metastore <KIND>', 'file (default; builtin for Restate), or etcd or zookeeper with three members'],
      ['--zookeeper', 'start a ZooKeeper ensemble (zk1 to zk3) for ZooKeeper loglets'],
      ['--metadata-nodes <N>', 'Restate: the number of dedicated metadata nodes'],
      ['--repo <URL>', 'the backup repository: s3://, gs://, az:// or file:///'],
      ['--repo-mode <MODE>', 'required, best-effort (default) or off'],
      ['--repo-endpoint <URL>', 'the address of an S3-compatible store; implies path-style requests'],
      ['--repo-region <REGION>', 'the region of the bucket'],
    ],
    endsItself: true,
    load: async () => (await import('./sandbox/commands.ts')).sandboxUpCommand,
  },
  {
    path: 'sandbox status',
    summary: "list the sandbox's processes",
    description: 'Shows the state, address, pid and data directory of each process.',
    examples: ['vlog-dr sandbox status --dir lab'],
    options: [DIR],
    load: async () => (await import('./sandbox/commands.ts')).status,
  },
  {
    path: 'sandbox load',
    summary: 'append test entries, and record the acknowledged ones',
    description:
      'Appends numbered entries, and records each acknowledgement in DIR/acked.jsonl for ' +
      '`verify --acked`. On Restate, it calls the test services instead.',
    examples: ['vlog-dr sandbox load --dir lab --entries 2000 --reconfigure-every 500'],
    options: [
      DIR,
      ['--log <LOG>', 'the log to append to (default: 1)'],
      ['--entries <N>', 'the number of entries (default: 1000)'],
      ['--size <BYTES>', 'the size of each entry (default: 100)'],
      ['--reconfigure-every <N>', 'start a new loglet after every N entries'],
      ['--forever', 'keep appending until interrupted'],
      ['--bank', 'Restate: make payments between partitions instead of adding to counters'],
      ['--check', 'Restate: compare the counters, or the bank, with the acknowledged calls'],
    ],
    endsItself: true,
    load: async () => (await import('./sandbox/commands.ts')).sandboxLoadCommand,
  },
  onMembers(
    'kill',
    'kill processes with SIGKILL',
    'Simulates a crash. The data is kept, and `sandbox start` restarts the processes.',
  ),
  onMembers(
    'pause',
    'freeze processes with SIGSTOP',
    'Simulates a hang. The processes keep their connections but do not respond.',
  ),
  onMembers(
    'resume',
    'resume paused processes with SIGCONT',
    'The processes continue from where `sandbox pause` froze them.',
  ),
  onMembers(
    'start',
    'restart stopped processes',
    'Each process uses its previous address. A wiped LogServer gets a new store, which you must admit.',
  ),
  {
    path: 'sandbox replace',
    args: '<ID> <NEW>',
    summary: 'Restate: destroy a node, and start an empty one with a new name',
    description: 'Simulates the permanent loss of a node and the arrival of its replacement.',
    examples: ['vlog-dr sandbox replace n3 n4 --dir lab'],
    options: [DIR],
    load: async () => (await import('./sandbox/commands.ts')).replace,
  },
  onMembers('wipe', 'kill processes and delete their data', 'Simulates the loss of a disk.'),
  {
    path: 'sandbox lose-metastore',
    summary: 'kill the MetaStore and delete its data',
    description:
      'By default, it then starts an empty MetaStore at the same address, as an orchestrator would.',
    examples: ['vlog-dr sandbox lose-metastore --dir lab'],
    options: [
      DIR,
      ['--stay-down', 'do not start an empty MetaStore'],
      ['--keep <N>', 'leave N members running with their data (default: 0)'],
      ['--restore-copy', 'restart the MetaStore from the copy that `copy-metastore` made'],
    ],
    load: async () => (await import('./sandbox/commands.ts')).lose,
  },
  {
    path: 'sandbox copy-metastore',
    summary: "copy the MetaStore's registers",
    description:
      'Saves a copy that `lose-metastore --restore-copy` can restore as an old backup. ' +
      'With --serve, the copy runs as a second control plane.',
    examples: ['vlog-dr sandbox copy-metastore --dir lab'],
    options: [DIR, ['--serve', 'serve the copy at its own address, with its own configuration']],
    load: async () => (await import('./sandbox/commands.ts')).copy,
  },
  {
    path: 'sandbox corrupt',
    args: '<ID>',
    summary: "damage entries on a LogServer's disk",
    description:
      'Flips bits in stored entries, as a bad disk would. `verify` finds the damage, and `repair` fixes it.',
    examples: ['vlog-dr sandbox corrupt s1 --entries 3 --dir lab'],
    options: [
      DIR,
      ['--log <LOG>', 'the log to damage (default: 1)'],
      ['--entries <N>', 'the number of entries, starting with the oldest (default: 1)'],
    ],
    load: async () => (await import('./sandbox/commands.ts')).corrupt,
  },
  {
    path: 'sandbox strand',
    summary: 'leave a reconfiguration unfinished',
    description:
      'Seals the last loglet without installing a successor, as if a client had crashed at that step.',
    examples: ['vlog-dr sandbox strand --dir lab'],
    options: [DIR, ['--log <LOG>', 'the log to seal (default: 1)']],
    load: async () => (await import('./sandbox/commands.ts')).strand,
  },
  {
    path: 'sandbox down',
    summary: 'stop the sandbox',
    description: 'Stops all its processes. The data is kept unless you pass --delete.',
    examples: ['vlog-dr sandbox down --dir lab --delete'],
    options: [DIR, ['--delete', 'also delete the directory']],
    load: async () => (await import('./sandbox/commands.ts')).down,
  },
] as const;
