import { ascending, omitUndefined } from '../../compare.ts';
import type { ScannedRecord } from './lossScan.ts';
import { IN_FLIGHT_MS, type KafkaEvent, OffsetLedger } from './offsetLedger.ts';
import type { FoundProducers, Producer } from './producers.ts';
import type { Subscription } from './subscriptions.ts';

/**
 * Finds the offsets from which subscriptions and producers must continue if the logs are shortened to different
 * moments. Feed it each log from newest to oldest.
 */
export class CutEvents {
  /** The cluster keeps every record up to this time, which is `-Infinity` if it is unknown. */
  readonly at: number;
  readonly #ends: ReadonlyMap<number, bigint>;
  readonly #ledger: OffsetLedger;
  readonly #producers = new Map<string, Producer>();
  /** The ledger takes them after the events that their logs keep. */
  readonly #givenUp: [number, KafkaEvent][] = [];
  /** The time of the oldest record that was read, for each log. */
  readonly #reached = new Map<number, number>();
  #hasGap = false;
  #hasRecentGap = false;

  /** `ends` has the first LSN that is given up, for each log that is shortened. */
  constructor(ends: ReadonlyMap<number, bigint>, at: number) {
    this.at = at;
    this.#ends = ends;
    this.#ledger = new OffsetLedger(at);
  }

  add(logId: number, { lsn, createdAt, event, kafkaEvent }: ScannedRecord): void {
    this.#reached.set(logId, createdAt);
    if (event !== undefined && !this.#producers.has(event.producer))
      this.#producers.set(event.producer, event.identify());
    // A producer is one sequence of offsets, like a topic with one partition.
    const produced = event && { subscription: event.producer, partition: 0, offset: event.offset };
    for (const one of [produced, kafkaEvent]) {
      if (one === undefined) continue;
      if (this.#isKept(logId, lsn)) this.#ledger.addRestored(logId, one, createdAt);
      else this.#givenUp.push([logId, one]);
    }
  }

  /** The records from `from` up to the previous one were not read. `isUnread` says that they may survive. */
  addGap(logId: number, from: bigint, isUnread: boolean): void {
    const reached = this.#reached.get(logId);
    if (isUnread || reached !== undefined) this.#hasGap = true;
    const isRecent = (reached ?? Infinity) > this.at - IN_FLIGHT_MS;
    if (isRecent && this.#isKept(logId, from)) this.#hasRecentGap = true;
  }

  /** The result has no `pausedAt`, because the other logs have received events after the earliest cut. */
  describePause(subscription: Subscription): Subscription {
    this.#settle(subscription.id);
    return this.#ledger.describePause(subscription, !this.#hasRecentGap);
  }

  /** Includes Restate's own subscriptions. The search is complete if it has read each log up to its last surviving record. */
  findProducers(): FoundProducers {
    const producers = [...this.#producers.values()].map((producer) => {
      this.#settle(producer.id);
      return { ...producer, ...omitUndefined({ offset: this.#ledger.findOffsets(producer.id)[0]?.offset }) };
    });
    const isComplete = !this.#hasGap && [...this.#ends.keys()].every((logId) => this.#reached.has(logId));
    return { producers: producers.sort((a, b) => ascending(a.id, b.id)), isComplete };
  }

  #settle(id: string): void {
    for (const [logId, event] of this.#givenUp.splice(0)) this.#ledger.addLost(logId, event);
    this.#ledger.doubtUnsettled(id);
  }

  #isKept(logId: number, lsn: bigint): boolean {
    return lsn < (this.#ends.get(logId) ?? lsn + 1n);
  }
}
