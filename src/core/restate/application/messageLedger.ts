import { sumBy } from '../../compare.ts';
import type { RecordFacts } from '../logs/records.ts';
import { type Mention, Mentions, NumberSet } from './mentions.ts';

/**
 * The bounds that a base guarantees for one log. If a record in any log is before that log's `settled`, then
 * every record that caused it is before its own log's `end`.
 */
export interface LogFloor {
  readonly logId: number;
  readonly settled: bigint;
  readonly end: bigint;
  /** Present if the floor is a proven cut. The ledger then needs no record before it. */
  readonly outbox?: OutboxAtCut;
}

/** The messages of one partition, according to the records before a proven cut. -1 stands for no message. */
export interface OutboxAtCut {
  readonly enqueued: number;
  /** The messages up to this number have been received, and so have those in `alsoReceived`. */
  readonly received: number;
  readonly alsoReceived: readonly number[];
}

/** The state of one partition's outbox, according to the records. */
interface Outbox {
  readonly floor: LogFloor;
  /** In every cut above the floors, the messages up to this number have been enqueued. */
  enqueuedAtFloor: number;
  /** In every cut above the floors, the messages up to this number have been received. */
  receivedAtFloor: number;
  /** Records of the sender's own log that show that it had enqueued the messages up to a number. */
  readonly enqueued: Mentions;
  /** Records with which the sender drops the messages up to a number from its outbox. */
  readonly dropped: Mentions;
  /** The messages in each receiver's log, without the repetitions that the receiver ignores. */
  readonly received: Map<number, Mentions>;
  /** The numbers of all those messages, including the ones whose mentions were discarded. */
  readonly receivedNumbers: NumberSet;
  /** How many mentions the ledger holds of this partition's own log. */
  held: number;
  /** The mentions before this LSN of the partition's own log were discarded, so no cut may end before it. */
  heldFrom: number;
  /** The first record of the sender's log that could not be decoded, and so may be any of the above. */
  undecoded?: Mention;
}

export interface ProvenCut {
  readonly ends: ReadonlyMap<number, bigint>;
  /** The creation time of the oldest record that had to be left out. Absent if the whole cut is proven. */
  readonly leftOutFrom?: number;
}

/** Added to an estimate, for the messages that the records do not show. */
const MARGIN = 1_000;
/** About 100 MB. The logs share this number equally. */
const MAX_MENTIONS = 3_000_000;

/**
 * Decides from the records alone, without any clock, whether a cut of the logs is consistent. Partitions
 * affect each other only through the numbered messages of their outboxes, so a cut is consistent if two rules
 * hold:
 *
 *   1. Every message that a partition has received was enqueued by its sender. A sender's log shows this for
 *      number n only when it drops n or a later number from its outbox, or sends itself such a number.
 *   2. Every message that a sender has dropped from its outbox was received.
 *
 * A message that is enqueued but not received is harmless, because the restored sender sends it again. Feed
 * the ledger each log in order, up to the cut.
 *
 * To limit its memory, the ledger discards the oldest mentions of a long log. It still judges later cuts
 * exactly, but no longer finds a proven cut among the discarded records.
 */
export class MessageLedger {
  readonly #outboxes: ReadonlyMap<number, Outbox>;
  readonly #mentionsPerLog: number;

  constructor(floors: readonly LogFloor[], maxMentions = MAX_MENTIONS) {
    this.#outboxes = new Map(floors.map((floor) => [floor.logId, createOutbox(floor)]));
    this.#mentionsPerLog = maxMentions / floors.length;
  }

