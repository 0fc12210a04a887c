import type { Command, CommandSpec } from '../cli/app.ts';
import type { Options } from '../cli/options.ts';
import { OFFER_LOST } from '../guide/earlierPlaybooks.ts';
import type { App } from '../verbs/app.ts';
import type { Wrapper } from './wrapper.ts';

/**
 * The commands and flags of earlier releases. They are hidden from the help, and each prints one line about its replacement.
 * Like the main table, this file loads a command's code only when that command runs.
 */

interface Extension {
  readonly hiddenOptions?: CommandSpec['options'];
  /** If this returns false, the current command runs as it is and no more code is loaded. */
  readonly isNeeded: (app: App, options: Options) => boolean;
  readonly load: () => Promise<Wrapper>;
}

const always = () => true;
const isJson = (app: App) => app.flags.json;
const isGiven = (name: string) => (_: App, options: Options) =>
  options.flag(name) || options.texts(name).length > 0;

const LOST = ['--lost <NODE>', 'Restate: a node that is permanently lost', 'repeat'] as const;
const ASK_FOR_LOST = [
  OFFER_LOST,
  'Restate: if the log cannot be sealed, plan to give up the unreachable nodes',
] as const;

const planFields: Extension = {
  isNeeded: isJson,
  load: async () => (await import('./planFields.ts')).withPlanFields,
};
const twoPerson: Extension = {
  hiddenOptions: [['--two-person', 'a second person approves every plan']],
  isNeeded: isGiven('twoPerson'),
  load: async () => (await import('./twoPerson.ts')).withTwoPersonNotice,
};
const lostNodes = {
  isNeeded: (app, options) => ['lost', 'acceptLoss', 'offerLost'].some((name) => isGiven(name)(app, options)),
  load: async () => (await import('./restate/lostNodes.ts')).withLostNodes,
} satisfies Extension;

const EXTENSIONS: Readonly<Record<string, Extension>> = {
  apply: planFields,
  assess: { isNeeded: isJson, load: async () => (await import('./restate/assess.ts')).withAssessFields },
  backup: { isNeeded: always, load: async () => (await import('./backup.ts')).withEarlierBackup },
  'backups list': { isNeeded: always, load: async () => (await import('./backup.ts')).withEarlierList },
  'drill run': {
    hiddenOptions: [['--repeat <N>', 'run the drill this many times, with consecutive seeds']],
    isNeeded: (app, options) => isGiven('repeat')(app, options) || isGiven('report')(app, options),
    load: async () => (await import('./drills/repeat.ts')).withRepeatAndRecords,
  },
  'force-new-cluster': planFields,
  guide: twoPerson,
  'playbook report': {
    hiddenOptions: [['--format <FORMAT>', 'md (default) or html']],
    isNeeded: isGiven('format'),
    load: async () => (await import('./reports.ts')).withPlaybookReportFormat,
  },
  'playbook run': twoPerson,
  'rebuild-metastore': planFields,
  reconfigure: {
    ...lostNodes,
    hiddenOptions: [
      LOST,
      ['--accept-loss <LOG>', 'Restate: continue without records that only lost nodes may have', 'repeat'],
      ASK_FOR_LOST,
    ],
  },
  'runs resume': planFields,
  'runs show': {
    hiddenOptions: [['--format <FORMAT>', 'text (default), md or html']],
    isNeeded: isGiven('format'),
    load: async () => (await import('./reports.ts')).withRunReportFormat,
  },
  'sandbox load': {
    isNeeded: always,
    load: async () => (await import('./ignoredFlags.ts')).withNativeLoadFlags,
  },
  seal: { ...lostNodes, hiddenOptions: [LOST, ASK_FOR_LOST] },
  'serve logserver': {
    hiddenOptions: [['--ca <FILE>', 'has no effect']],
    isNeeded: isGiven('ca'),
    load: async () => (await import('./ignoredFlags.ts')).withCaNotice,
  },
  verify: { isNeeded: isJson, load: async () => (await import('./restate/verify.ts')).withVerifyFields },
};

const HIDDEN_COMMANDS: readonly CommandSpec<App>[] = [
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
];

export function withEarlierCommands(commands: readonly CommandSpec<App>[]): CommandSpec<App>[] {
  return [...commands.map(extend), ...HIDDEN_COMMANDS];
}

function extend(spec: CommandSpec<App>): CommandSpec<App> {
  const extension = EXTENSIONS[spec.path];
  if (extension === undefined) return spec;
  const { hiddenOptions = [], isNeeded, load } = extension;
  const command: Command<App> = async (app, args, options) => {
    const current = await spec.load();
    return await (isNeeded(app, options) ? (await load())(current) : current)(app, args, options);
  };
  return { ...spec, hiddenOptions, load: async () => command };
}
