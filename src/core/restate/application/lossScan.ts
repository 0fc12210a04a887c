import { largest, omitUndefined } from '../../compare.ts';
import type { NamedInvocation, RecordContent } from '../logs/records.ts';
import type { PartitionTable } from '../values.ts';
import type { ApplicationLoss } from './application.ts';
import { findOwner } from './invocationId.ts';
import type { KafkaEvent } from './offsetLedger.ts';
import type { ProducedEvent } from './producers.ts';

/** A log that a recovery shortens. */
export interface Cut {
  readonly logId: number;
  /** The first LSN that is given up. */
  readonly end: bigint;
  /** How many records the log is known to have had from `end` on. */
  readonly lostRecords: bigint;
}

export interface ScannedRecord {
  readonly lsn: bigint;
  readonly createdAt: number;
  readonly content: RecordContent;
  readonly event?: ProducedEvent | undefined;
  readonly kafkaEvent?: KafkaEvent | undefined;
}

export interface MeasuredLoss {
  readonly application: ApplicationLoss;
  /** How many sequence numbers the partition must use up before it sends a new message. */
  readonly fillers: bigint;
}

/**
 * How far the clocks of two nodes may differ. It only limits how far back logs are read; probes check the
 * result.
 */
export const CLOCK_SKEW_MS = 60_000;
/** Added to an estimate, for the messages that were in flight when the nodes were lost. */
const MARGIN = 1_000n;

interface Sender {
  readonly cut: Cut;
  since?: number;
  until?: number;
  /**
   * A lower bound of the sequence number that the partition uses next, after it has applied its shortened
   * log.
   */
  next?: bigint;
  /** One above the highest sequence number of this sender that another partition keeps. */
  received: bigint;
  /** Like `received`, but for the records that are given up. It is used if other records cannot be read. */
  sent: bigint;
  /** The receivers whose newest message from this sender has been read. */
  readonly settled: Set<number>;
  isEstimate: boolean;
  readonly affected: Set<string>;
}

/**
 * Works out what shortening logs means for the application, from the records that survive. Feed it each log
 * from newest to oldest.
 *
 * A partition numbers the messages that it sends, and a receiver drops every message whose number is not
 * above the highest that it has seen from that sender. Suppose that partition 0 had sent up to number 900 and
 * is rolled back to 200. Its next 700 messages would be dropped. The survey finds both numbers, so that the
 * recovery can use up the difference with records that have no other effect.
 */
export class LossScan {
  readonly #partitions: PartitionTable['partitions'];
  readonly #senders: ReadonlyMap<number, Sender>;
  readonly #invocations = new Map<string, NamedInvocation>();
  #allRecordsRead = true;

  constructor(partitions: PartitionTable['partitions'], cuts: readonly Cut[]) {
    this.#partitions = partitions;
    this.#senders = new Map(
      cuts.map((cut) => [
        cut.logId,
        {
          cut,
          received: 0n,
          sent: 0n,
          settled: new Set(),
          isEstimate: false,
          affected: new Set(),
        },
      ]),
    );
  }

  /** First pass, over the records below a cut. Returns true once the older records add nothing. */
  addRetained(logId: number, { createdAt, content }: ScannedRecord): boolean {
    const sender = this.#senders.get(logId);
    if (sender === undefined) return true;
    sender.since ??= createdAt;
    const own = content.message?.sender === logId ? content.message.sequenceNumber : content.sentUpTo;
    if (own !== undefined) sender.next = own + 1n;
    return own !== undefined;
  }

  /** The first pass read the whole log and found no message, so the partition has sent none. */
  markNothingSent(logId: number): void {
    const sender = this.#senders.get(logId);
    if (sender !== undefined) sender.next = 0n;
  }

  /** The time of the earliest cut, or `-Infinity` if no record precedes some cut. */
  get earliestCut(): number {
    return Math.min(...[...this.#senders.values()].map(({ since = -Infinity }) => since));
  }

  /** The second pass needs no record that is older than this. */
  get horizon(): number {
    return this.earliestCut - CLOCK_SKEW_MS;
  }

  /** Second pass, over every log. */
  add(logId: number, record: ScannedRecord): void {
    const own = this.#senders.get(logId);
    const isGivenUp = own !== undefined && record.lsn >= own.cut.end;
    if (isGivenUp) {
      own.until ??= record.createdAt;
      own.sent = largest(own.sent, (record.content.sentUpTo ?? -1n) + 1n);
    }
    this.#addMessage(logId, record, isGivenUp);
    for (const invocation of record.content.invocations) {
      const owner = this.#senders.get(findOwner(this.#partitions, invocation.id)?.logId ?? -1);
      if (owner === undefined) continue;
      const isAfterCut = owner === own ? isGivenUp : record.createdAt > (owner.since ?? -Infinity);
      if (isAfterCut) owner.affected.add(invocation.id);
      if (invocation.service !== undefined)
        this.#invocations.set(invocation.id, { ...this.#invocations.get(invocation.id), ...invocation });
    }
  }

  /**
   * Records from `from` on could not be read in the second pass. If the partition keeps them, they may hide a
   * higher sequence number.
   */
  addGap(logId: number, from: bigint): void {
    if (from >= (this.#senders.get(logId)?.cut.end ?? from + 1n)) return;
    for (const sender of this.#senders.values())
      if (sender.cut.logId !== logId && !sender.settled.has(logId)) sender.isEstimate = true;
  }

  markUnread(): void {
    this.#allRecordsRead = false;
  }

  result(): ReadonlyMap<number, MeasuredLoss> {
    return new Map(
      [...this.#senders].map(([logId, sender]) => {
        const { since, until, affected } = sender;
        const application = {
          ...omitUndefined({ since, until }),
          invocations: [...affected].sort().map((id) => this.#invocations.get(id) ?? { id }),
          allRecordsRead: this.#allRecordsRead,
        };
        return [logId, { application, fillers: countFillers(sender) }];
      }),
    );
  }

  #addMessage(logId: number, { content: { message } }: ScannedRecord, isGivenUp: boolean): void {
    const sender = message && this.#senders.get(message.sender);
    if (message === undefined || sender === undefined) return;
    if (isGivenUp) sender.sent = largest(sender.sent, message.sequenceNumber + 1n);
    else if (message.sender !== logId) {
      sender.received = largest(sender.received, message.sequenceNumber + 1n);
      sender.settled.add(logId);
    }
  }
}

/** The estimate assumes that a record rarely causes more than one message. */
function countFillers({ next, received, sent, isEstimate, cut }: Sender): bigint {
  if (next === undefined) return cut.lostRecords + MARGIN;
  if (!isEstimate) return largest(received - next, 0n);
  return largest(largest(received, sent) - next, cut.lostRecords) + MARGIN;
}
