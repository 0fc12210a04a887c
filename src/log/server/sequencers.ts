import type { Incarnation, LogletId, Position } from '../../core/ids.ts';
import { LIMITS } from '../../core/limits.ts';
import type { Answer, AppendOutcome, PausedLoglet, Refusal } from '../LogServer.ts';
import { enterData, notProvisioned } from './machine/commands.ts';
import { NOT_PAUSED, Sequencer, type SequencerOptions } from './sequencer.ts';
import type { View } from './store.ts';

interface SequencersOptions extends Omit<SequencerOptions, 'descriptor'> {
  readonly view: View;
  readonly incarnation: Incarnation;
}

/** The sequencers of one process. Each loglet has at most one, which is created only once. */
export class Sequencers {
  readonly #options: SequencersOptions;
  readonly #live = new Map<LogletId, Sequencer>();
  /** Loglets whose sequencer in this process has ended. They never get a second one, even if nothing was stored. */
  readonly #ended = new Set<LogletId>();
  #stopping = false;

  constructor(options: SequencersOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#live.size;
  }

  append(logletId: LogletId, payloads: readonly Uint8Array[]): Promise<AppendOutcome> {
    const sequencer = this.#find(logletId);
    const refusal = 'code' in sequencer ? sequencer : tooLarge(payloads);
    if (refusal) return Promise.resolve({ outcome: 'rejected', refusal });
    return (sequencer as Sequencer).append(payloads);
  }

  acknowledgedTail(logletId: LogletId): Answer<{ readonly tail: Position }> {
    const sequencer = this.#find(logletId);
    if ('code' in sequencer) return { ok: false, refusal: sequencer };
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

  /** If a sequencer has ended in the meantime, its pause did not last until now, so the answer is `notPaused`. */
  resume(pauseId: string, logletIds: readonly LogletId[]): PausedLoglet[] {
    return logletIds.map((logletId) => ({
      logletId,
      answer: this.#live.get(logletId)?.resume(pauseId) ?? NOT_PAUSED,
    }));
  }

  /**
   * Stops the sequencer of a sealed loglet. The local copy accepts no more entries, so no new entry can reach every
   * store.
   */
  sealed(logletId: LogletId): void {
    const localTail = this.#options.view.loglet(logletId)?.localTail ?? 0n;
    this.#live.get(logletId)?.stop({ code: 'sealed', localTail }, 'the loglet was sealed');
    this.#live.delete(logletId);
    // From now on the sealed copy itself prevents a new sequencer.
    this.#ended.delete(logletId);
  }

  /**
   * Remembers that the sequencer ended, because a copy that is provisioned again under the same id would look unused.
   */
  dropped(logletId: LogletId): void {
    this.#live.get(logletId)?.stop(notProvisioned(logletId), 'the loglet was dropped');
    this.#end(logletId);
  }

  stopAll(refusal: Refusal, reason: string): void {
    for (const [logletId, sequencer] of this.#live) {
      sequencer.stop(refusal, reason);
      this.#end(logletId);
    }
  }

  async drain(): Promise<void> {
    this.#stopping = true;
    const gone = this.#gone();
    await Promise.all([...this.#live.values()].map((sequencer) => sequencer.drain(gone)));
  }

  #find(logletId: LogletId): Sequencer | Refusal {
    const { view } = this.#options;
    const barred = enterData(view);
    if (barred) return barred;
    if (this.#stopping || this.#ended.has(logletId)) return this.#gone();
    const live = this.#live.get(logletId);
    if (live === undefined) return this.#start(logletId);
    if (live.stopped === undefined) return live;
    this.#end(logletId);
    return live.stopped;
  }

  /**
   * Starts a sequencer only on a copy that has never been written to. One that resumed another sequencer's work could
   * assign a position twice.
   */
  #start(logletId: LogletId): Sequencer | Refusal {
    const { view, self, incarnation } = this.#options;
    const held = view.loglet(logletId);
    const descriptor = view.descriptor(logletId);
    if (held === undefined || descriptor === undefined) return notProvisioned(logletId);
    if (held.sealed) return { code: 'sealed', localTail: held.localTail };
    const { sequencer } = descriptor;
    const mine = sequencer.serverId === self && sequencer.incarnation === incarnation;
    if (!mine || held.localTail !== held.start) return this.#gone();
    if (held.activatedAt === undefined) return { code: 'notActivated', logletId };
    const started = new Sequencer({ ...this.#options, descriptor });
    this.#live.set(logletId, started);
    return started;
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
