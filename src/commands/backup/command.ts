import type { Command } from '../../cli/app.ts';
import { usageError } from '../../core/errors.ts';
import type { App } from '../shared/app.ts';
import { follow } from './follow.ts';
import { backupNative } from './native.ts';
import { backupRestate } from './restate.ts';

/** The options that require `--follow`. */
const OF_FOLLOW = [
  'checkEvery',
  'assessEvery',
  'metricsPort',
  'metricsHost',
  'heartbeatUrl',
  'webhookFile',
  'restorePoints',
  'keepPoints',
  'retention',
  'verifyEvery',
  'verifyBudget',
  'testRestore',
  'testRestoreCheck',
] as const;

/** `backup`: saves every chain and the configuration, and then the entries. For `--follow`, see `follow`. */
export const backupCommand: Command<App, 'backup'> = async (app, _, options) => {
  const isFollow = options.flag('follow');
  if (!isFollow && options.has(...OF_FOLLOW))
    throw usageError(
      'The options for checks, metrics, heartbeats, webhooks, ' +
        'test restores and regular restore points require --follow.',
    );
  const connection = await app.connectAny({ create: true });
  if (options.flag('stopFollowing') && (isFollow || !options.flag('data')))
    throw usageError('--stop-following cannot be combined with --follow or --no-data.');
  if (isFollow) options.refuse(['asProduction'], 'cannot be combined with --follow');
  if (isFollow) return await follow(app, connection, options);
  if (connection.engine === 'restate') return await backupRestate(app, connection, options);
  return await backupNative(app, connection, options);
};
