import type { Command } from '../../cli/app.ts';
import { asFailure, causeOf, isFailure, usageError } from '../../core/errors.ts';
import { compareConfig, recordStore } from '../../engines/clusters/compareConfig.ts';
import type { AnyConnection } from '../../engines/clusters/connection.ts';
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
  const recording = recordCluster(app, connection);
  const backingUp =
    connection.engine === 'restate'
      ? backupRestate(app, connection, options)
      : backupNative(app, connection, options);
  const [exit] = await Promise.all([backingUp, recording]).finally(() => recording);
  return exit;
};

/** The record only helps a later diagnosis, so a failure to write it does not fail the backup. */
async function recordCluster({ reporter }: App, connection: AnyConnection): Promise<void> {
  const comparison = await compareConfig(connection);
  for (const { message } of comparison.differences) reporter.warn(message);
  const result = await recordStore(connection, comparison).catch(asFailure);
  if (isFailure(result)) reporter.warn(`Cannot record the members of the MetaStore: ${causeOf(result)}`);
}
