import { PLAN_OPTIONS } from '../../cli/app.ts';
import { BY_ENGINE } from '../../cli/optionGroups.ts';

export const repair = [
  {
    path: 'repair',
    summary: 'restore missing and damaged copies',
    description:
      'Completes under-replicated segments and replaces damaged entries from intact copies, ' +
      'while appends continue. Segments on fewer servers than `nodesetSize` get more copies, and a log whose ' +
      'last loglet has too few servers is reconfigured first. It also copies restored segments from the repository to the LogServers. ' +
      'It waits for unreachable servers unless you name them with --replace. ' +
      'Without --apply, it only prints the plan.',
    examples: ['vlog-dr repair --apply', 'vlog-dr repair --replace s3 --bandwidth 50 --apply'],
    options: [
      [
        '--replace <A,…>',
        "recreate these servers' copies on other servers, even if they may return",
        'repeat',
      ],
      [
        '--replication <COPIES>',
        'the replication of logs and partitions, such as "{node: 2}" (default: ' +
          'the most that the cluster has had or its nodes ask for)',
        'restate',
      ],
      [
        '--remove <A,…>',
        'remove these nodes from the cluster; running nodes are drained and stopped first',
        'repeat',
        'restate',
      ],
      [
        '--rejoin <A,…>',
        'let these stopped nodes join again under their names, with empty directories',
        'repeat',
        'restate',
      ],
      [
        '--readmit <A,…>',
        'start these nodes with their own data, after they were wrongly marked as having lost it',
        'repeat',
        'restate',
      ],
      [
        '--accept-unproven <NODE>',
        'with --readmit: confirm that this node has the directory that it last ran with, not an older copy',
        'repeat',
        'restate',
      ],
      ['--restart <A,…>', 'restart these nodes, such as after freeing a full disk', 'repeat', 'restate'],
      [
        '--reset-partitions <A,…>',
        "rebuild these nodes' partition stores from snapshots and logs",
        'repeat',
        'restate',
      ],
      ['--bandwidth <MIB>', 'copy at most this many MiB per second, or at a rate such as 50MB/s', 'native'],
      ...PLAN_OPTIONS,
    ],
    optionGroups: BY_ENGINE,
    load: async () => (await import('./command.ts')).repairCommand,
  },
] as const;
