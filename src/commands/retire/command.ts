import { parseAcceptLoss } from '../../cli/acceptLoss.ts';
import type { Command } from '../../cli/app.ts';
import { serverId } from '../../core/ids.ts';
import { finishPlan } from '../../plans/flow.ts';
import type { App } from '../shared/app.ts';
import { observeRetire } from './apply.ts';
import { planRetire, retireKind } from './plan.ts';

/** `retire SERVER`: takes a server out of service so that later verdicts stay provable. */
export const retireCommand: Command<App, 'retire'> = async (app, [server = ''], options) => {
  const connection = await app.connect();
  const acceptLoss = parseAcceptLoss(options, 'retire');
  const consent = { acceptLoss, destroyed: options.flag('destroyed') };
  const plan = planRetire(await observeRetire(connection.cluster, serverId(server), consent));
  return finishPlan(app, connection, { plan, kind: retireKind }, options);
};
