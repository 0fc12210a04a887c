import type { Command } from '../../cli/app.ts';
import { usageError } from '../../core/errors.ts';
import { serverId } from '../../core/ids.ts';
import { listed } from '../../core/text.ts';
import { finishPlan } from '../../plans/flow.ts';
import type { App } from '../shared/app.ts';
import { observeAdmit } from './apply.ts';
import { admitKind, planAdmit } from './plan.ts';

/** `admit SERVER…`: new or re-formatted stores join at the highest generation of the cluster. */
export const admitCommand: Command<App, 'admit'> = async (app, names, options) => {
  const isAll = options.flag('all');
  if (isAll && names.length > 0) throw usageError('Specify either servers or --all, not both.');
  if (!isAll && names.length === 0) throw usageError('Specify one or more servers, or pass --all.');
  const connection = await app.connect();
  const input = await observeAdmit(connection.cluster, ...names.map(serverId));
  const unseen = input.observation.servers.filter(({ answer }) => isAll && answer.kind === 'silent');
  if (unseen.length > 0)
    app.reporter.warn(`Unreachable servers are left out: ${listed(unseen.map((one) => one.serverId))}.`);
  return finishPlan(app, connection, { plan: planAdmit(input), kind: admitKind }, options);
};
