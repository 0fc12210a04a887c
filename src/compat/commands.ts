import type { Command, CommandSpec, Handled } from '../cli/app.ts';
import type { OptionName } from '../cli/declarations.ts';
import type { CommandPath } from '../core/commandPaths.ts';
import { OFFER_LOST } from '../guide/earlierPlaybooks.ts';
import type { App } from '../verbs/app.ts';

/**
 * The commands and flags of earlier releases. They are hidden from the help, and most print one line about
 * their replacement. Like the main table, this file loads a command's code only when that command runs.
 */

interface Extension<Path extends CommandPath> {
  /** The current command runs as it is, and no more code is loaded, unless one of these options is given. */
  readonly onlyWith?: readonly OptionName<Path>[];
  readonly load: () => Promise<(current: Command<App>) => Command<App, Path>>;
}

const LOST = ['--lost <NODE>', 'Restate: a node that is permanently lost', 'repeat', 'restate'] as const;
const ASK_FOR_LOST = [
  OFFER_LOST,
  'Restate: if the log cannot be sealed, plan to give up the unreachable nodes',
  'restate',
] as const;

const TWO_PERSON = ['--two-person', 'a second person approves every plan'] as const;

const CONFIRM = ['--confirm', 'the old name of --apply'] as const;

const HIDDEN_OPTIONS = [
  { path: 'backup', options: [['--keep-points-for <TIME>', 'the old name of --retention']] },
  { path: 'backups prune', options: [CONFIRM] },
  { path: 'drill run', options: [['--repeat <N>', 'run the drill this many times, with consecutive seeds']] },
  { path: 'guide', options: [TWO_PERSON] },
  { path: 'keys revoke', options: [CONFIRM] },
  { path: 'playbook report', options: [['--format <FORMAT>', 'md (default) or html']] },
  { path: 'playbook run', options: [TWO_PERSON] },
  {
    path: 'reconfigure',
    options: [
      LOST,
      [
        '--accept-loss <LOG>',
        'Restate: continue without records that only lost nodes may have',
        'repeat',
        'restate',
      ],
      ASK_FOR_LOST,
    ],
  },
  { path: 'runs show', options: [['--format <FORMAT>', 'text (default), md or html']] },
  { path: 'seal', options: [LOST, ASK_FOR_LOST] },
  { path: 'serve logserver', options: [['--ca <FILE>', 'has no effect']] },
] as const;

const confirm = {
  onlyWith: ['confirm'],
  load: async () => (await import('./renamedFlags.ts')).withConfirm,
} as const;
const planFields = {
  onlyWith: ['json'],
  load: async () => (await import('./planFields.ts')).withPlanFields,
} as const;
const twoPerson = {
  onlyWith: ['twoPerson'],
  load: async () => (await import('./twoPerson.ts')).withTwoPersonNotice,
} as const;
const lostNodes = {
  onlyWith: ['lost', 'acceptLoss', 'offerLost'],
  load: async () => (await import('./restate/lostNodes.ts')).withLostNodes,
} as const;

const EXTENSIONS: { readonly [Path in CommandPath]?: Extension<Path> } = {
  apply: planFields,
  assess: { onlyWith: ['json'], load: async () => (await import('./restate/assess.ts')).withAssessFields },
  backup: { load: async () => (await import('./backup.ts')).withEarlierBackup },
  'backups list': { load: async () => (await import('./backup.ts')).withEarlierList },
  'backups prune': confirm,
  'drill run': {
    onlyWith: ['repeat', 'report'],
    load: async () => (await import('./drills/repeat.ts')).withRepeatAndRecords,
  },
  'force-new-cluster': planFields,
  guide: twoPerson,
  'keys revoke': confirm,
  'playbook report': {
    onlyWith: ['format'],
    load: async () => (await import('./reports.ts')).withPlaybookReportFormat,
  },
  'playbook run': twoPerson,
  'rebuild-metastore': planFields,
  reconfigure: lostNodes,
  'runs resume': planFields,
  'runs show': { onlyWith: ['format'], load: async () => (await import('./reports.ts')).withRunReportFormat },
  'sandbox load': { load: async () => (await import('./ignoredFlags.ts')).withNativeLoadFlags },
  seal: lostNodes,
  'serve logserver': { onlyWith: ['ca'], load: async () => (await import('./ignoredFlags.ts')).withCaNotice },
  verify: { onlyWith: ['json'], load: async () => (await import('./restate/verify.ts')).withVerifyFields },
};

const HIDDEN_COMMANDS = [
  {
    path: 'playbook approve',
    args: '<FILE>',
    summary: 'review a plan as the second person, and print the code that approves it',
    hidden: true,
    load: async () => (await import('./twoPerson.ts')).approveCommand,
  },
  {
    path: 'drill trend',
    args: '<DIR>',
    summary: 'recovery times and losses of all drills that were recorded in a directory',
    options: [['--html <FILE>', 'also write the result to a new HTML file']],
    hidden: true,
    load: async () => (await import('./drills/commands.ts')).trendCommand,
  },
  {
    path: 'drill verify-records',
    args: '<DIR>',
    summary: 'check that the records of drills are unchanged and that none is missing',
    hidden: true,
    load: async () => (await import('./drills/commands.ts')).verifyRecordsCommand,
  },
] as const;

declare module '../core/commandPaths.ts' {
  interface Declarations {
    readonly earlier: (typeof HIDDEN_OPTIONS | typeof HIDDEN_COMMANDS)[number];
  }
}

export function withEarlierCommands(commands: readonly Handled<App>[]): CommandSpec<App>[] {
  return [...commands.map(extend), ...HIDDEN_COMMANDS];
}

function extend(spec: Handled<App>): CommandSpec<App> {
  const extension = EXTENSIONS[spec.path];
  if (extension === undefined) return spec;
  const { onlyWith, load } = extension;
  const command: Command<App, never> = async (app, args, options) => {
    // The table gives each wrapper the options of the command that it wraps.
    const current = (await spec.load()) as Command<App>;
    const isNeeded = onlyWith === undefined || options.has(...onlyWith);
    return await (isNeeded ? (await load())(current) : current)(app, args, options);
  };
  const hiddenOptions = HIDDEN_OPTIONS.find(({ path }) => path === spec.path)?.options ?? [];
  return { ...spec, hiddenOptions, load: async () => command };
}
