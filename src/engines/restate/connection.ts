import type { RestateConfig } from '../../config/config.ts';
import type { Prompter, Random, Reporter } from '../../system/ports.ts';
import { noRepository } from '../common/openRepository.ts';
import type { BackedUpRestate, RestateContext } from './context.ts';

/** A configured Restate cluster. No request has been sent yet. */
export interface RestateConnection extends RestateContext {
  readonly engine: 'restate';
  readonly config: RestateConfig;
  readonly prompter: Prompter;
  readonly random: Random;
  readonly reporter: Reporter;
}

/** Like `requireRepository`, for a Restate cluster. */
export function requireBackups({ backups, config, ...context }: RestateConnection): BackedUpRestate {
  if (backups === undefined) throw noRepository(config.file);
  const { repository, writtenBy } = backups;
  return { ...context, backups, repository, writtenBy, expected: config.cluster };
}
