import type { CommandSpec } from '../cli/app.ts';
import type { App } from '../verbs/app.ts';

export const drill: readonly CommandSpec<App>[] = [
  {
    path: 'drill list',
    summary: 'the disasters that can be tried',
    load: async () => (await import('./drill/commands.ts')).drillListCommand,
  },
  {
    path: 'drill run',
    args: '<SCENARIO>',
    summary: 'a real cluster, a disaster, the recovery, the checks; prints RTO, RPO and verdict',
    options: [
      ['--report <DIR>', 'keep the result and a report there'],
      ['--seed <N>', 'what varies is varied the same way again'],
      ['--metastore <KIND>', 'file (default; builtin for Restate) or etcd: three real members'],
      ['--repo <URL>', 'with a backup repository, in the path of every reconfiguration'],
      ['--keep', 'keep the directory of the cluster'],
    ],
    endsItself: true,
    load: async () => (await import('./drill/commands.ts')).drillRunCommand,
  },
  {
    path: 'drill shadow',
    summary: 'what a rebuild of this cluster would make now, beside it and without touching it',
    load: async () => (await import('./drill/commands.ts')).drillShadowCommand,
  },
];

/** A verb that does one thing to some processes of a sandbox. */
function onMembers(verb: 'kill' | 'pause' | 'resume' | 'start' | 'wipe', summary: string): CommandSpec<App> {
  return {
    path: `sandbox ${verb}`,
    args: '[ID...]',
    summary,
    options: [
      ['--dir <DIR>', 'the sandbox'],
      ['--zone <ZONE>', 'all LogServers of this zone'],
    ],
    load: async () => (await import('./sandbox/commands.ts'))[verb],
  };
}

export const sandbox: readonly CommandSpec<App>[] = [
  {
    path: 'sandbox up',
    summary: 'start a cluster of real processes on this machine, in the background',
    options: [
      ['--dir <DIR>', 'where it lives; made if it is not there'],
      [
        '--driver <KIND>',
        'native (default) or restate: real Restate nodes, with counters and a bank deployed',
      ],
      ['--servers <N>', 'LogServers (default: 5), or Restate nodes (default: 3)'],
      ['--zones <N>', 'zones that they are spread over (default: 1)'],
      ['--logs <N>', 'logs to create (default: 1); 0 to restore others into it'],
      ['--durability <POLICY>', 'all, majority, count:K, spread:zone=Z,copies=K (default: all)'],
      ['--nodeset-size <N>', 'servers of one loglet (default: 3)'],
      [
        '--min-nodeset-size <N>',
        'the fewest that a successor may have (default: a majority of all servers, at most the nodeset)',
      ],
      ['--metastore <KIND>', 'file (default; builtin for Restate) or etcd: three real members'],
      ['--metadata-nodes <N>', 'Restate: so many nodes that hold its own metadata store and nothing else'],
      ['--repo <URL>', 'backup repository: file:///dir or s3://bucket/prefix'],
      ['--repo-mode <MODE>', 'required, best-effort (default) or off'],
      ['--repo-endpoint <URL>', 'address of an S3-compatible store; implies path style'],
      ['--repo-region <REGION>', 'its region'],
    ],
    endsItself: true,
    load: async () => (await import('./sandbox/commands.ts')).sandboxUpCommand,
  },
  {
    path: 'sandbox status',
    summary: 'which processes run, where, with which pids',
    options: [['--dir <DIR>', 'the sandbox']],
    load: async () => (await import('./sandbox/commands.ts')).status,
  },
  {
    path: 'sandbox load',
    summary: 'append numbered entries and record the acknowledged ones in DIR/acked.jsonl',
    options: [
      ['--dir <DIR>', 'the sandbox'],
      ['--log <LOG>', 'which log (default: 1)'],
      ['--entries <N>', 'how many (default: 1000)'],
      ['--size <BYTES>', 'size of each (default: 100)'],
      ['--reconfigure-every <N>', 'make a new loglet after so many entries'],
      ['--forever', 'until killed or interrupted'],
      ['--bank', 'Restate: make payments between partitions instead of adding to counters'],
      ['--check', 'Restate: compare the counters, or the bank, with what the callers were told'],
    ],
    endsItself: true,
    load: async () => (await import('./sandbox/commands.ts')).sandboxLoadCommand,
  },
  onMembers('kill', 'kill processes with SIGKILL'),
  onMembers('pause', 'stop processes with SIGSTOP: they keep their connections and answer nothing'),
  onMembers('resume', 'let paused processes go on (SIGCONT)'),
  onMembers('start', 'start stopped processes on the addresses they had'),
  {
    path: 'sandbox replace',
    args: '<ID> <NEW>',
    summary: 'Restate: a node is gone for good, and an empty one with a new name is started for it',
    options: [['--dir <DIR>', 'the sandbox']],
    load: async () => (await import('./sandbox/commands.ts')).replace,
  },
  onMembers('wipe', 'kill processes and delete their data, as a replaced disk would'),
  {
    path: 'sandbox lose-metastore',
    summary: 'kill the MetaStore, delete its data, start an empty one on the same address',
    options: [
      ['--dir <DIR>', 'the sandbox'],
      ['--stay-down', 'start none'],
      ['--keep <N>', 'so many members go on with their data (default: 0)'],
      ['--restore-copy', 'it comes back as old as the copy made by `copy-metastore`'],
    ],
    load: async () => (await import('./sandbox/commands.ts')).lose,
  },
  {
    path: 'sandbox copy-metastore',
    summary: 'put a copy of the registers aside, as an old backup; or serve it as a second control plane',
    options: [
      ['--dir <DIR>', 'the sandbox'],
      ['--serve', 'on an address of its own, with a configuration of its own'],
    ],
    load: async () => (await import('./sandbox/commands.ts')).copy,
  },
  {
    path: 'sandbox corrupt',
    args: '<ID>',
    summary: 'flip bits in entries on the disk of a LogServer, as a bad disk would',
    options: [
      ['--dir <DIR>', 'the sandbox'],
      ['--log <LOG>', 'which log (default: 1)'],
      ['--entries <N>', 'how many, the oldest first (default: 1)'],
    ],
    load: async () => (await import('./sandbox/commands.ts')).corrupt,
  },
  {
    path: 'sandbox strand',
    summary: 'leave a reconfiguration half done: the last loglet sealed, its successor not installed',
    options: [
      ['--dir <DIR>', 'the sandbox'],
      ['--log <LOG>', 'which log (default: 1)'],
    ],
    load: async () => (await import('./sandbox/commands.ts')).strand,
  },
  {
    path: 'sandbox down',
    summary: 'stop everything; data stays',
    options: [
      ['--dir <DIR>', 'the sandbox'],
      ['--delete', 'delete the directory too'],
    ],
    load: async () => (await import('./sandbox/commands.ts')).down,
  },
];
