import type { Command } from '../../cli/app.ts';
import { acceptedLogs, type Options, replicationIn, theOnly, usageError } from '../../cli/options.ts';
import type { ExitCode } from '../../core/errorCatalogue.ts';
import { logletId } from '../../core/ids.ts';
import { type RestateConnection, restateDeps } from '../../engines/connection.ts';
import { finishPlan, type PlanApp } from '../../plans/flow.ts';
import { planForLogs, requireLogNames } from '../../plans/severalLogs/flow.ts';
import { planSeal, sealKind } from './native/apply.ts';
import { observeSeal } from './native/observe.ts';
import { endLogKind, planEndLog } from './restate/apply.ts';
import { observeEnd } from './restate/observe.ts';
import type { EndLogPlan } from './restate/plan.ts';

/** `seal LOG`: seals the last loglet, or another one, with the surviving servers. */
export const sealCommand: Command<PlanApp> = async (app, names, options) => {
  requireLogNames(names, options);
  const connection = await app.connectAny();
  if (connection.engine === 'restate')
    return endLog(app, connection, { logs: names, command: 'seal' }, options);
  const loglet = options.text('loglet');
  if (loglet !== undefined && new Set(names).size !== 1)
    throw usageError('--loglet requires exactly one log.');
  const request = { names, kind: sealKind };
  return planForLogs(app, connection, request, options, async (cluster, logId, logs) =>
    planSeal({
      cluster: { id: cluster.clusterId, name: cluster.name },
      state: await observeSeal(cluster, {
        logId,
        ...(loglet !== undefined && { logletId: logletId(loglet) }),
      }),
      consent: {
        acceptLoss: acceptedLogs(options.texts('acceptLoss'), logs),
        metaStoreDown: options.flag('metastoreDown'),
      },
    }),
  );
};

/** `seal LOG` and `reconfigure LOG` of a Restate cluster. */
export async function endLog(
  app: PlanApp,
  connection: RestateConnection,
  { logs, command }: { readonly logs: readonly string[]; readonly command: EndLogPlan['command'] },
  options: Options,
): Promise<ExitCode> {
  const log = theOnly(logs, options);
  if (!/^\d{1,9}$/.test(log))
    throw usageError(`Restate logs are identified by numbers, not ${JSON.stringify(log)}.`);
  refuseOthers(options);
  const replication = replicationIn(options);
  const servers = options.texts('servers').flatMap((text) => text.split(','));
  const state = await observeEnd(restateDeps(connection), Number(log));
  const plan = planEndLog({
    command,
    state,
    cluster: { name: connection.config.cluster.name },
    request: {
      ...(replication !== undefined && { replication }),
      ...(servers.length > 0 && { servers }),
    },
  });
  return finishPlan(app, connection, { plan, kind: endLogKind }, options);
}

/** Rejects flags that do not apply to Restate, because ignoring them would mislead the operator. */
function refuseOthers(options: Options): void {
  for (const [name, flag, why] of [
    [
      'acceptLoss',
      '--accept-loss',
      'use `rebuild-metastore --without-silent` to give up records that only lost nodes had',
    ],
    ['loglet', '--loglet', 'Restate can seal only the last loglet of a log'],
    ['durability', '--durability', 'give `--replication`'],
    ['nodesetSize', '--nodeset-size', 'give `--servers`'],
    ['exclude', '--exclude', 'give `--servers`'],
  ] as const)
    if (options.texts(name).length > 0) throw usageError(`${flag} does not apply to Restate: ${why}.`);
  if (options.flag('metastoreDown'))
    throw usageError(
      '--metastore-down does not apply to Restate: a seal that cannot be recorded in the chain stops the log until the store is rebuilt.',
    );
}
