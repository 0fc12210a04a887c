import { z } from 'zod';
import {
  type PausedSubscription,
  pausedSubscriptionSchema,
} from '../../../core/restate/application/subscriptions.ts';
import { recordPositions, resumeRewound } from '../../../engines/restate/restore/subscriptions.ts';
import type { Draft } from '../../../plans/plan.ts';
import { type Steps, stepResult } from '../../../runs/step.ts';
import type { RegistersApplyInput, SavedInput } from './replan.ts';
import type { RegistersPlan } from './schema.ts';

interface Readiness {
  /** Whether the recovery of the services has paused a subscription. */
  readonly hasPaused: () => boolean;
  /** Whether every partition answers, and uses the deployments of the store. */
  readonly isReady: () => boolean;
}

/** These steps raise the version of the deployments, so they come after the recovery of the services. */
export function subscriptionSteps(
  plan: Draft<RegistersPlan>,
  current: (context: RegistersApplyInput) => SavedInput,
  { hasPaused, isReady }: Readiness,
): {
  readonly steps: Steps<RegistersApplyInput>;
  result(): readonly PausedSubscription[] | undefined;
} {
  const checked = stepResult(z.array(pausedSubscriptionSchema));
  return {
    steps: [
      checked.from({
        name: 'resume subscriptions',
        summary:
          plan.subscriptions === undefined
            ? false
            : 'Ask Kafka, and resume only the subscriptions that would miss no event.',
        describe:
          'Store the offsets of the paused Kafka subscriptions. ' +
          'Ask Kafka, and resume only those whose consumer groups are rewound.',
        isNeeded: (context) =>
          isReady() && (current(context).plan.subscriptions !== undefined || hasPaused()),
        run: async (context) => {
          await recordPositions(context, current(context).plan.subscriptions ?? []);
          return await resumeRewound(context.connection);
        },
      }),
    ],
    result: () => checked.optional,
  };
}
