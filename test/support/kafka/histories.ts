import { IN_FLIGHT_MS, OffsetLedger } from '../../../src/core/restate/application/offsetLedger.ts';
import { formatReceived, hashContent } from '../../../src/core/restate/application/receivedEvents.ts';
import type { Subscription } from '../../../src/core/restate/application/subscriptions.ts';
import type { Rng } from '../../simulation/sim/rng.ts';
import { Partition } from './partition.ts';
import { SUBSCRIPTION } from './pausedCluster.ts';

/** Draws the past of a topic, of a cluster that has consumed it and gone back in time, and of the Kafka that is left. */

export interface Event {
  /** Distinguishes equal events. Kafka does not store it. */
  readonly serial: number;
  readonly key: string;
  readonly value: string;
  readonly at: number;
  /** The true time, which `at` may miss. */
  readonly sentAt: number;
}

/** A partition that knows which event is at each offset. */
export class KnownLog {
  readonly partition = new Partition();
  readonly #events = new Map<bigint, Event>();

  append(events: readonly Event[], options = {}): void {
    const { end } = this.partition;
    for (const [index, event] of events.entries()) this.#events.set(end + BigInt(index), event);
    if (events.length > 0) this.partition.append(events, options);
  }

  list(): (Event & { offset: bigint })[] {
    return this.partition.events().map(({ offset }) => ({ ...this.#events.get(offset), offset }));
  }
}

export const CUT = 1_700_000_000_000;
const MINUTE = 60_000;

export class Producers {
  readonly #rng: Rng;
  readonly #skews: readonly number[];
  readonly #hasTransactions: boolean;
  readonly #hasEqualValues: boolean;
  #serial = 0;

  constructor(rng: Rng) {
    this.#rng = rng;
    this.#skews = rng.pick([[0], [0], [0, 0, 0, 10 * MINUTE], [0, 0, 0, -10 * MINUTE], [0, 0, 300, -300]]);
    this.#hasTransactions = rng.chance(0.4);
    this.#hasEqualValues = rng.chance(0.2);
  }

  /** Sends batches at random times between `from` and `to`. */
  send(log: KnownLog, batches: number, [from, to]: readonly [number, number]): void {
    const rng = this.#rng;
    const times = Array.from({ length: batches }, () => rng.between(from, to)).sort((a, b) => a - b);
    for (const sentAt of times) {
      const at = sentAt + rng.pick(this.#skews);
      const events = Array.from({ length: rng.between(1, 4) }, () => {
        const serial = this.#serial++;
        return {
          serial,
          key: `k${rng.below(8)}`,
          value: this.#hasEqualValues ? '1' : `v${serial}`,
          at,
          sentAt,
        };
      });
      const transaction = this.#hasTransactions
        ? rng.pick(['commit', 'commit', 'commit', 'abort'])
        : undefined;
      log.append(events, { transaction, compression: rng.chance(0.1) ? 'gzip' : undefined });
    }
  }
}

/** Restate's side: each of its partitions drops the offsets that are not above the highest that it has from a producer. */
export class Receiver {
  readonly counts = new Map<number, number>();
  readonly #highest = new Map<string, bigint>();
  readonly #logs: number;

  constructor(logs: number) {
    this.#logs = logs;
  }

  route({ key }: Event): number {
    return Number(key.slice(1)) % this.#logs;
  }

  readHighest(producer: bigint | string, logId: number): bigint | undefined {
    return this.#highest.get(`${producer} ${logId}`);
  }

  deliver(producer: bigint, event: Event & { offset: bigint }): void {
    if (event.offset <= (this.readHighest(producer, this.route(event)) ?? -1n)) return;
    this.#highest.set(`${producer} ${this.route(event)}`, event.offset);
    this.counts.set(event.serial, (this.counts.get(event.serial) ?? 0) + 1);
  }
}

/** The records in the repository: an archive, perhaps with those after the cut, or nothing. */
export type Evidence = 'archive and later' | 'archive' | 'none';

/**
 * Delivers the events up to the cut, at which the last events of some logs are still in flight. Returns the subscription
 * as a restore pauses it.
 */
export function consumeUntilCut(
  rng: Rng,
  receiver: Receiver,
  {
    logs,
    producers,
    evidence,
  }: { logs: readonly KnownLog[]; producers: readonly bigint[]; evidence: Evidence },
): Subscription {
  const ledger = new OffsetLedger(CUT);
  const delays = Array.from({ length: 8 }, () => rng.pick([0, 0, 0, 0, 2_000, IN_FLIGHT_MS / 2]));
  for (const [partition, log] of logs.entries())
    for (const event of log.list()) {
      const { offset, key, value, at, sentAt } = event;
      const logId = receiver.route(event);
      const fingerprint = { offset, at, content: hashContent(Buffer.from(key), Buffer.from(value)) };
      const record = { subscription: SUBSCRIPTION.id, partition, offset, fingerprint };
      if (sentAt <= CUT - delays[logId]) {
        receiver.deliver(producers[partition], event);
        if (evidence !== 'none') ledger.addRestored(logId, record, sentAt);
      } else if (evidence === 'archive and later') ledger.addLost(logId, record);
    }
  return {
    ...SUBSCRIPTION,
    pausedAt: CUT,
    offsets: ledger.findOffsets(SUBSCRIPTION.id),
    ...(evidence !== 'none' && { received: formatReceived(ledger.findReceived(SUBSCRIPTION.id)) }),
  };
}

export type Fate = 'intact' | 'mirror' | 'replaced' | 'truncated';

/** Returns the partition that the restored cluster finds in place of `source`. */
export function drawSurvivor(rng: Rng, source: KnownLog, fate: Fate): KnownLog {
  const { partition } = source;
  if (fate === 'truncated') partition.truncate(BigInt(rng.between(0, Number(partition.end))));
  if (fate === 'intact' || fate === 'truncated') return source;
  const log = new KnownLog();
  if (fate === 'replaced') return log;
  if (rng.chance(0.4)) {
    log.partition.append(
      Array.from({ length: rng.between(1, 300) }, () => ({ key: 'old', value: '', at: 0 })),
    );
    log.partition.expire(log.partition.end);
  }
  const all = source.list();
  const from = rng.chance(0.5) ? 0 : rng.between(0, all.length);
  const to = rng.chance(0.6) ? all.length : rng.between(from, all.length);
  const transaction = rng.chance(0.3) ? 'commit' : undefined;
  for (let at = from, size = 0; at < to; at += size) {
    size = Math.min(rng.between(1, 9), to - at);
    log.append(all.slice(at, at + size), { transaction });
  }
  return log;
}

export function applyRetention(rng: Rng, { partition }: KnownLog): void {
  if (rng.chance(0.2)) partition.expire(BigInt(rng.between(Number(partition.first), Number(partition.end))));
  if (rng.chance(0.15)) partition.compact();
}
