import { largest } from '../../compare.ts';
import { plural } from '../../text.ts';
import { type Fingerprint, identityOf, type Received, toRun } from './receivedEvents.ts';

/** Looks in one partition of a topic for the events that a cluster has received (Restate protocol, "Kafka offsets"). */

export interface KafkaPartition {
  readonly partition: number;
  /** The lowest offset that has not expired. */
  readonly first: bigint;
  readonly end: bigint;
  /** Absent if the consumer group has committed no offset. */
  readonly committed?: bigint | undefined;
}

/** A topic as a subscription's consumer sees it, without transaction markers and aborted events. */
export interface KafkaTopic {
  readonly partitions: readonly KafkaPartition[];
  read(partition: number, from: bigint, to: bigint): AsyncIterable<Fingerprint>;
  /** Returns the offset of the first event that is dated then or later, or else the partition's end. */
  findByTime(partition: number, at: number): Promise<bigint>;
}

/** The cluster's knowledge of one partition. */
export interface KnownPartition extends Received {
  /** The first event that the cluster may lack. It has every earlier one. */
  readonly wanted: bigint | undefined;
  /** Replaces `wanted` if no record shows which events were in flight. It is lower, so its expiry means no loss. */
  readonly safe?: bigint | undefined;
  /** The offset after the highest that it has received. Absent if it has received none. */
  readonly next: bigint | undefined;
}

export interface Search extends KafkaPartition, KnownPartition {
  readonly topic: KafkaTopic;
  /** The cluster has received no event since then. */
  readonly pausedAt: number | undefined;
  /** The identities of the last events of all partitions. */
  readonly identities: ReadonlySet<string>;
}

/** A search reads at most this many events of a partition, and ends after this many in a row that are dated too late or follow a match. */
const MOST_EVENTS = 200_000;
const ENOUGH_EVENTS = 1_000;

export async function readEvents(
  { topic, partition, first }: Search,
  { from, to }: { readonly from: bigint; readonly to: bigint },
  limit: number = MOST_EVENTS,
): Promise<Fingerprint[]> {
  const events: Fingerprint[] = [];
  for await (const event of topic.read(partition, largest(from, first), to))
    if (events.push(event) >= limit) break;
  return events;
}

export type InPlace =
  /** `lacking` is the first event that the cluster may lack, now that the gaps without an event are known. */
  | { readonly kind: 'same'; readonly lacking: bigint }
  | { readonly kind: 'different' }
  /** The events have expired or were compacted, or the cluster remembers none. */
  | { readonly kind: 'undecided' };

/** Compares the last received events with those that Kafka has at the same offsets. */
export async function compareInPlace(search: Search): Promise<InPlace> {
  const { last, next, end, wanted = next } = search;
  if (next !== undefined && end < next) return { kind: 'different' };
  const from = last[0]?.offset;
  if (from === undefined || next === undefined || wanted === undefined) return { kind: 'undecided' };
  const received = new Map(last.map((event) => [event.offset, identityOf(event)]));
  const held = await readEvents(search, { from, to: next });
  if (held.some((event) => (received.get(event.offset) ?? identityOf(event)) !== identityOf(event)))
    return { kind: 'different' };
  // A log that has lost its end, and was written again from there, agrees only up to that point.
  if (held.length === MOST_EVENTS || !received.has(held.at(-1)?.offset ?? -1n)) return { kind: 'undecided' };
  if (wanted < largest(from, search.first)) return { kind: 'same', lacking: wanted };
  const lacking = held.find(({ offset }) => offset >= wanted && !received.has(offset));
  return { kind: 'same', lacking: lacking?.offset ?? next };
}

/** The offset at which a consumer must begin if Restate does not drop the events that it has received. */
export type Found =
  /** The cluster has every event before `start`, and none from there on. */
  | { readonly kind: 'found'; readonly start: bigint }
  /** The cluster has no event of this partition. */
  | { readonly kind: 'none' }
  /** `start` is a guess, if there is any. */
  | { readonly kind: 'unknown'; readonly start?: bigint; readonly doubt: string };

