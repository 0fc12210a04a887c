import { type CommandSpec, type CommandTable, PLAN_OPTIONS } from './cli/app.ts';
import { withEarlierCommands } from './compat/commands.ts';
import { guide } from './guide/options.ts';
import { drill, sandbox } from './lab/options.ts';
import { admit } from './verbs/admit/options.ts';
import type { App } from './verbs/app.ts';
import { assess } from './verbs/assess/options.ts';
import { backup } from './verbs/backup/options.ts';
import { backups } from './verbs/backups/options.ts';
import { fence } from './verbs/fence/options.ts';
import { forceNewCluster } from './verbs/force-new-cluster/options.ts';
import { rebuildMetastore } from './verbs/rebuild-metastore/options.ts';
import { reconfigure } from './verbs/reconfigure/options.ts';
import { repair } from './verbs/repair/options.ts';
import { restore } from './verbs/restore/options.ts';
import { restorePoint } from './verbs/restore-point/options.ts';
import { retire } from './verbs/retire/options.ts';
import { seal } from './verbs/seal/options.ts';
import { verify } from './verbs/verify/options.ts';

const GROUPS: Readonly<Record<string, string>> = {
  log: 'the log itself, for checks and scripts',
  runs: 'journals of what was applied from this machine',
  sandbox: 'a local cluster of real processes to try things on',
  playbook: 'guided recoveries: one for each kind of disaster',
  drill: 'game day: a real cluster, a disaster, the recovery, the checks',
  serve: 'the native servers',
  backups: 'what the repository holds',
  keys: 'who may write evidence that is believed',
  'restore-point': 'one consistent moment of the whole cluster, to come back to when everything is gone',
};

/** What `vlog-dr` alone shows: the commands by what somebody wants. */
const WANTED: readonly (readonly [what: string, commands: readonly string[]])[] = [
  ['See what is wrong', ['guide', 'assess', 'doctor', 'verify']],
  ['Take appends again', ['reconfigure', 'seal', 'admit', 'retire', 'fence']],
  ['Bring back what is lost', ['rebuild-metastore', 'force-new-cluster', 'repair', 'restore']],
  ['Be prepared', ['backup', 'backups', 'restore-point', 'place', 'drill', 'sandbox']],
  ['Go on with what was begun', ['playbook', 'runs', 'apply']],
  ['Use and run it', ['init', 'keys', 'log', 'serve', 'schema', 'completion']],
];

function startText(): string {
  return [
    'Something wrong? `vlog-dr guide`',
    'It looks at your cluster, says what is wrong, and leads you through it.',
    '',
    ...WANTED.map(([what, commands]) => `${what.padEnd(27)}${commands.join(', ')}`),
    '',
    '`vlog-dr COMMAND --help` explains one of them, `vlog-dr --help` lists them all.',
    '',
  ].join('\n');
}

/** All files are read again when they change. */
const SERVING: NonNullable<CommandSpec['options']> = [
  ['--host <HOST>', 'address to listen on (default: 127.0.0.1)'],
  ['--port <PORT>', 'port to listen on (default: a free one)'],
  ['--socket <PATH>', 'a unix socket to listen on instead, for this user alone'],
  ['--tokens <FILE>', 'who may do what: tokens and names of certificates; needed beyond loopback'],
  ['--tls-cert <FILE>', 'certificate chain; needed beyond loopback'],
  ['--tls-key <FILE>', 'its private key'],
  ['--client-ca <FILE>', 'authority of the certificates that clients may show instead of a token'],
];

const OUT = ['--out <FILE>', 'where the private key goes; beside the configuration otherwise'] as const;
const ENCRYPTION = ['--encryption', 'the key that backups are encrypted for, an identity of `age`'] as const;

