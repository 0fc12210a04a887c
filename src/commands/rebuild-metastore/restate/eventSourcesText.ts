import { describeProducers } from '../../../core/restate/application/producers.ts';
import {
  describePlannedPause,
  describeSubscriptions,
  RESUME_FLAG,
} from '../../../core/restate/application/subscriptions.ts';
import { listOf } from '../../../core/text.ts';
import type { RegistersPlan } from './schema.ts';
import type { RegistersOutcome } from './settle.ts';

export function describePlannedSources(plan: RegistersPlan): string[] {
  return [...describePlannedPause(plan.subscriptions ?? []), ...describeRewinding(plan)];
}

type Outcome = Pick<RegistersOutcome, 'pausedSubscriptions' | 'services'>;

export function describeSourcesAfter(plan: RegistersPlan, applied: Outcome): string[] {
  return listOf(
    ...describeRewinding(plan),
    ...describeSubscriptions(applied.pausedSubscriptions ?? []),
    applied.pausedSubscriptions === undefined &&
      leavesPaused(plan, applied) &&
      'PAUSED: the Kafka subscriptions deliver no events. Once the partitions and the deployments work, ' +
        `\`vlog-dr restore ${RESUME_FLAG}\` shows how to resume them.`,
  );
}

export function leavesPaused(plan: RegistersPlan, { pausedSubscriptions, services = [] }: Outcome): boolean {
  if (pausedSubscriptions !== undefined) return pausedSubscriptions.some(({ isResumed }) => !isResumed);
  return plan.subscriptions !== undefined || services.some((one) => one.pausedSubscriptions !== undefined);
}

function describeRewinding({ producers, logs }: RegistersPlan): string[] {
  const cuts = logs.flatMap(({ loss: { application } }) =>
    application ? (application.since ?? -Infinity) : [],
  );
  const at = Math.min(...cuts);
  return describeProducers(producers, Number.isFinite(at) ? at : undefined);
}
