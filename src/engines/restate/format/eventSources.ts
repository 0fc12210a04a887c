import type { CutEvents } from '../../../core/restate/application/cutEvents.ts';
import { type FoundProducers, NO_PRODUCERS } from '../../../core/restate/application/producers.ts';
import {
  type FoundSubscriptions,
  type Subscription,
  withoutPosition,
} from '../../../core/restate/application/subscriptions.ts';
import { hasIngestionApi } from '../../../core/restate/nodes/compatibility.ts';
import type { SetEvidence } from '../../../core/restate/rebuild/setEvidence.ts';
import { findWithheld } from '../../../core/restate/rebuild/withheldDeployments.ts';
import { type FoundSet, newestCopy } from '../../../core/restate/sets.ts';
import { NODES, SCHEMA } from '../../../core/restate/values.ts';
import { listSubscriptions } from './subscriptions.ts';

/** The senders of numbered events, which must go back in time together with the cluster. */
export interface EventSources {
  readonly subscriptions: FoundSubscriptions;
  /** The ids of those that are paused already. */
  readonly paused?: readonly string[];
  readonly ingestion: FoundProducers;
  /** The cluster keeps every record up to this time, if it is known. */
  readonly keptUntil?: number;
}

/**
 * Lists the sources that the registers show. An ingestion API counts as not yet searched. The offsets of an earlier
 * pause are dropped, because they may lie beyond the new cut.
 */
export function listEventSources({ sets }: SetEvidence): EventSources {
  const register = findWithheld(sets) ?? newestCopy(SCHEMA, sets);
  const stored = register === undefined ? [] : listSubscriptions(register.value.bytes);
  const nodes = newestCopy(NODES, sets)?.set.nodes?.nodes ?? [];
  const hasApi = hasIngestionApi({ versions: nodes.flatMap(({ version }) => version ?? []) });
  return {
    subscriptions: stored?.map(({ subscription }) => withoutPosition(subscription)) ?? 'unreadable',
    paused: (stored ?? []).flatMap(({ isPaused, subscription }) => (isPaused ? subscription.id : [])),
    ingestion: hasApi ? { producers: [], isComplete: false, hasIngestionApi: true } : NO_PRODUCERS,
  };
}

export function mayReceiveEvents({ subscriptions, ingestion }: EventSources): boolean {
  return ingestion.hasIngestionApi === true || (subscriptions !== 'unreadable' && subscriptions.length > 0);
}

/**
 * Adds what the surviving records show. They say nothing about the events that an earlier recovery has given up, so a
 * paused subscription gets a position only if the current run has paused it.
 */
export function withEvents(
  { subscriptions, paused = [], ingestion }: EventSources,
  events: CutEvents,
  pausedByRun: readonly string[] = [],
): EventSources {
  const position = (one: Subscription): Subscription =>
    paused.includes(one.id) && !pausedByRun.includes(one.id) ? one : events.describePause(one);
  const { producers, isComplete } = events.findProducers();
  return {
    ...(Number.isFinite(events.at) && { keptUntil: events.at }),
    subscriptions: subscriptions === 'unreadable' ? subscriptions : subscriptions.map(position),
    ingestion: {
      ...ingestion,
      producers: producers.filter(({ subscription }) => subscription === undefined),
      isComplete: ingestion.isComplete || isComplete,
    },
  };
}

/**
 * Lists the subscriptions of recovered deployments that must not start. Those that the store has paused stay so. One
 * that the store lacks is paused if this run rewinds the cluster, or if an earlier one has given up a log-server.
 */
export function listToPause(recovered: Uint8Array, store: FoundSet, isRewound: boolean): Subscription[] {
  const register = store.registers.get(SCHEMA);
  const inForce = (register && listSubscriptions(register.bytes)) ?? [];
  const mayBeRewound =
    isRewound ||
    store.nodes?.nodes.some(
      ({ roles, storageState }) => roles.includes('log-server') && storageState === 'disabled',
    );
  return (listSubscriptions(recovered) ?? []).flatMap(({ subscription }) => {
    const own = inForce.find((one) => one.subscription.id === subscription.id);
    if (own !== undefined) return own.isPaused ? own.subscription : [];
    return mayBeRewound ? withoutPosition(subscription) : [];
  });
}