/** Looks for the last received events at any offset. */
export async function findReceived(search: Search): Promise<Found> {
  const { topic, partition, first, end, last, run } = search;
  const head = await readEvents(search, { from: first, to: end }, ENOUGH_EVENTS);
  if (head.every((event) => isNew(search, event))) return { kind: 'none' };
  if (last.length === 0) return { kind: 'unknown', doubt: 'the cluster remembers none of its events' };
  // Every event that is looked for is dated `since` or later, whichever order their times have.
  const since = Math.min(run?.since ?? Infinity, ...last.map(({ at }) => at));
  const from = head.find(({ at }) => at >= since)?.offset ?? (await topic.findByTime(partition, since));
  const own = new Set(last.map(identityOf));
  const held: Fingerprint[] = [];
  let [matched, surplus] = [false, 0];
  for await (const event of topic.read(partition, from, end)) {
    const isOwn = own.has(identityOf(event));
    matched ||= isOwn;
    surplus = !isOwn && (matched || isNew(search, event)) ? surplus + 1 : 0;
    if (held.push(event) === MOST_EVENTS)
      return { kind: 'unknown', start: from, doubt: `the search gave up after ${MOST_EVENTS} events` };
    if (surplus === ENOUGH_EVENTS) break;
  }
  const doubt = (text: string): Found => ({ kind: 'unknown', start: from, doubt: text });
  if (!matched) return doubt("it has older events, but not the cluster's last ones");
  if (held.some((event) => !own.has(identityOf(event)) && search.identities.has(identityOf(event))))
    return doubt('it has events that the cluster has received from another partition');
  return (
    align(search, held, from === head[0]?.offset) ??
    doubt('its events do not show which ones the cluster has')
  );
}

/**
 * Whether an event cannot have been received. A time alone would not show that, because a producer's clock may be
 * ahead, and a mirror may give its copies new times.
 */
function isNew({ last, pausedAt = Infinity }: Search, { at, content }: Fingerprint): boolean {
  return at > pausedAt && last.every((event) => at > event.at && content !== event.content);
}

/** `held` has at least one of the last events. If `isFromFirst`, the partition has no event before it. */
function align(search: Search, held: readonly Fingerprint[], isFromFirst: boolean): Found | undefined {
  const { last, next } = search;
  const wanted = search.safe ?? search.wanted ?? 0n;
  const originals = matchInOrder(last, held);
  const finalIndex = originals?.findLastIndex((one) => one !== undefined) ?? -1;
  const [final, original] = [held[finalIndex], originals?.[finalIndex]];
  if (originals === undefined || final === undefined || original === undefined) return undefined;
  // Unless the cluster remembers all that it received after that event, some of the following ones may be among them.
  const remembered = last.filter(({ offset }) => offset >= original.offset).length;
  const following = held.slice(finalIndex + 1);
  if (original.offset + BigInt(remembered) !== next && !following.every((event) => isNew(search, event)))
    return undefined;
  const found = { kind: 'found', start: final.offset + 1n } as const;
  if (original === last.at(-1) && matchesRun(search, held.slice(0, finalIndex + 1))) return found;
  // The cluster has every event up to this one. After it, each event must be one that it remembers.
  const settled = originals.findLastIndex((one) => one !== undefined && one.offset < wanted);
  if (settled < 0 && !isFromFirst) return undefined;
  const lacking = originals.findIndex((one, index) => index > settled && one === undefined);
  if (lacking < 0 || lacking > finalIndex) return found;
  if (settled < 0) return undefined;
  const repeated = originals.slice(lacking).filter((one) => one !== undefined).length;
  return {
    kind: 'unknown',
    start: held[lacking]?.offset ?? found.start,
    doubt: `the cluster lacks an event, but has ${plural(repeated, 'later event')}, which would be counted twice`,
  };
}

/**
 * Finds the received event of which each held event is a copy. A mirror may lack some, but it keeps their order.
 * Returns `undefined` if the order differs, or if equal events leave a choice.
 */
function matchInOrder(
  last: readonly Fingerprint[],
  held: readonly Fingerprint[],
): (Fingerprint | undefined)[] | undefined {
  const identities = last.map(identityOf);
  const own = new Set(identities);
  const copies = held.map(identityOf).filter((identity) => own.has(identity));
  const places: number[] = [];
  for (const identity of copies) places.push(identities.indexOf(identity, (places.at(-1) ?? -1) + 1));
  // Equal events may continue after the last received one, so some event must have a certain place.
  const hasUnique = copies.some((one) => identities.indexOf(one) === identities.lastIndexOf(one));
  const isEndCertain = places.at(-1) === identities.lastIndexOf(copies.at(-1) ?? '');
  if (places.includes(-1) || !hasUnique || !isEndCertain) return undefined;
  return held.map((event) => (own.has(identityOf(event)) ? last[places.shift() ?? -1] : undefined));
}

/** Whether `held` ends with exactly the received events from before the first gap on, so that the gaps hid no event. */
function matchesRun({ run }: Search, held: readonly Fingerprint[]): boolean {
  if (run === undefined || held.length < run.count) return false;
  return toRun(held.slice(-run.count)).sum === run.sum;
}