/** In the order of `--help`. A verb that mends a cluster has its options in its own folder; those of the small commands stand here. */
const COMMANDS: readonly CommandSpec<App>[] = [
  ...assess,
  {
    path: 'init',
    summary: 'write a configuration from what one server knows, asking for the rest',
    options: [
      ['--driver <KIND>', 'native (default) or restate'],
      ['--address <URL>', 'address of any LogServer of the cluster, or of any Restate node (port 5122)'],
      ['--etcd <URL>', 'Restate with its metadata in etcd: its address; may be repeated', 'repeat'],
      ['--server <ID=URL>', 'address of another LogServer; may be repeated', 'repeat'],
      ['--name <NAME>', 'what to call the cluster'],
      ['--from-repository <URL>', 'take the configuration that was backed up there last'],
      ['--cluster-id <UUID>', 'which cluster, where the repository keeps several'],
      ['--repo-key <KEY>', 'the public key of a signed repository, or the file of the private one'],
      ['--repo-identity <FILE>', 'the age identity that opens an encrypted repository'],
      ['--repo-endpoint <URL>', 'address of an S3-compatible store; implies path style'],
      ['--repo-region <REGION>', 'its region'],
      ['--out <FILE>', 'file to write (default: vlog-dr.yaml); never overwritten'],
    ],
    load: async () => (await import('./verbs/init/command.ts')).initCommand,
  },
  {
    path: 'doctor',
    summary: 'check configuration, reachability, credentials, clocks and versions',
    load: async () => (await import('./verbs/doctor/command.ts')).doctorCommand,
  },
  {
    path: 'serve logserver',
    summary: 'run a LogServer in the foreground until it is told to stop',
    options: [
      ['--data-dir <DIR>', 'where it keeps its store'],
      ['--server-id <ID>', 'its name in the cluster'],
      ['--cluster-id <UUID>', 'the cluster that it belongs to'],
      ['--location <REGION/ZONE/RACK>', 'where it stands (default: local/z1/r1)'],
      ['--format', 'write a new store; refused where there is one'],
      ['--peers <FILE>', 'configuration that names the other servers; read again when it changes'],
      ...SERVING,
    ],
    endsItself: true,
    load: async () => (await import('./verbs/serve/command.ts')).serveLogServerCommand,
  },
  {
    path: 'serve metastore',
    summary: 'serve a `file` MetaStore over HTTP until told to stop',
    options: [
      ['--dir <DIR>', 'the directory that holds the registers'],
      ['--cluster-id <UUID>', 'take chains of this cluster only'],
      ...SERVING,
    ],
    endsItself: true,
    load: async () => (await import('./verbs/serve/command.ts')).serveMetaStoreCommand,
  },
  ...backup,
  ...backups,
  ...restorePoint,
  {
    path: 'keys create',
    summary: 'make the key that this cluster signs its backups with, and say how to use it',
    options: [OUT, ENCRYPTION],
    load: async () => (await import('./verbs/keys/create.ts')).keysCreateCommand,
  },
  {
    path: 'keys list',
    summary: 'who signed what is in the repository, and what no trusted key signed',
    load: async () => (await import('./verbs/keys/signers.ts')).keysListCommand,
  },
  {
    path: 'keys rotate',
    summary: 'make the next key, and say in which order it takes over',
    options: [OUT, ENCRYPTION],
    load: async () => (await import('./verbs/keys/create.ts')).keysRotateCommand,
  },
  {
    path: 'keys revoke',
    args: '<KEY>',
    summary:
      'stop trusting a key (or `unsigned`), and keep what it signed until now; without --confirm only say what',
    options: [
      [
        '--stored-before <TIME>',
        'keep only what the repository itself took before this time: a key was stolen then',
      ],
      ['--confirm', 'do it'],
    ],
    load: async () => (await import('./verbs/keys/revoke.ts')).keysRevokeCommand,
  },
  ...verify,
  {
    path: 'place',
    summary: 'which losses of regions, zones and servers are survived, by loglets and by the MetaStore',
    options: [
      [
        '--lose <KIND=NAME>',
        'what if: region=, zone=, rack= or server=NAME[,NAME…]; several are lost at once',
        'repeat',
      ],
      ['--grow-to <N>', 'what if: a MetaStore of so many members, spread over the zones there are'],
    ],
    load: async () => (await import('./verbs/place/command.ts')).placeCommand,
  },
  {
    path: 'log create',
    args: '<LOG>',
    summary: 'make a new log',
    load: async () => (await import('./verbs/log/command.ts')).logCreateCommand,
  },
  {
    path: 'log append',
    args: '<LOG>',
    summary: 'append the lines of stdin, one entry each',
    options: [['--exported', 'the lines are what `log export` has written: append the entries in them']],
    endsItself: true,
    load: async () => (await import('./verbs/log/command.ts')).logAppendCommand,
  },
  {
    path: 'log read',
    args: '<LOG>',
    summary: 'print entries, one per line',
    options: [
      ['--from <POSITION>', 'first position (default: where the log starts)'],
      ['--to <POSITION>', 'first position not to read (default: as far as entries are determined)'],
      ['--limit <N>', 'at most so many entries (with --json 10000 unless told)'],
      ['--positions', 'print each position and a tab before its entry'],
    ],
    load: async () => (await import('./verbs/log/command.ts')).logReadCommand,
  },
  {
    path: 'log export',
    args: '<LOG>',
    summary:
      'write out the entries of a loglet that is not in the chain: the other side of a fork, an abandoned one',
    options: [
      ['--loglet <ID>', 'as `assess` names it'],
      ['--out <FILE>', 'a new file (default: print them)'],
      [
        '--from-data-dir <DIR...>',
        'read data directories of stopped LogServers instead of asking the servers',
      ],
    ],
    load: async () => (await import('./verbs/log/command.ts')).logExportCommand,
  },
  {
    path: 'log dismiss',
    args: '<LOG>',
    summary: 'state that entries which a recovery left out of the log were dealt with; deletes nothing',
    options: [['--loglet <ID>', 'of this loglet only, as `assess` names it'], ...PLAN_OPTIONS],
    load: async () => (await import('./verbs/log/command.ts')).logDismissCommand,
  },
  {
    path: 'log tail',
    args: '<LOG>',
    summary: 'print the position that the next entry will get',
    load: async () => (await import('./verbs/log/command.ts')).logTailCommand,
  },
  {
    path: 'log trim',
    args: '<LOG>',
    summary: 'give up everything below a position, for good; without --apply only say what',
    options: [
      ['--to <POSITION>', 'the first position to keep'],
      ['--apply', 'do it'],
    ],
    load: async () => (await import('./verbs/log/command.ts')).logTrimCommand,
  },
  ...rebuildMetastore,
  ...forceNewCluster,
  ...seal,
  ...reconfigure,
  ...fence,
  ...admit,
  ...retire,
  ...repair,
  ...restore,
  {
    path: 'apply',
    args: '<FILE>',
    summary: 'carry out a plan that was kept with --plan-out',
    load: async () => (await import('./verbs/runs/command.ts')).applyCommand,
  },
  {
    path: 'runs list',
    summary: 'what was applied to this cluster from this machine',
    load: async () => (await import('./verbs/runs/command.ts')).runsListCommand,
  },
  {
    path: 'runs show',
    args: '<ID>',
    summary: 'who applied what, what became of each step, and the plan',
    load: async () => (await import('./verbs/runs/command.ts')).runsShowCommand,
  },
  {
    path: 'runs resume',
    args: '<ID>',
    summary: 'go on with a run that was killed or stopped',
    load: async () => (await import('./verbs/runs/command.ts')).runsResumeCommand,
  },
  ...sandbox,
  ...guide,
  ...drill,
  {
    path: 'schema',
    args: '[NAME...]',
    summary:
      'print the JSON Schema of a `--json` result, or of the configuration (config); without a name, list them',
    load: async () => (await import('./schemas.ts')).schemaCommand,
  },
  {
    path: 'completion',
    args: '<SHELL> [KIND]',
    summary: 'print a completion script for bash, zsh or fish, or the manual (man)',
    load: async () => (await import('./completion.ts')).completionCommand,
  },
];

export const COMMAND_TABLE: CommandTable<App> = {
  commands: withEarlierCommands(COMMANDS),
  groups: GROUPS,
  start: startText(),
};
