import { parseAcceptLoss } from '../../cli/acceptLoss.ts';
import type { Command } from '../../cli/app.ts';
import { hasConsent } from '../../core/consent.ts';
import { serverId } from '../../core/ids.ts';
import { checkPromptly } from '../../engines/native/observe/liveness.ts';
import { finishPlan } from '../../plans/flow.ts';
import type { App } from '../shared/app.ts';
import { assertStoresDestroyed, observeRetire } from './apply.ts';
import { planRetire, retireKind } from './plan.ts';

/** `retire SERVER`: takes a server out of service so that later verdicts stay provable. */
export const retireCommand: Command<App, 'retire'> = async (app, [server = ''], options) => {
  const connection = await app.connect();
  const acceptLoss = parseAcceptLoss(options, 'retire');
  const consent = { acceptLoss, destroyed: options.flag('destroyed') };
  const input = await observeRetire(connection.cluster, serverId(server), consent);
  const plan = planRetire(input);
  const assertFeasible = async () => {
    if (!plan.destroyed && !hasConsent(plan.needs, 'destroyed')) return;
    // Only a plan that has the consent names the stores.
    const consented = planRetire({ ...input, consent: { acceptLoss, destroyed: true } });
    await checkPromptly(connection.cluster, (prompt) => assertStoresDestroyed(prompt, consented));
  };
  return finishPlan(app, connection, { plan, kind: retireKind, assertFeasible }, options);
};
