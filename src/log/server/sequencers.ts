import type { Incarnation, LogletId, Position } from '../../core/ids.ts';
import { LIMITS } from '../../core/limits.ts';
import type { Answer, AppendOutcome, PausedLoglet, Refusal, StripePart } from '../logServer.ts';
import { enterData, notProvisioned } from './machine/commands.ts';
import { NOT_PAUSED, Sequencer, type SequencerOptions } from './sequencer.ts';
import type { View } from './store.ts';
import { StripeSequencer } from './stripeSequencer.ts';

interface SequencersOptions extends Omit<SequencerOptions, 'descriptor' | 'stripe'> {
  readonly view: View;
  readonly incarnation: Incarnation;
}

const WRONG_STRIPE: Refusal = { code: 'wrongStripe' };

/** The sequencers of one process. Each loglet has at most one for each stripe, which is created only once. */
export class Sequencers {
  readonly #options: SequencersOptions;
  readonly #live = new Map<LogletId, ReadonlyMap<number, Sequencer>>();
  /**
   * Loglets whose sequencer in this process has ended. They never get a second one, even if nothing was
   * stored.
   */
  readonly #ended = new Set<LogletId>();
  #stopping = false;

  constructor(options: SequencersOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#live.size;
  }

  async append(
    logletId: LogletId,
    payloads: readonly Uint8Array[],
    part?: StripePart,
  ): Promise<AppendOutcome> {
    const sequencer = this.#find(logletId, part?.stripe);
    if ('code' in sequencer) return { outcome: 'rejected', refusal: sequencer };
    const refusal = tooLarge(payloads);
    if (refusal) return { outcome: 'rejected', refusal };
    if (!(sequencer instanceof StripeSequencer))
      return part === undefined ? sequencer.append(payloads) : { outcome: 'rejected', refusal: WRONG_STRIPE };
    // A client that knows nothing of stripes sends the whole batch, and this server splits it.
    return part === undefined ? sequencer.appendWhole(payloads) : sequencer.appendPart(payloads, part);
  }

  reserve(logletId: LogletId, count: number): Answer<{ readonly from: Position }> {
    const sequencer = this.#find(logletId);
    if ('code' in sequencer) return { ok: false, refusal: sequencer };
    return sequencer instanceof StripeSequencer
      ? sequencer.reserve(count)
      : { ok: false, refusal: WRONG_STRIPE };
  }

  async acknowledgedTail(logletId: LogletId, stripe?: number): Promise<Answer<{ readonly tail: Position }>> {
    const sequencer = this.#find(logletId, stripe);
    if ('code' in sequencer) return { ok: false, refusal: sequencer };
    if (stripe === undefined && sequencer instanceof StripeSequencer) return await sequencer.firstGap();
    return { ok: true, value: { tail: sequencer.acknowledged() } };
  }

  async pause(pauseId: string, logletIds: readonly LogletId[], forMs: number): Promise<PausedLoglet[]> {
    const pauses = logletIds.map(async (logletId): Promise<PausedLoglet> => {
      const sequencer = this.#find(logletId);
      if ('code' in sequencer) return { logletId, answer: { ok: false, refusal: sequencer } };
      return { logletId, answer: await sequencer.pause(pauseId, forMs) };
    });
    return await Promise.all(pauses);
  }

  /**
   * If a sequencer has ended in the meantime, its pause did not last until now, so the answer is `notPaused`.
   */
  resume(pauseId: string, logletIds: readonly LogletId[]): PausedLoglet[] {
    return logletIds.map((logletId) => ({
      logletId,
      answer: this.#live.get(logletId)?.get(0)?.resume(pauseId) ?? NOT_PAUSED,
    }));
  }

