import { smallest } from '../../core/compare.ts';
import { isPortError } from '../../core/errors.ts';
import type { Position } from '../../core/ids.ts';
import { LIMITS } from '../../core/limits.ts';
import { NO_PAYLOAD, nextOwn, type Stripe } from '../../core/native/stripes.ts';
import { backOffMs, rest } from '../../system/retry.ts';
import { appendParts } from '../loglets/striped.ts';
import type { Answer, AppendOutcome, Refusal, StripePart } from '../logServer.ts';
import { Sequencer, type SequencerOptions } from './sequencer.ts';

/** A part that arrived before an earlier one. Its payloads include the placeholders. */
interface EarlyPart {
  readonly payloads: readonly Uint8Array[];
  readonly bytes: number;
  readonly resolve: (outcome: AppendOutcome | Promise<AppendOutcome>) => void;
}

/** The shortest and longest delay between two rounds of asking the other stripes for their tails. */
const POLL = { firstMs: 40, mostMs: 500 };

/**
 * The sequencer of one stripe (protocol §12). A client reserves positions from the sequencer of stripe 0, and
 * then sends each sequencer its part of the batch. Parts are replicated in the order of their positions,
 * whatever the order in which they arrive. If a part never arrives because its client died, the sequencer
 * stops, and the log continues in a new loglet that starts at the gap.
 */
export class StripeSequencer extends Sequencer {
  readonly #options: SequencerOptions;
  readonly #stripe: Stripe;
  readonly #early = new Map<Position, EarlyPart>();
  #earlyBytes = 0;
  /** The first position that no part has covered yet. */
  #next: Position;
  #reserved: Position;
  #isWatching = false;
  #isPolling = false;

  constructor(options: SequencerOptions, stripe: Stripe) {
    super({ ...options, stripe: stripe.index });
    this.#options = options;
    this.#stripe = stripe;
    this.#next = options.descriptor.start;
    this.#reserved = options.descriptor.start;
  }

  /** Back-pressure applies here, because rejecting a part later would leave a gap. */
  reserve(count: number): Answer<{ readonly from: Position }> {
    const refusal = this.refusal();
    if (refusal) return { ok: false, refusal };
    const from = this.#reserved;
    this.#reserved += BigInt(count);
    return { ok: true, value: { from } };
  }

  async appendWhole(payloads: readonly Uint8Array[]): Promise<AppendOutcome> {
    const reserved = this.reserve(payloads.length);
    if (!reserved.ok) return { outcome: 'rejected', refusal: reserved.refusal };
    return await appendParts(this.#options.descriptor, this.#options.connect, reserved.value.from, payloads);
  }

  async appendPart(own: readonly Uint8Array[], part: StripePart): Promise<AppendOutcome> {
    const payloads = this.#withPlaceholders(own, part);
    if (payloads === undefined) return { outcome: 'rejected', refusal: { code: 'wrongStripe' } };
    const refusal = this.#refusalOf(part);
    if (refusal) return { outcome: 'rejected', refusal };
    return await new Promise((resolve) => {
      const bytes = own.reduce((sum, { length }) => sum + length, 0);
      this.#early.set(part.from, { payloads, bytes, resolve });
      this.#earlyBytes += bytes;
      this.#replicateInOrder();
      if (this.#early.size > 0 && !this.#isWatching) this.#watchGap().catch((error) => this.broken(error));
    });
  }

  /** Returns the first gap in any stripe. It throws `PortError` if a stripe's sequencer does not respond. */
  async firstGap(): Promise<Answer<{ readonly tail: Position }>> {
    const { descriptor, connect } = this.#options;
    const asked = (descriptor.sequencer.stripes ?? []).map(({ serverId, incarnation }, stripe) =>
      stripe === this.#stripe.index
        ? ({ ok: true, value: { tail: this.acknowledged() } } as const)
        : (connect(serverId)?.acknowledgedTail(this.logletId, stripe) ??
          ({ ok: false, refusal: { code: 'sequencerGone', incarnation } } as const)),
    );
    const answers = await Promise.all(asked);
    const tails = answers.flatMap((answer) => (answer.ok ? [answer.value.tail] : []));
    return answers.find(({ ok }) => !ok) ?? { ok: true, value: { tail: tails.reduce(smallest) } };
  }

  override stop(refusal: Refusal, reason: string): void {
    super.stop(refusal, reason);
    for (const [from, { resolve }] of this.#early) resolve({ outcome: 'unknown', from, reason });
    this.#early.clear();
  }

  /**
   * A shared store acknowledges a position only after all earlier ones, so only separate stripes must ask the
   * others.
   */
  protected override advanced(acknowledged: Position): void {
    if (this.separateStripe === undefined) super.advanced(acknowledged);
    else if (!this.#isPolling) this.#pollOthers().catch((error) => this.broken(error));
  }

  /** Returns `undefined` if the number of payloads is not the stripe's share of the positions. */
  #withPlaceholders(own: readonly Uint8Array[], { from, count }: StripePart): Uint8Array[] | undefined {
    const { start } = this.#options.descriptor;
    if (from < start) return undefined;
    const first = Number(nextOwn(from, start, this.#stripe) - from);
    if (own.length !== Math.max(0, Math.ceil((count - first) / this.#stripe.count))) return undefined;
    const payloads = new Array<Uint8Array>(count).fill(NO_PAYLOAD);
    for (const [index, payload] of own.entries()) payloads[first + index * this.#stripe.count] = payload;
    return payloads;
  }

  #refusalOf({ from }: StripePart): Refusal | undefined {
    if (this.stopped) return this.stopped;
    if (from < this.#next || this.#early.has(from)) return { code: 'conflict', position: from };
    const isFull = this.#earlyBytes > this.#options.queueBytes || this.#early.size >= LIMITS.batchEntries;
    return isFull && from > this.#next
      ? { code: 'full', detail: `the sequencer of ${this.logletId} has too many parts that wait for a gap` }
      : undefined;
  }

  #replicateInOrder(): void {
    for (let part = this.#early.get(this.#next); part !== undefined; part = this.#early.get(this.#next)) {
      this.#early.delete(this.#next);
      this.#earlyBytes -= part.bytes;
      this.#next += BigInt(part.payloads.length);
      part.resolve(this.replicate(part.payloads));
    }
  }

  /** Stops the sequencer if the same gap stays open for a whole timeout. */
  async #watchGap(): Promise<void> {
    const { clock, appendTimeoutMs } = this.#options;
    this.#isWatching = true;
    while (this.#early.size > 0) {
      const gap = this.#next;
      await clock.sleep(appendTimeoutMs, this.signal).catch(() => undefined);
      if (this.#next === gap) this.giveUp(`the entry at ${gap} did not arrive within ${appendTimeoutMs} ms`);
    }
    this.#isWatching = false;
  }

  /**
   * Learns how far all stripes are durable, so that this stripe's stores can serve readers. Appends do not
   * wait for it.
   */
  async #pollOthers(): Promise<void> {
    this.#isPolling = true;
    let idlePolls = 0;
    while (!this.signal.aborted && this.committed() < this.acknowledged()) {
      const before = this.committed();
      try {
        const answer = await this.firstGap();
        if (answer.ok) this.commit(answer.value.tail);
        else if (answer.refusal.code !== 'notActivated')
          this.giveUp(`the sequencer of another stripe answered ${answer.refusal.code}`);
      } catch (error) {
        if (!isPortError(error)) throw error;
      }
      idlePolls = this.committed() > before ? 0 : idlePolls + 1;
      await rest(this.#options.clock, backOffMs(POLL, idlePolls), this.signal);
    }
    this.#isPolling = false;
  }
}
