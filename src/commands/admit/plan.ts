import { EXIT } from '../../core/errorCatalogue.ts';
import { describeGeneration } from '../../core/native/generation.ts';
import { listed, listOf } from '../../core/text.ts';
import { refuseByDecision } from '../../plans/flow.ts';
import { planner } from '../../plans/steps.ts';
import { endingText, titleOf } from '../../plans/text.ts';
import type { NativePlanKind } from '../shared/planTarget.ts';
import { admitSteps, applyAdmit } from './apply.ts';
import { type AdmitPlan, draftAdmit, listSources, listStores } from './draft.ts';

export const planAdmit = planner(draftAdmit, admitSteps);

export const admitKind: NativePlanKind<AdmitPlan> = {
  steps: admitSteps,
  text: admitText,
  summarize: (plan) => ({
    effects: { logs: [] },
    brief: {
      situation: [
        `Plan: admit ${listed(listStores(plan).map(({ server }) => server))} with new, empty disks. No entry is changed.`,
      ],
      doubts: [],
    },
  }),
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
        `${plan.toldBy.length === 0 ? '' : `, according to ${listSources(plan.toldBy)}`}.`,
    ...endingText(plan),
  ).join('\n');
}
