import { z } from 'zod';
import {
  describeProducers,
  listProducerAssumptions,
  listProducersToRewind,
  NO_PRODUCERS,
} from '../../../core/restate/application/producers.ts';
import {
  describePlannedPause,
  describeSubscriptions,
  listKnownSubscriptions,
  listSubscriptionAssumptions,
  type PausedSubscription,
  pausedSubscriptionSchema,
  RESUME_FLAG,
  type Subscription,
  withoutPosition,
} from '../../../core/restate/application/subscriptions.ts';
import { findHeldLogs } from '../../../core/restate/nodes/inspection.ts';
import type { RebuiltLog } from '../../../core/restate/rebuild/rebuiltLog.ts';
import type { RebuiltRegister } from '../../../core/restate/rebuild/setEvidence.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import { CHAINS, SCHEMA } from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';
import { registerValue } from '../../../engines/restate/format/encode.ts';
import { withSchemaVersion } from '../../../engines/restate/format/schemaRegister.ts';
import {
  lacksPosition,
  listSubscriptions,
  withPaused,
} from '../../../engines/restate/format/subscriptions.ts';
import { listEventSources } from '../../../engines/restate/observe/eventSources.ts';
import type { RestateObservation } from '../../../engines/restate/observe/observe.ts';
import { recordPositions, resumeRewound } from '../../../engines/restate/restore/subscriptions.ts';
import type { Draft } from '../../../plans/plan.ts';
import { type Steps, stepResult } from '../../../runs/step.ts';
import type { RegistersApplyInput, SavedInput } from './replan.ts';
import type { RegistersPlan } from './schema.ts';
import type { RegistersOutcome } from './settle.ts';

/**
 * A rebuild that shortens logs rewinds the cluster, so its Kafka subscriptions and producers must go back too. One event
 * that reaches a shortened log too early makes Restate drop the lost ones permanently. The surviving nodes hold such
 * events in memory, so they are always restarted first, with the logs held and the subscriptions paused.
 */

export type PlannedSources = Pick<RegistersPlan, 'subscriptions' | 'producers'>;

/** Whether the cluster goes back in time. If its store serves and no node is given up, it already runs on these logs. */
export function rewindsCluster(
  logs: readonly Pick<RebuiltLog, 'lost'>[],
  { evidence, store }: RestateObservation,
): boolean {
  const startsAgain = evidence.stated.lost !== undefined || store.state !== 'serves';
  return startsAgain && logs.some(({ lost }) => lost.length > 0);
}

/** `isRewound` is false for an inspection, which gives up no record. */
export function planEventSources(
  observation: RestateObservation,
  isRewound: boolean,
): { readonly sources: PlannedSources; readonly assumptions: readonly string[] } {
  const found = isRewound
    ? (observation.eventSources ?? listEventSources(observation.evidence))
    : { subscriptions: listLeftPaused(observation), ingestion: NO_PRODUCERS };
  const subscriptions = listKnownSubscriptions(found.subscriptions);
  const producers = listProducersToRewind(found.ingestion);
  return {
    sources: {
      ...(subscriptions.length > 0 && { subscriptions }),
      ...(producers.length > 0 && { producers }),
    },
    assumptions: [
      ...listSubscriptionAssumptions(found.subscriptions),
      ...(found.ingestion.isComplete ? listProducerAssumptions(found.ingestion, 'surviving') : []),
    ],
  };
}

/** An interrupted rebuild has paused these, and the run that releases its logs must resume them. */
function listLeftPaused({ evidence: { sets } }: RestateObservation): Subscription[] {
  const register = newestCopy(SCHEMA, sets)?.value;
  if (register === undefined || findHeldLogs(newestCopy(CHAINS, sets)?.set).length === 0) return [];
  return (listSubscriptions(register.bytes) ?? []).flatMap((one) => (one.isPaused ? one.subscription : []));
}

/**
 * Pauses the subscriptions without their offsets, which are known only after the inspection. The version rises by
 * one and no more, because a partition would discard later deployments for a version above theirs.
 */
export function withPausedSubscriptions(register: RebuiltRegister): RebuiltRegister {
  if (register.key !== SCHEMA) return register;
  const { bytes } = registerValue(register);
  const stored = listSubscriptions(bytes) ?? [];
  if (stored.every(lacksPosition)) return register;
  const version = register.version + 1;
  const paused = withPaused(
    bytes,
    stored.map(({ subscription }) => withoutPosition(subscription)),
  );
  const value = { version, bytes: withSchemaVersion(paused, version) };
  return { ...register, version, content: { kind: 'copy', value } };
}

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
