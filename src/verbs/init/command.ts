import type { Cli, Command, Endpoints, Files } from '../../cli/app.ts';
import { type Options, toFlag, usageError } from '../../cli/options.ts';
import { initFromRepository } from './fromRepository.ts';
import { initKubernetes } from './kubernetes.ts';
import { initFromServer, initNew } from './native.ts';
import { initRestate } from './restate.ts';

/** `init`: writes a configuration file. It never overwrites one. */
export const initCommand: Command<Cli & Files & Endpoints> = async (app, _, options) => {
  const isRestate = options.oneOf('driver', ['native', 'restate']) === 'restate';
  if (options.text('kubernetes') !== undefined) {
    if (options.flag('new') || options.text('driver') === 'native')
      throw usageError('--kubernetes applies only to an existing Restate cluster.');
    rejectOptions(
      options,
      ['address', 'fromRepository', 'location', 'dial', 'caFile', 'certFile', 'keyFile'],
      'cannot be combined with --kubernetes',
    );
    return await initKubernetes(app, options);
  }
  rejectOptions(options, ['kubeContext'], 'requires --kubernetes');
  if (!isRestate) rejectOptions(options, ['dial', 'certFile', 'keyFile'], 'applies only to --driver restate');
  if (options.flag('new')) {
    if (isRestate) throw usageError('--new applies only to native clusters.');
    rejectOptions(options, ['address', 'fromRepository', 'clusterId'], 'cannot be combined with --new');
    return await initNew(app, options);
  }
  rejectOptions(options, ['location'], 'requires --new');
  if (!isRestate && options.text('fromRepository') === undefined) return await initFromServer(app, options);
  if (!isRestate) rejectOptions(options, ['caFile'], 'cannot be combined with --from-repository');
  return await (isRestate ? initRestate : initFromRepository)(app, options);
};

function rejectOptions(options: Options, names: readonly string[], reason: string): void {
  const given = names.find((name) => options.texts(name).length > 0);
  if (given !== undefined) throw usageError(`${toFlag(given)} ${reason}.`);
}
