import { PLAN_OPTIONS } from '../../cli/app.ts';

export const emptyNodes = [
  {
    path: 'empty-nodes',
    summary: 'move the data of Restate nodes aside, so that a restore can use them',
    description:
      'A restore from the repository needs empty nodes. This command stops the nodes, moves their data into a ' +
      'subdirectory, and starts them again. It deletes nothing. It is meant for nodes that have provisioned ' +
      'themselves on new disks, for the survivors of a lost majority, and for a cluster whose partition or rebuild has stopped. ' +
      'The survivors first add their newest records to the archive, even if they have been restarted. ' +
      'It refuses any other cluster that has its data. ' +
      'Without --apply, it only prints the plan, which says what each node holds.',
    examples: ['vlog-dr empty-nodes', 'vlog-dr empty-nodes --set-aside n1 --apply'],
    options: [
      ['--set-aside <NODE>', "consent to moving this node's data aside; may be repeated", 'repeat'],
      [
        '--accept-loss <WHAT>',
        'give up the records of this log or node that cannot be archived; may be repeated',
        'repeat',
      ],
      ...PLAN_OPTIONS,
    ],
    load: async () => (await import('./command.ts')).emptyNodesCommand,
  },
] as const;
