import type { RestateConnection } from '../../engines/restate/connection.ts';
import { resumeProduction, stopPromotion, withdrawRecords } from '../../engines/restate/standby/abandon.ts';
import type { Standby } from '../../engines/restate/standby/context.ts';
import type { Draft } from '../../plans/plan.ts';
import type { Procedure } from '../../plans/steps.ts';
import type { Journal } from '../../runs/journal.ts';
import type { AbandonPlan } from './schema.ts';

interface Abandoning extends Standby {
  readonly journal: Journal;
  readonly connectTo: (file: string) => Promise<RestateConnection>;
}

/** The standby is stopped before the record is withdrawn, so that the repository never hides a serving cluster. */
export function abandonSteps(plan: Draft<AbandonPlan>): Procedure<Abandoning, object> {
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