  /**
   * Stops the sequencer of a sealed loglet. The local copy accepts no more entries, so no new entry can reach
   * every store.
   */
  sealed(logletId: LogletId): void {
    const localTail = this.#options.view.loglet(logletId)?.localTail ?? 0n;
    this.#stop(logletId, { code: 'sealed', localTail }, 'the loglet was sealed');
    this.#live.delete(logletId);
    // From now on the sealed copy itself prevents a new sequencer.
    this.#ended.delete(logletId);
  }

  /**
   * Remembers that the sequencer ended, because a copy that is provisioned again under the same id would look
   * unused.
   */
  dropped(logletId: LogletId): void {
    this.#stop(logletId, notProvisioned(logletId), 'the loglet was dropped');
    this.#end(logletId);
  }

  stopAll(refusal: Refusal, reason: string): void {
    for (const logletId of this.#live.keys()) {
      this.#stop(logletId, refusal, reason);
      this.#end(logletId);
    }
  }

  async drain(): Promise<void> {
    this.#stopping = true;
    const gone = this.#gone();
    const all = [...this.#live.values()].flatMap((stripes) => [...stripes.values()]);
    await Promise.all(all.map((sequencer) => sequencer.drain(gone)));
  }

  /** A loglet without stripes has only the sequencer 0. */
  #find(logletId: LogletId, stripe = 0): Sequencer | Refusal {
    const { view } = this.#options;
    const barred = enterData(view);
    if (barred) return barred;
    if (this.#stopping || this.#ended.has(logletId)) return this.#gone();
    const live = this.#live.get(logletId) ?? this.#start(logletId);
    if ('code' in live) return live;
    for (const { stopped } of live.values()) {
      if (stopped === undefined) continue;
      this.#stop(logletId, stopped, 'the sequencer of another stripe stopped');
      this.#end(logletId);
      return stopped;
    }
    return live.get(stripe) ?? this.#gone();
  }

  /**
   * Starts a sequencer only on a copy that has never been written to. One that resumed another sequencer's
   * work could assign a position twice.
   */
  #start(logletId: LogletId): ReadonlyMap<number, Sequencer> | Refusal {
    const { view, self, incarnation } = this.#options;
    const held = view.loglet(logletId);
    const descriptor = view.descriptor(logletId);
    if (held === undefined || descriptor === undefined) return notProvisioned(logletId);
    if (held.sealed) return { code: 'sealed', localTail: held.localTail };
    const { sequencer } = descriptor;
    const mine = (sequencer.stripes ?? [sequencer]).flatMap((one, index) =>
      one.serverId === self && one.incarnation === incarnation ? [index] : [],
    );
    if (mine.length === 0 || held.localTail !== held.start) return this.#gone();
    if (held.activatedAt === undefined) return { code: 'notActivated', logletId };
    const options = { ...this.#options, descriptor };
    const count = sequencer.stripes?.length;
    const create = (index: number) =>
      count === undefined ? new Sequencer(options) : new StripeSequencer(options, { index, count });
    const started = new Map(mine.map((index) => [index, create(index)]));
    this.#live.set(logletId, started);
    return started;
  }

  #stop(logletId: LogletId, refusal: Refusal, reason: string): void {
    for (const sequencer of this.#live.get(logletId)?.values() ?? []) sequencer.stop(refusal, reason);
  }

  #end(logletId: LogletId): void {
    this.#live.delete(logletId);
    this.#ended.add(logletId);
  }

  #gone(): Refusal {
    return { code: 'sequencerGone', incarnation: this.#options.incarnation };
  }
}

function tooLarge(payloads: readonly Uint8Array[]): Refusal | undefined {
  const largest = payloads.reduce((size, payload) => Math.max(size, payload.length), 0);
  if (largest > LIMITS.entryBytes)
    return { code: 'full', detail: `an entry of ${largest} bytes; the limit is ${LIMITS.entryBytes}` };
  if (payloads.length > LIMITS.batchEntries)
    return {
      code: 'full',
      detail: `${payloads.length} entries at once; the limit is ${LIMITS.batchEntries}`,
    };
  return undefined;
}
