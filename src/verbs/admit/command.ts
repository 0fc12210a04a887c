import type { Command } from '../../cli/app.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import { describeGeneration } from '../../core/generation.ts';
import { serverId } from '../../core/ids.ts';
import { listed, listOf } from '../../core/text.ts';
import { finishPlan, refuseByDecision } from '../../plans/flow.ts';
import { endingText, titleOf } from '../../plans/text.ts';
import type { App } from '../app.ts';
import type { NativePlanKind } from '../planTarget.ts';
import { admitSteps, applyAdmit, observeAdmit } from './apply.ts';
import { type AdmitPlan, listStores } from './draft.ts';
import { planAdmit } from './plan.ts';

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
      text:
        plan.others === undefined
          ? `${server} is now a member${held}. It holds no data yet: ${use}.`
          : `${listed(listStores(plan).map((one) => one.server))} are now members${held}. They hold no data yet.`,
      exit: EXIT.done,
    };
  },
};

/** Formats the plan for the operator who has to confirm it. */
function admitText(plan: AdmitPlan): string {
  const store = plan.storeId === undefined || plan.others !== undefined ? '' : ` (store ${plan.storeId})`;
  return listOf(
    titleOf(plan, `admit ${listed(listStores(plan).map(({ server }) => server))}${store}`),
    plan.generation !== undefined &&
      `The highest generation is ${describeGeneration(plan.generation)}` +
        `${plan.toldBy.length === 0 ? '' : `, according to ${listed(plan.toldBy)}`}.`,
    ...endingText(plan),
  ).join('\n');
}
