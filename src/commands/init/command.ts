import type { Command } from '../../cli/app.ts';
import { usageError } from '../../core/errors.ts';
import type { App } from '../shared/app.ts';
import { refuseUnusedFlags } from './flags.ts';
import { initFromRepository } from './fromRepository.ts';
import { initFromServer, initNew } from './native.ts';
import { initKubernetes, initRestate } from './restate.ts';

/** `init`: writes a configuration file. It never overwrites one. */
export const initCommand: Command<App, 'init'> = async (app, _, options) => {
  const driver = options.oneOf('driver', ['native', 'restate']);
  const [isNew, isRecovery] = [options.flag('new'), options.text('fromRepository') !== undefined];
  if (isRecovery)
    options.refuse(['encrypt'], 'cannot be combined with --from-repository, which uses the existing keys');
  if (!options.has('repository')) options.refuse(['encrypt'], 'requires --repository');
  if (options.text('kubernetes') !== undefined) {
    if (isNew || driver === 'native')
      throw usageError('--kubernetes applies only to an existing Restate cluster.');
    if (isRecovery) throw usageError('--from-repository cannot be combined with --kubernetes.');
    refuseUnusedFlags(options, 'kubernetes');
    return await initKubernetes(app, options);
  }
  if (isNew && driver === 'restate') throw usageError('--new applies only to native clusters.');
  if (isRecovery) return await initFromRepository(app, options, isNew ? 'native' : driver);
  const mode = isNew ? 'new' : (driver ?? 'native');
  refuseUnusedFlags(options, mode);
  return await { new: initNew, native: initFromServer, restate: initRestate }[mode](app, options);
};
