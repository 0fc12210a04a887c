import type { Cli } from '../../cli/app.ts';
import type { OptionName } from '../../cli/declarations.ts';
import { type Options, toFlag } from '../../cli/options.ts';
import { usageError } from '../../core/errors.ts';
import { type ServerId, serverId } from '../../core/ids.ts';

/** The ways in which `init` finds out about a cluster. A recovery has a mode for each engine. */
export type InitMode = 'native' | 'new' | 'restate' | 'kubernetes' | 'recover native' | 'recover restate';

const RECOVER = ['recover native', 'recover restate'] as const;
const NATIVE = ['native', 'new', 'recover native'] as const;
const DIALLED_RESTATE = ['restate', 'recover restate'] as const;
const RESTATE = [...DIALLED_RESTATE, 'kubernetes'] as const;

/**
 * The modes in which each flag has an effect, and why it has none in the others. Unlisted flags apply to
 * every mode.
 */
const APPLIES: readonly (readonly [OptionName<'init'>, modes: readonly InitMode[], otherwise: string])[] = [
  [
    'address',
    ['native', ...DIALLED_RESTATE],
    'cannot be combined with --new or --kubernetes, or with --from-repository for a native cluster',
  ],
  ['etcd', RESTATE, 'applies only to Restate; use --metastore'],
  ['kubeContext', ['kubernetes'], 'requires --kubernetes'],
  ['server', NATIVE, 'applies only to native clusters'],
  ['metastore', NATIVE, 'applies only to native clusters; use --etcd'],
  ['tokenFile', NATIVE, 'applies only to native clusters'],
  ['location', ['new', 'recover native'], 'requires --new, or --from-repository for a native cluster'],
  ['caFile', [...NATIVE, ...DIALLED_RESTATE], 'cannot be combined with --kubernetes'],
  ['certFile', DIALLED_RESTATE, 'applies only to --driver restate'],
  ['keyFile', DIALLED_RESTATE, 'applies only to --driver restate'],
  ['dial', DIALLED_RESTATE, 'applies only to --driver restate'],
  ['partitionSnapshots', RESTATE, 'applies only to Restate'],
  ['repository', ['native', 'new', 'restate', 'kubernetes'], 'cannot be combined with --from-repository'],
  ['clusterId', RECOVER, 'requires --from-repository'],
  ['repoKey', RECOVER, 'requires --from-repository; --encrypt creates new keys'],
  ['repoIdentity', RECOVER, 'requires --from-repository; --encrypt creates new keys'],
];

/** Refuses every flag that has no effect in this mode, so that no flag is dropped silently. */
export function refuseUnusedFlags(options: Options<'init'>, mode: InitMode): void {
  for (const [name, modes, otherwise] of APPLIES)
    if (options.has(name) && !modes.includes(mode)) throw usageError(`${toFlag(name)} ${otherwise}.`);
}

/**
 * Scripts pass some global flags to every command, so those that `init` cannot use are reported but not
 * refused.
 */
export function warnOfIgnoredFlags(
  { reporter }: Cli,
  options: Options<'init'>,
  driver: 'native' | 'restate',
): void {
  if (options.text('config') !== undefined && options.text('out') !== undefined)
    reporter.warn('--config has no effect, because --out names the file to write.');
  if (options.text('cluster') !== undefined)
    reporter.warn('--cluster has no effect, because the file describes one cluster. --name sets its name.');
  if (options.text('chainCache') !== undefined && driver === 'restate')
    reporter.warn('--chain-cache has no effect on a Restate cluster.');
}

/** Parses a repeatable option of the form `ID=VALUE`. */
export function parseByServer(
  options: Options<'init'>,
  name: 'server' | 'location',
  form: string,
): Map<ServerId, string> {
  const values = new Map<ServerId, string>();
  for (const text of options.texts(name)) {
    const [, id, value] = /^([^=]+)=(.+)$/.exec(text) ?? [];
    if (id === undefined || value === undefined) throw usageError(`--${name} takes ID=${form}.`);
    if ((values.get(serverId(id)) ?? value) !== value) throw usageError(`--${name} names ${id} twice.`);
    values.set(serverId(id), value);
  }
  return values;
}
