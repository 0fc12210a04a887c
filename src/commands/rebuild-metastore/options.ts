import { PLAN_OPTIONS } from '../../cli/app.ts';
import { BY_ENGINE } from '../../cli/optionGroups.ts';

export const rebuildMetastore = [
  {
    path: 'rebuild-metastore',
    summary: 'rebuild lost or outdated chains from the surviving servers and backups',
    description:
      'Collects evidence from the servers, the repository and cached chains, ' +
      'and prints a plan with a verdict for each log: proven, unproven or contradiction. ' +
      'With --apply, it fences the old MetaStore, writes the chains, and reads them back. ' +
      'Each risk needs its own consent flag, which the plan names.',
    examples: [
      'vlog-dr rebuild-metastore --from-loglets',
      'vlog-dr rebuild-metastore --from-loglets --apply',
    ],
    options: [
      ['--from-loglets', 'query the LogServers (always done)'],
      [
        '--from-backup [ID...]',
        'read the repository (done by default); an ID from `backups list` adds that snapshot',
      ],
      ['--no-backup', 'do not read the repository'],
      [
        '--from-caches <FILE...>',
        'chains cached by clients on other machines: files or directories',
        'native',
      ],
      ['--from-metastore <DIR|URL...>', 'surviving members or copies of the lost MetaStore', 'native'],
      [
        '--from-data-dir <DIR...>',
        "data directories of dead LogServers, or copies of Restate nodes' directories; they are only read",
      ],
      ['--into <URL|DIR>', 'write to this MetaStore instead of the configured one', 'native'],
      [
        '--replication <COPIES>',
        'the replication of logs that no register describes, such as "{node: 2}"',
        'restate',
      ],
      ['--features <LIST>', 'the features of the cluster, or `none`, if no register survives', 'restate'],
      ['--partitions <N>', 'the number of partitions, if no register survives', 'restate'],
      ['--without-silent', 'continue without the unreachable nodes, if most nodes are lost', 'restate'],
      [
        '--lost <NODE>',
        'declare a node permanently lost, and give up the records that only it held',
        'repeat',
        'restate',
      ],
      [
        '--producers-stopped',
        'confirm that the clients of the ingestion API are stopped until you rewind them',
        'restate',
      ],
      ['--node <NAME=ID>', 'the id of a node, if no surviving data contains it', 'repeat', 'restate'],
      [
        '--check-entries <SECONDS>',
        'how long each server checks its entries for damage (default: 10; 0 skips the check)',
        'native',
      ],
      [
        '--accept-loss <LOG...>',
        'give up entries that only unreachable servers may have, in these logs or in `all`; on Restate, also `deployments` or `rules`',
      ],
      ['--accept-unproven <LOG...>', 'apply an unproven plan for these logs or Restate nodes, or for `all`'],
      [
        '--choose-side <LOG=LOGLET...>',
        'keep the side of a fork that contains this loglet, and write the other side to a file',
        'native',
      ],
      [
        '--reconfigure',
        'also move each rebuilt log to a new loglet, to show that reconfiguration works',
        'native',
      ],
      ['--old-metastore-destroyed', 'confirm that the old MetaStore can no longer accept writes'],
      [
        '--repository-destroyed',
        'confirm that the repository that a log requires is permanently lost',
        'native',
      ],
      ...PLAN_OPTIONS,
    ],
    optionGroups: BY_ENGINE,
    load: async () => (await import('./command.ts')).rebuildMetastoreCommand,
  },
] as const;
