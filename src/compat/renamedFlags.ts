import type { Options } from '../cli/options.ts';
import { usageError } from '../core/errors.ts';
import type { Wrapper } from './wrapper.ts';

/** The flag names of 0.6.0 and earlier. They print no notice, because cron would mail it after every run. */

export const withConfirm: Wrapper<'backups prune' | 'keys revoke'> = (current) => (app, args, options) =>
  current(app, args, options.flag('confirm') ? options.with({ apply: true }) : options);

/** Reads `--keep-points-for` as `--retention`. Choosing between two different periods could delete backups. */
export function renameKeepPointsFor(options: Options<'backup'>): Options<'backup'> {
  const earlierMs = options.duration('keepPointsFor');
  if (earlierMs === undefined) return options;
  if (options.has('retention') && options.duration('retention') !== earlierMs)
    throw usageError(
      '--keep-points-for is the old name of --retention, and their values differ. Pass only --retention.',
    );
  return options.with({ retention: options.text('keepPointsFor') });
}
