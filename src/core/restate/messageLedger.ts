import type { RecordContent } from './records.ts';

/** A record that mentions a sequence number. */
interface Mention {
  readonly lsn: bigint;
  readonly createdAt: number;
  readonly number: number;
}

/**
 * The bounds that a base guarantees for one log. If a record in any log is before that log's `settled`, then every
 * record that caused it is before its own log's `end`.
 */
export interface LogFloor {
  readonly logId: number;
  readonly settled: bigint;
  readonly end: bigint;
}

/** What the records show about one partition's outbox. Each list ascends by LSN and by number. */
interface Outbox {
  readonly floor: LogFloor;
  /** In every cut above the floors, the messages up to this number have been enqueued. */
  enqueuedAtFloor: number;
  /** In every cut above the floors, the messages up to this number have been received. */
  receivedAtFloor: number;
  /** Records of the sender's own log that show that it had enqueued the messages up to a number. */
  readonly enqueued: Mention[];
  /** Records with which the sender drops the messages up to a number from its outbox. */
  readonly dropped: Mention[];
  /** The messages in each receiver's log, without the repetitions that the receiver ignores. */
  readonly received: Map<number, Mention[]>;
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

/**
 * Decides from the records alone, without any clock, whether a cut of the logs is consistent. Partitions affect each
 * other only through the numbered messages of their outboxes, so a cut is consistent if two rules hold:
 *
 *   1. Every message that a partition has received was enqueued by its sender. A sender's log shows this for number n
 *      only when it drops n or a later number from its outbox, or sends itself such a number.
 *   2. Every message that a sender has dropped from its outbox was received.
 *
 * A message that is enqueued but not received is harmless, because the restored sender sends it again. Feed the ledger
 * each log in order, up to the cut.
 */
export class MessageLedger {
  readonly #outboxes: ReadonlyMap<number, Outbox>;

  constructor(floors: readonly LogFloor[]) {
    this.#outboxes = new Map(
      floors.map((floor) => [
        floor.logId,
        { floor, enqueuedAtFloor: -1, receivedAtFloor: -1, enqueued: [], dropped: [], received: new Map() },
      ]),
    );
  }

  /** `content` is `undefined` for a record that cannot be decoded. */
  add(logId: number, record: Omit<Mention, 'number'>, content: RecordContent | undefined): void {
    const own = this.#outboxes.get(logId);
    if (own === undefined) return;
    const isSettled = record.lsn < own.floor.settled;
    if (content === undefined && !isSettled) own.undecoded ??= { ...record, number: 0 };
    if (content?.sentUpTo !== undefined) {
      const mention = { ...record, number: Number(content.sentUpTo) };
      append(own.enqueued, mention);
      if (isSettled) own.receivedAtFloor = Math.max(own.receivedAtFloor, mention.number);
      else append(own.dropped, mention);
    }
    const sender = content?.message && this.#outboxes.get(content.message.sender);
    if (content?.message === undefined || sender === undefined) return;
    const mention = { ...record, number: Number(content.message.sequenceNumber) };
    if (sender === own) append(own.enqueued, mention);
    if (isSettled) sender.enqueuedAtFloor = Math.max(sender.enqueuedAtFloor, mention.number);
    const inbox = sender.received.get(logId) ?? [];
    sender.received.set(logId, inbox);
    append(inbox, mention);
  }

  /**
   * Returns the latest cut at or before `wanted` that satisfies both rules, or `undefined` if that cut is below the
   * floors. Leaving out a record can break a rule elsewhere, so the logs are shortened in turn until none changes.
   */
  findProvenCut(wanted: ReadonlyMap<number, bigint>): ProvenCut | undefined {
    const ends = new Map(wanted);
    const endOf = (logId: number): bigint => ends.get(logId) ?? 0n;
    const gaps = new Map([...this.#outboxes].map(([logId, outbox]) => [logId, findFirstGap(outbox)]));
    let leftOutFrom = Infinity;
    let hasChanged = true;
    const leaveOut = (logId: number, record: Mention | undefined): void => {
      if (record === undefined || record.lsn >= endOf(logId)) return;
      ends.set(logId, record.lsn);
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
          leaveOut(receiver, inbox[search(inbox, ({ number }) => number > enqueued)]);
          const beyond = inbox[search(inbox, ({ lsn }) => lsn >= endOf(receiver))];
          firstUnreceived = Math.min(firstUnreceived, beyond?.number ?? Infinity);
        }
        leaveOut(logId, outbox.dropped[search(outbox.dropped, ({ number }) => number >= firstUnreceived)]);
        if (endOf(logId) < outbox.floor.end) return undefined;
      }
    }
    if ([...this.#outboxes].some(([logId, { floor }]) => endOf(logId) < floor.end)) return undefined;
    return { ends, ...(leftOutFrom < Infinity && { leftOutFrom }) };
  }

  /**
   * Counts the sequence numbers that other partitions have received from this one, and that its own log does not show
   * as used. If the cut is inconsistent, the partition would use them again, and its new messages would be ignored.
   */
  countFillers(logId: number, end: bigint): bigint {
    const outbox = this.#outboxes.get(logId);
    if (outbox === undefined) return 0n;
    const inboxes = [...outbox.received.values()];
    const highest = Math.max(-1, ...inboxes.map((inbox) => inbox.at(-1)?.number ?? -1));
    const lowest = Math.min(highest + 1, ...inboxes.map((inbox) => inbox[0]?.number ?? Infinity));
    const known = highestEnqueued(outbox, end);
    // Without any evidence from the sender, the count is an estimate. Probes check it after the restore.
    const count = known < 0 && lowest > MARGIN ? highest - lowest + MARGIN : highest - known;
    const isBlind = [...this.#outboxes.values()].some(({ undecoded }) => undecoded !== undefined);
    return BigInt(Math.max(0, count) + (isBlind ? MARGIN : 0));
  }
}

function append(list: Mention[], mention: Mention): void {
  if (mention.number > (list.at(-1)?.number ?? -1)) list.push(mention);
}

function highestEnqueued({ enqueued, enqueuedAtFloor }: Outbox, end: bigint): number {
  const last = enqueued[search(enqueued, ({ lsn }) => lsn >= end) - 1];
  return Math.max(enqueuedAtFloor, last?.number ?? -1);
}

/** The lowest number that is not known to have been received by any partition. */
function findFirstGap({ received, receivedAtFloor }: Outbox): number {
  const numbers = Float64Array.from([...received.values()].flat(), ({ number }) => number).sort();
  let next = receivedAtFloor + 1;
  for (const number of numbers) if (number === next) next += 1;
  return next;
}

/** Returns the index of the first item that matches, or the length. All items after a match must match too. */
function search(list: readonly Mention[], matches: (mention: Mention) => boolean): number {
  let [low, high] = [0, list.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (matches(list[middle] as Mention)) high = middle;
    else low = middle + 1;
  }
  return low;
}
