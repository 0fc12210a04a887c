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
  return [
    ...describePlannedPause(plan.subscriptions ?? []),
    ...describeProducers(plan.producers, plan.keptUntil),
  ];
}

type Outcome = Pick<RegistersOutcome, 'pausedSubscriptions' | 'services'>;

export function describeSourcesAfter(plan: RegistersPlan, applied: Outcome): string[] {
  return listOf(
    ...describeProducers(plan.producers, plan.keptUntil),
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
