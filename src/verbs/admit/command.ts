import type { Command } from '../../cli/app.ts';
import { serverId } from '../../core/ids.ts';
import { finishPlan, type PlanApp } from '../../plans/flow.ts';
import { admitKind, observeAdmit, planAdmit } from './apply.ts';

/** `admit SERVER`: a new or re-formatted store joins at the highest generation of the cluster. */
export const admitCommand: Command<PlanApp, 'admit'> = async (app, [server = ''], options) => {
  const connection = await app.connect();
  const plan = planAdmit(await observeAdmit(connection.cluster, serverId(server)));
  return finishPlan(app, connection, { plan, kind: admitKind }, options);
};
