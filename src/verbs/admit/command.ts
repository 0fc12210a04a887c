import type { Command } from '../../cli/app.ts';
import { serverId } from '../../core/ids.ts';
import { finishPlan } from '../../plans/flow.ts';
import { type App } from '../app.ts';
import { admitKind, observeAdmit, planAdmit } from './apply.ts';

/** `admit SERVER`: a new or re-formatted store joins at the highest generation of the cluster. */
export const admitCommand: Command<App, 'admit'> = async (app, [server = ''], options) => {
  const connection = await app.connect();
  const plan = planAdmit(await observeAdmit(connection.cluster, serverId(server)));
  return finishPlan(app, connection, { plan, kind: admitKind }, options);
};