  /** The number of mentions in memory. */
  get size(): number {
    return sumBy([...this.#outboxes.values()], ({ held }) => held);
  }

  /** `content` is `undefined` for a record that cannot be decoded. */
  add(
    logId: number,
    { lsn, createdAt }: { readonly lsn: bigint; readonly createdAt: number },
    content: RecordFacts | undefined,
  ): void {
    const own = this.#outboxes.get(logId);
    if (own === undefined) return;
    if (own.held > this.#mentionsPerLog) this.#discardOldest(own, Number(lsn));
    const isSettled = lsn < own.floor.settled;
    const toMention = (number: bigint): Mention => ({ lsn: Number(lsn), createdAt, number: Number(number) });
    if (content === undefined && !isSettled) own.undecoded ??= toMention(0n);
    if (content?.sentUpTo !== undefined) {
      const mention = toMention(content.sentUpTo);
      if (own.enqueued.append(mention)) own.held += 1;
      if (isSettled) own.receivedAtFloor = Math.max(own.receivedAtFloor, mention.number);
      else if (own.dropped.append(mention)) own.held += 1;
    }
    const sender = content?.message && this.#outboxes.get(content.message.sender);
    if (content?.message === undefined || sender === undefined) return;
    const mention = toMention(content.message.sequenceNumber);
    if (sender === own && own.enqueued.append(mention)) own.held += 1;
    if (isSettled) sender.enqueuedAtFloor = Math.max(sender.enqueuedAtFloor, mention.number);
    const inbox = sender.received.get(logId) ?? new Mentions();
    sender.received.set(logId, inbox);
    if (!inbox.append(mention)) return;
    own.held += 1;
    sender.receivedNumbers.add(mention.number);
  }

  /** Discards the mentions in the oldest quarter of the records that are held of a log. */
  #discardOldest(own: Outbox, next: number): void {
    const inboxes = [...this.#outboxes.values()].flatMap(
      ({ received }) => received.get(own.floor.logId) ?? [],
    );
    const lists = [own.enqueued, own.dropped, ...inboxes];
    const oldest = Math.min(
      next,
      ...lists.map((list) => list.findFirst(({ lsn }) => lsn >= own.heldFrom)?.lsn ?? next),
    );
    own.heldFrom = oldest + Math.ceil((next - oldest) / 4);
    for (const list of lists) list.discardBefore(own.heldFrom);
    own.held = sumBy(lists, ({ length }) => length);
  }

  /**
   * Returns the latest cut at or before `wanted` that satisfies both rules, or `undefined` if that cut is
   * below the floors. Leaving out a record can break a rule elsewhere, so the logs are shortened in turn
   * until none changes.
   */
  findProvenCut(wanted: ReadonlyMap<number, bigint>): ProvenCut | undefined {
    const ends = new Map(wanted);
    const endOf = (logId: number): number => Number(ends.get(logId) ?? 0n);
    const isTooLow = ({ floor, heldFrom }: Outbox): boolean =>
      endOf(floor.logId) < Math.max(Number(floor.end), heldFrom);
    const gaps = new Map([...this.#outboxes].map(([logId, outbox]) => [logId, findFirstGap(outbox)]));
    let leftOutFrom = Infinity;
    let hasChanged = true;
    const leaveOut = (logId: number, record: Mention | undefined): void => {
      if (record === undefined || record.lsn >= endOf(logId)) return;
      ends.set(logId, BigInt(record.lsn));
      leftOutFrom = Math.min(leftOutFrom, record.createdAt);
      hasChanged = true;
    };
    while (hasChanged) {
      hasChanged = false;
      for (const [logId, outbox] of this.#outboxes) {
        leaveOut(logId, outbox.undecoded);
        const enqueued = highestEnqueued(outbox, endOf(logId));
        let firstUnreceived = gaps.get(logId) ?? 0;
        for (const [receiver, inbox] of outbox.received) {
          leaveOut(
            receiver,
            inbox.findFirst(({ number }) => number > enqueued),
          );
          const beyond = inbox.findFirst(({ lsn }) => lsn >= endOf(receiver));
          firstUnreceived = Math.min(firstUnreceived, beyond?.number ?? Infinity);
        }
        leaveOut(
          logId,
          outbox.dropped.findFirst(({ number }) => number >= firstUnreceived),
        );
        if (isTooLow(outbox)) return undefined;
      }
    }
    if ([...this.#outboxes.values()].some(isTooLow)) return undefined;
    return { ends, ...(leftOutFrom < Infinity && { leftOutFrom }) };
  }

  /** Summarizes the records before a proven cut, so that another ledger can continue from there. */
  summarize(logId: number, ends: ReadonlyMap<number, bigint>): OutboxAtCut {
    const outbox = this.#outboxes.get(logId);
    if (outbox === undefined) throw new RangeError(`the ledger has no log ${logId}`);
    const end = Number(ends.get(logId));
    const received = Math.max(outbox.receivedAtFloor, outbox.dropped.findLastBefore(end)?.number ?? -1);
    const numbers = new Set(outbox.floor.outbox?.alsoReceived.filter((number) => number > received));
    for (const [receiver, inbox] of outbox.received) {
      const findAbove = (lowest: number) => inbox.findFirst(({ number }) => number > lowest);
      for (
        let one = findAbove(received);
        one && one.lsn < Number(ends.get(receiver));
        one = findAbove(one.number)
      )
        numbers.add(one.number);
    }
    return { enqueued: highestEnqueued(outbox, end), received, alsoReceived: [...numbers] };
  }

  /**
   * States that the ledger has been fed every log up to this time. If a partition sent nothing for a long
   * time before the floors, no record shows where its numbers continue, and rule 2 could never hold again. A
   * message is received before its sender drops it, so the lower numbers that the ledger has not seen by then
   * are older than the floors.
   */
  assumeCompleteUntil(time: number): void {
    for (const outbox of this.#outboxes.values()) {
      const first = outbox.dropped.findFirst(() => true);
      if (outbox.receivedAtFloor >= 0 || first === undefined || first.createdAt > time) continue;
      const seen = [...outbox.received.values()].map(({ lowest }) => lowest);
      outbox.receivedAtFloor = Math.min(first.number + 1, ...seen) - 1;
    }
  }

  /**
   * Counts the sequence numbers that other partitions have received from this one, and that its own log does
   * not show as used. If the cut is inconsistent, the partition would use them again, and its new messages
   * would be ignored.
   */
  countFillers(logId: number, end: bigint): bigint {
    const outbox = this.#outboxes.get(logId);
    if (outbox === undefined) return 0n;
    const inboxes = [...outbox.received.values()];
    const highest = Math.max(-1, ...inboxes.map((inbox) => inbox.highest));
    const lowest = Math.min(highest + 1, ...inboxes.map((inbox) => inbox.lowest));
    const known = highestEnqueued(outbox, Number(end));
    // Without any evidence from the sender, the count is an estimate. Probes check it after the restore.
    const count = known < 0 && lowest > MARGIN ? highest - lowest + MARGIN : highest - known;
    const isBlind = [...this.#outboxes.values()].some(({ undecoded }) => undecoded !== undefined);
    return BigInt(Math.max(0, count) + (isBlind ? MARGIN : 0));
  }
}

function createOutbox(floor: LogFloor): Outbox {
  const receivedNumbers = new NumberSet();
  for (const number of floor.outbox?.alsoReceived ?? []) receivedNumbers.add(number);
  return {
    floor,
    enqueuedAtFloor: floor.outbox?.enqueued ?? -1,
    receivedAtFloor: floor.outbox?.received ?? -1,
    enqueued: new Mentions(),
    dropped: new Mentions(),
    received: new Map(),
    receivedNumbers,
    held: 0,
    heldFrom: 0,
  };
}

function highestEnqueued({ enqueued, enqueuedAtFloor }: Outbox, end: number): number {
  return Math.max(enqueuedAtFloor, enqueued.findLastBefore(end)?.number ?? -1);
}

/** The lowest number that is not known to have been received by any partition. */
function findFirstGap({ receivedNumbers, receivedAtFloor }: Outbox): number {
  return receivedNumbers.findGap(receivedAtFloor + 1);
}
