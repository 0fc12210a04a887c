import type { CommandTable, Handled } from './cli/app.ts';
import { admit } from './commands/admit/options.ts';
import { assess } from './commands/assess/options.ts';
import { backup } from './commands/backup/options.ts';
import { backups } from './commands/backups/options.ts';
import { doctor } from './commands/doctor/options.ts';
import { emptyNodes } from './commands/empty-nodes/options.ts';
import { fence } from './commands/fence/options.ts';
import { forceNewCluster } from './commands/force-new-cluster/options.ts';
import { history } from './commands/history/options.ts';
import { init } from './commands/init/options.ts';
import { keys } from './commands/keys/options.ts';
import { log } from './commands/log/options.ts';
import { place } from './commands/place/options.ts';
import { rebuildMetastore } from './commands/rebuild-metastore/options.ts';
import { reconfigure } from './commands/reconfigure/options.ts';
import { repair } from './commands/repair/options.ts';
import { restore } from './commands/restore/options.ts';
import { restorePoint } from './commands/restore-point/options.ts';
import { retire } from './commands/retire/options.ts';
import { runs } from './commands/runs/options.ts';
import { seal } from './commands/seal/options.ts';
import { serve } from './commands/serve/options.ts';
import type { App } from './commands/shared/app.ts';
import { standby } from './commands/standby/options.ts';
import { verify } from './commands/verify/options.ts';
import { guide } from './guide/options.ts';
import { drill, sandbox } from './lab/options.ts';

const GROUPS: Readonly<Record<string, string>> = {
  log: 'create, append to, read and trim logs',
  runs: 'list and resume the plans that were applied from this machine',
  sandbox: 'run and break a local cluster for experiments',
  playbook: 'run guided recoveries',
  drill: 'rehearse disasters',
  serve: 'run the servers of a native cluster',
  backups: 'inspect, test and prune backups',
  history: 'look into the past of a Restate cluster',
  standby: 'keep a warm standby of a Restate cluster, and fail over to it',
  keys: 'manage the keys that sign and encrypt backups',
  'restore-point': 'create and inspect consistent moments of the whole cluster',
};

/** The commands grouped by task, as `vlog-dr` shows them in `--help` and when it is run without arguments. */
const TASKS: CommandTable['tasks'] = [
  ['Diagnose', ['guide', 'assess', 'doctor', 'verify']],
  ['Resume appends', ['reconfigure', 'seal', 'admit', 'retire', 'fence']],
  ['Recover the MetaStore', ['rebuild-metastore', 'force-new-cluster']],
  ['Recover lost data', ['repair', 'restore', 'history', 'standby', 'empty-nodes']],
  ['Prepare', ['backup', 'backups', 'restore-point', 'place', 'drill', 'sandbox']],
  ['Run and resume plans', ['playbook', 'runs', 'apply']],
  ['Set up and operate', ['init', 'keys', 'log', 'serve', 'schema', 'completion']],
];

const SUGGESTIONS = new Map([
  ['status', 'assess'],
  ['health', 'assess'],
  ['recover', 'guide'],
  ['backups create', 'backup'],
  ['backup create', 'backup'],
  ['backup status', 'assess'],
  ['backup restore', 'restore'],
  ...backups.map(({ path }) => [path.replace('backups', 'backup'), path] as const),
]);

function startText(): string {
  return [
    'Something wrong? `vlog-dr guide`',
    'It assesses your cluster, and walks you through the recovery.',
    '',
    ...TASKS.map(([what, commands]) => `${what.padEnd(27)}${commands.join(', ')}`),
    '',
    '`vlog-dr COMMAND --help` explains a command; `vlog-dr --help` lists them all.',
    '',
  ].join('\n');
}

/** In the order of the manual. */
const COMMANDS = [
  ...assess,
  ...init,
  ...doctor,
  ...serve,
  ...backup,
  ...backups,
  ...restorePoint,
  ...keys,
  ...verify,
  ...place,
  ...log,
  ...rebuildMetastore,
  ...forceNewCluster,
  ...seal,
  ...reconfigure,
  ...fence,
  ...admit,
  ...retire,
  ...repair,
  ...restore,
  ...history,
  ...standby,
  ...emptyNodes,
  ...runs,
  ...sandbox,
  ...guide,
  ...drill,
  {
    path: 'schema',
    args: '[NAME...]',
    summary: 'print the JSON Schema of a result or of the configuration',
    description:
      "Prints the schema of a command's --json result, or of the configuration file (`config`). " +
      'Without a name, it lists all schemas.',
    examples: ['vlog-dr schema assess', 'vlog-dr schema config > vlog-dr.schema.json'],
    load: async () => (await import('./schemas.ts')).schemaCommand,
  },
  {
    path: 'completion',
    args: '<SHELL> [KIND]',
    summary: 'print a shell completion script or the man page',
    description:
      'SHELL is bash, zsh or fish, or `man` for the man page. ' +
      'The scripts call `completion names KIND` to look up names.',
    examples: ['vlog-dr completion bash > vlog-dr.bash'],
    load: async () => (await import('./completion.ts')).completionCommand,
  },
] as const;

declare module './core/commandPaths.ts' {
  interface Declarations {
    readonly commands: (typeof COMMANDS)[number];
  }
}

export const COMMAND_TABLE: CommandTable<App> = {
  commands: COMMANDS satisfies readonly Handled<App>[],
  groups: GROUPS,
  tasks: TASKS,
  suggestions: SUGGESTIONS,
  start: startText(),
};
