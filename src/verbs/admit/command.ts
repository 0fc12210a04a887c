import type { Command } from '../../cli/app.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { describeGeneration } from '../../core/generation.ts';
import { serverId } from '../../core/ids.ts';
import { listed, listOf } from '../../core/text.ts';
import { finishPlan, refuseByDecision } from '../../plans/flow.ts';
import { endingText, titleOf } from '../../plans/text.ts';
import type { App } from '../app.ts';
import type { NativePlanKind } from '../planTarget.ts';
import { admitSteps, applyAdmit, observeAdmit, planAdmit } from './apply.ts';
import type { AdmitPlan } from './plan.ts';

/** `admit SERVER`: a new or re-formatted store joins at the highest generation of the cluster. */
export const admitCommand: Command<App, 'admit'> = async (app, [server = ''], options) => {
  const connection = await app.connect();
  const plan = planAdmit(await observeAdmit(connection.cluster, serverId(server)));
  return finishPlan(app, connection, { plan, kind: admitKind }, options);
};

export const admitKind: NativePlanKind<AdmitPlan> = {
  steps: admitSteps,
  text: admitText,
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_NOT_ADMISSIBLE'),
  apply: async (plan, { cluster, journal }) => {
    await applyAdmit({ cluster, plan, journal });
    const { server, storeId, generation } = plan;
    const held = generation === undefined ? '' : ` at generation ${describeGeneration(generation)}`;
    const use =
      cluster.ensemble?.serverId === server
        ? 'a log uses it after you reconfigure that log with `--kind zookeeper`'
        : 'future reconfigurations will use it, and `vlog-dr repair` copies data to it';
    return {
      results: { result: { server, storeId, generation } },
      text: `${server} is now a member${held}. It holds no data yet: ${use}.`,
      exit: EXIT.done,
    };
  },
};

/** Formats the plan for the operator who has to confirm it. */
function admitText(plan: AdmitPlan): string {
  return listOf(
    titleOf(plan, `admit ${plan.server}${plan.storeId === undefined ? '' : ` (store ${plan.storeId})`}`),
    plan.generation !== undefined &&
      `The highest generation is ${describeGeneration(plan.generation)}` +
        `${plan.toldBy.length === 0 ? '' : `, according to ${listed(plan.toldBy)}`}.`,
    ...endingText(plan),
  ).join('\n');
}
