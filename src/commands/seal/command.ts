import { parseAcceptLoss } from '../../cli/acceptLoss.ts';
import type { Command } from '../../cli/app.ts';
import { type Options, theOnly } from '../../cli/options.ts';
import type { ExitCode } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import { logletId } from '../../core/ids.ts';
import { observeSeal } from '../../engines/native/registers/seal.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { observeEnd } from '../../engines/restate/observe/logEnd.ts';
import { finishPlan } from '../../plans/flow.ts';
import type { App } from '../shared/app.ts';
import { planForLogs, requireLogNames } from '../shared/severalLogs.ts';
import { planSeal, sealKind } from './native/plan.ts';
import type { EndLogPlanInput } from './restate/draft.ts';
import { endLogKind, planEndLog } from './restate/plan.ts';

/** `seal LOG`: seals the last loglet, or another one, with the surviving servers. */
export const sealCommand: Command<App, 'seal'> = async (app, names, options) => {
  requireLogNames(names, options);
  const connection = await app.connectAny();
  if (connection.engine === 'restate') {
    options.refuse(['loglet'], 'does not apply to Restate: Restate can seal only the last loglet of a log');
    options.refuse(
      ['metastoreDown'],
      'does not apply to Restate: ' +
        'a seal that cannot be recorded in the chain stops the log until the store is rebuilt',
    );
    return endLog(app, connection, names, { command: 'seal', request: {} }, options);
  }
  const loglet = options.parsed('loglet', 'a loglet', logletId);
  if (loglet !== undefined && new Set(names).size !== 1)
    throw usageError('--loglet requires exactly one log.');
  const request = { names, kind: sealKind };
  return planForLogs(app, connection, request, options, async (cluster, logId, logs) =>
    planSeal({
      cluster: { id: cluster.clusterId, name: cluster.name },
      state: await observeSeal(cluster, { logId, logletId: loglet }),
      consent: {
        acceptLoss: parseAcceptLoss(options, 'seal').expand(logs),
        metaStoreDown: options.flag('metastoreDown'),
      },
    }),
  );
};

/** `seal LOG` and `reconfigure LOG` of a Restate cluster. */
export async function endLog(
  app: App,
  connection: RestateConnection,
  logs: readonly string[],
  { command, request }: Pick<EndLogPlanInput, 'command' | 'request'>,
  options: Options<'seal' | 'reconfigure'>,
): Promise<ExitCode> {
  const log = theOnly(logs, options);
  if (!/^\d{1,9}$/.test(log))
    throw usageError(`Restate logs are identified by numbers, not ${JSON.stringify(log)}.`);
  options
    .forCommand('seal')
    .refuse(
      ['acceptLoss'],
      'does not apply to Restate: ' +
        'use `rebuild-metastore --without-silent` to give up records that only lost nodes had',
    );
  const state = await observeEnd(connection, Number(log));
  const plan = planEndLog({ command, state, cluster: { name: connection.config.cluster.name }, request });
  return finishPlan(app, connection, { plan, kind: endLogKind }, options);
}
