import { omitUndefined } from '../../../core/compare.ts';
import {
  listProducerAssumptions,
  listProducersToRewind,
  NO_PRODUCERS,
} from '../../../core/restate/application/producers.ts';
import {
  listKnownSubscriptions,
  listSubscriptionAssumptions,
  type Subscription,
  withoutPosition,
} from '../../../core/restate/application/subscriptions.ts';
import { findHeldLogs } from '../../../core/restate/nodes/inspection.ts';
import type { RebuiltLog } from '../../../core/restate/rebuild/rebuiltLog.ts';
import type { RebuiltRegister } from '../../../core/restate/rebuild/setEvidence.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import { CHAINS, SCHEMA } from '../../../core/restate/values.ts';
import { registerValue } from '../../../engines/restate/format/encode.ts';
import { type EventSources, listEventSources } from '../../../engines/restate/format/eventSources.ts';
import { withSchemaVersion } from '../../../engines/restate/format/schemaRegister.ts';
import {
  lacksPosition,
  listSubscriptions,
  withPaused,
} from '../../../engines/restate/format/subscriptions.ts';
import type { RestateObservation } from '../../../engines/restate/observe/observe.ts';
import type { RegistersPlan } from './schema.ts';

/**
 * A rebuild that shortens logs rewinds the cluster, so its Kafka subscriptions and producers must go back too. One event
 * that reaches a shortened log too early makes Restate drop the lost ones permanently. The surviving nodes hold such
 * events in memory, so they are always restarted first, with the logs held and the subscriptions paused.
 */

type PlannedSources = Pick<RegistersPlan, 'subscriptions' | 'producers' | 'keptUntil'>;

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
  const found: EventSources = isRewound
    ? (observation.eventSources ?? listEventSources(observation.evidence))
    : { subscriptions: listLeftPaused(observation), ingestion: NO_PRODUCERS };
  const subscriptions = listKnownSubscriptions(found.subscriptions);
  const producers = listProducersToRewind(found.ingestion);
  return {
    sources: {
      ...(subscriptions.length > 0 && { subscriptions }),
      ...(producers.length > 0 && { producers, ...omitUndefined({ keptUntil: found.keptUntil }) }),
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
