import type { Command } from '../../cli/app.ts';
import { nextCommand } from '../../core/commandLine.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { attempt, causeOf, isPortError } from '../../core/errors.ts';
import { SEED_AGAIN } from '../../core/restate/standby/standby.ts';
import { listOf } from '../../core/text.ts';
import { openStandby } from '../../engines/clusters/connection.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import {
  isProductionStopped,
  resumeProduction,
  SEALED_FOR_GOOD,
  stopPromotion,
  withdrawRecords,
} from '../../engines/restate/standby/abandon.ts';
import type { Standby } from '../../engines/restate/standby/context.ts';
import { observeStandby } from '../../engines/restate/standby/observe.ts';
import { requireState } from '../../engines/restate/standby/state.ts';
import { finishPlan, nextByDecision, refuseByDecision } from '../../plans/flow.ts';
import type { Draft } from '../../plans/plan.ts';
import { completePlan, type Procedure, runProcedure } from '../../plans/steps.ts';
import { endingText, titleOf } from '../../plans/text.ts';
import type { Journal } from '../../runs/journal.ts';
import type { App } from '../app.ts';
import type { RestatePlanKind } from '../planTarget.ts';
import { draftAbandon } from './plan.ts';
import type { AbandonPlan } from './schema.ts';

interface Abandoning extends Standby {
  readonly journal: Journal;
  readonly connectTo: (file: string) => Promise<RestateConnection>;
}

/** The standby is stopped before the record is withdrawn, so that the repository never hides a serving cluster. */
function abandonSteps(plan: Draft<AbandonPlan>): Procedure<Abandoning, object> {
  const { production, mustBeSeededAgain } = plan;
  return {
    steps: [
      production !== undefined && {
        name: 'resume production',
        describe: 'End the pause of production, if it is still paused.',
        run: async ({ connectTo }) => await resumeProduction(await connectTo(production)),
      },
      {
        name: 'stop the promotion',
        describe: mustBeSeededAgain
          ? 'Mark the promotion as abandoned, so that the standby never elects leaders.'
          : 'Let the standby follow production again.',
        run: (input) => stopPromotion(input, plan),
      },
      mustBeSeededAgain && {
        name: 'withdraw the record',
        describe: 'Withdraw any record of the promotion, so that production’s follower writes again.',
        run: withdrawRecords,
      },
    ],
    result: () => ({}),
  };
}

function planText(plan: AbandonPlan): string {
  return listOf(
    titleOf(plan, `abandon the move, and keep cluster ${plan.source}`),
    plan.decision === 'nothing to do' && 'No promotion or switchover is unfinished.',
    plan.decision === 'apply' && 'Loss: none. The standby has served nothing.',
    plan.decision === 'apply' &&
      plan.mustBeSeededAgain &&
      'The standby may already have the deployments, so it cannot be promoted until it is seeded again.',
    ...endingText(plan),
  ).join('\n');
}

export const abandonKind: RestatePlanKind<AbandonPlan> = {
  steps: abandonSteps,
  text: planText,
  next: (plan, typed) => (plan.decision === 'refuse' ? nextCommand('assess') : nextByDecision(plan, typed)),
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_STANDBY'),
  apply: async (plan, { connection, journal, connectRestateTo: connectTo }) => ({
    results: await runProcedure(abandonSteps(plan), { ...openStandby(connection), journal, connectTo }),
    text: listOf(
      `OK: the move is abandoned, and cluster ${plan.source} remains production.`,
      'If its follower is running, it continues by itself. Otherwise start it.',
      plan.mustBeSeededAgain && `The standby no longer protects production. ${SEED_AGAIN}`,
    ).join('\n'),
    next: plan.mustBeSeededAgain ? nextCommand('empty-nodes') : nextCommand('standby status'),
    exit: EXIT.done,
  }),
};

export const abandonCommand: Command<App, 'standby abandon'> = async (app, _, options) => {
  const connection = await app.connectAny();
  const standby = openStandby(connection);
  const observation = await observeStandby(standby, await requireState(standby.cluster));
  const { switchover } = observation;
  const problem = switchover && (await checkResumable(await app.connectRestateTo(switchover.production)));
  const draft = draftAbandon(observation, { id: String(standby.configured), name: standby.name }, problem);
  const plan = completePlan(draft, abandonSteps);
  return await finishPlan(app, connection, { plan, kind: abandonKind }, options);
};

async function checkResumable(production: RestateConnection): Promise<string | undefined> {
  const isStopped = await attempt(() => isProductionStopped(production));
  if (!isPortError(isStopped)) return isStopped ? SEALED_FOR_GOOD : undefined;
  return (
    `It is unknown whether the switchover has sealed production: ${causeOf(isStopped)} If production is ` +
    'lost, run `vlog-dr standby promote`.'
  );
}
