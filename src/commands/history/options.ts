export const history = [
  {
    path: 'history query',
    args: '[SQL]',
    summary: 'run SQL on a past moment of a Restate cluster',
    description:
      'Loads the moment from the repository into a temporary node, which never calls a deployment. ' +
      'Without SQL, it prints the address of that node and keeps it running until it is interrupted.',
    examples: [
      `vlog-dr history query --at "1 hour ago" "SELECT service_key, value_utf8 FROM state WHERE service_name = 'cart'"`,
      'vlog-dr history query --at nightly --format csv "SELECT * FROM sys_invocation_status"',
      'vlog-dr history query --at 2026-03-01T14:05:00Z',
    ],
    options: [
      ['--at <MOMENT>', 'a time such as "10 minutes ago", a restore point, or `latest`'],
      ['--format <FORMAT>', '`table`, `json` or `csv` (default: table)'],
      ['--nearest-proven', 'use the latest cut up to that time that is proven consistent'],
    ],
    endsItself: true,
    load: async () => (await import('./query.ts')).queryCommand,
  },
  {
    path: 'history diff',
    summary: 'list the objects of a Restate service whose state has changed',
    description:
      'Compares the state of a virtual object or workflow at a past moment with its state in the ' +
      'running cluster, or at a later moment. It prints both values of everything that differs.',
    examples: [
      'vlog-dr history diff --service cart --from "1 hour ago"',
      'vlog-dr history diff --service cart --from nightly --to 2026-03-01T14:05:00Z --handler merge',
    ],
    options: [
      ['--service <NAME>', 'the virtual object or workflow'],
      ['--from <MOMENT>', 'a time such as "10 minutes ago", a restore point, or `latest`'],
      ['--to <MOMENT>', 'the moment to compare with (default: the running cluster)'],
      ['--key <KEY>', 'compare only this object', 'repeat'],
      ['--keys-from <FILE>', 'compare only the objects in this file'],
      ['--scope <SCOPE>', 'the scope of the objects (default: all scopes, or none for --key)'],
      ['--handler <NAME>', 'list only the objects that this handler wrote to', 'repeat'],
      ['--deployment <ID>', 'list only the objects that this deployment, or ID@PERIOD, wrote to', 'repeat'],
    ],
    load: async () => (await import('./diff.ts')).diffCommand,
  },
  {
    path: 'history show',
    args: '<SERVICE> <KEY>',
    summary: 'list the calls and state changes of one Restate object',
    description:
      'Reads the record archive, and needs neither the cluster nor a temporary node. ' +
      'Use it to find the moment at which an object was damaged.',
    examples: ['vlog-dr history show cart alice', 'vlog-dr history show cart alice --from "2 hours ago"'],
    options: [
      ['--from <MOMENT>', 'begin at this time or restore point (default: the start of the archive)'],
      ['--to <MOMENT>', 'end at this time or restore point (default: the end of the archive)'],
      ['--scope <SCOPE>', 'the scope of the object'],
      ['--limit <N>', 'list only the last N events (default: 1000)'],
    ],
    load: async () => (await import('./show.ts')).showCommand,
  },
] as const;
