import { largest, smallest } from '../../core/compare.ts';
import type { LogletId, Position } from '../../core/ids.ts';
import type { Entry } from '../../core/native/chain.ts';
import { stripeAt } from '../../core/native/stripes.ts';
import type { Clock } from '../../system/ports.ts';
import type { Commands, Replies } from './machine/commands.ts';
import type { LogletRecord, View } from './store.ts';

type StoreRequest = Commands['store'];
type StoreReply = Replies['store'];

interface MergerOptions {
  readonly view: View;
  readonly clock: Clock;
  /** Runs a plain `store` command. */
  readonly store: (request: StoreRequest) => Promise<StoreReply>;
}

/** One stripe's entries and placeholders in [from, to). */
interface PendingPart extends StoreRequest {
  readonly from: Position;
  readonly to: Position;
  readonly resolve: (reply: Promise<StoreReply> | StoreReply) => void;
}

/** The state of one loglet. It is dropped when the loglet is idle. */
interface Merge {
  readonly stripes: number;
  readonly pending: Map<number, PendingPart>;
  readonly ended: AbortController;
  isWriting: boolean;
}

/** A request waits at most twice this long for the other stripes. Its sequencer then sends it again. */
const HOLD_MS = 500;

/**
 * Interleaves the stripes that share a store, so that the store holds an ordinary gapless copy (protocol
 * §12). Each sequencer has one request in flight. Once all stripes cover the copy's tail, the range that they
 * have in common is stored with a single command. A request is acknowledged when the copy holds all of it.
 */
export class StripeMerger {
  readonly #options: MergerOptions;
  readonly #merges = new Map<LogletId, Merge>();

  constructor(options: MergerOptions) {
    this.#options = options;
  }

  async store(stripe: number, request: StoreRequest): Promise<StoreReply> {
    const { logletId, entries } = request;
    const from = entries[0]?.position;
    const held = this.#options.view.loglet(logletId);
    if (from === undefined || !isOpen(held)) return await this.#confirm(request);
    const merge = this.#merges.get(logletId) ?? this.#begin(logletId);
    return await new Promise((resolve) => {
      merge.pending.get(stripe)?.resolve(retry(held));
      if (stripe >= merge.stripes) resolve({ ok: false, refusal: { code: 'wrongStripe' } });
      else merge.pending.set(stripe, { ...request, from, to: from + BigInt(entries.length), resolve });
      this.advance(logletId);
    });
  }

  /**
   * Responds to the requests that need not wait any longer, and stores what can be stored. A seal must also
   * call it.
   */
  advance(logletId: LogletId): void {
    const merge = this.#merges.get(logletId);
    if (merge === undefined || merge.isWriting) return;
    const held = this.#options.view.loglet(logletId);
    this.#respond(merge, (pending) => {
      if (!isOpen(held) || pending.to <= held.localTail) return this.#confirm(pending);
      return pending.from > held.localTail ? retry(held) : undefined;
    });
    if (held !== undefined && merge.pending.size === merge.stripes && merge.stripes > 0)
      void this.#write(merge, held);
    else if (!isOpen(held)) this.#end(logletId);
  }

  /** The state machine has the last word. In particular, a sealed copy refuses even entries that it holds. */
  #confirm({ logletId, knownCommitted }: StoreRequest): Promise<StoreReply> {
    return this.#options.store({ logletId, entries: [], knownCommitted });
  }

  async #write(merge: Merge, { logletId, start, localTail }: LogletRecord): Promise<void> {
    const parts = [...merge.pending.values()];
    const to = parts.map((part) => part.to).reduce(smallest);
    const entries: Entry[] = [];
    for (let position = localTail; position < to; position += 1n) {
      const part = merge.pending.get(stripeAt(position, start, merge.stripes));
      const entry = part?.entries[Number(position - part.from)];
      if (entry !== undefined) entries.push(entry);
    }
    const knownCommitted = parts.map((part) => part.knownCommitted).reduce(largest);
    merge.isWriting = true;
    const reply = this.#options.store({ logletId, entries, knownCommitted });
    const isStored = await reply.then(
      ({ ok }) => ok,
      () => false,
    );
    merge.isWriting = false;
    this.#respond(merge, (pending) =>
      !isStored || (parts.includes(pending) && pending.to <= to) ? reply : undefined,
    );
    if (isStored) this.advance(logletId);
  }

  #respond(
    merge: Merge,
    replyTo: (pending: PendingPart) => Promise<StoreReply> | StoreReply | undefined,
  ): void {
    for (const [stripe, pending] of merge.pending) {
      const reply = replyTo(pending);
      if (reply === undefined) continue;
      merge.pending.delete(stripe);
      pending.resolve(reply);
    }
  }

  #begin(logletId: LogletId): Merge {
    const stripes = this.#options.view.descriptor(logletId)?.sequencer.stripes?.length ?? 0;
    const merge: Merge = { stripes, pending: new Map(), ended: new AbortController(), isWriting: false };
    this.#merges.set(logletId, merge);
    void this.#expire(logletId, merge);
    return merge;
  }

  /** Turns away requests that have waited for a whole period, and forgets the loglet once it is idle. */
  async #expire(logletId: LogletId, merge: Merge): Promise<void> {
    const { signal } = merge.ended;
    while (!signal.aborted) {
      const waiting = [...merge.pending.values()];
      await this.#options.clock.sleep(HOLD_MS, signal).catch(() => undefined);
      if (signal.aborted || merge.isWriting) continue;
      this.#respond(merge, (pending) =>
        waiting.includes(pending) ? retry({ localTail: pending.from }) : undefined,
      );
      if (merge.pending.size === 0) this.#end(logletId);
    }
  }

  #end(logletId: LogletId): void {
    this.#merges.get(logletId)?.ended.abort();
    this.#merges.delete(logletId);
  }
}

function isOpen(held: LogletRecord | undefined): held is LogletRecord & { readonly sealed: false } {
  return held !== undefined && !held.sealed && held.activatedAt !== undefined;
}

/** The refusal that makes a sequencer send its entries again. */
function retry({ localTail }: Pick<LogletRecord, 'localTail'>): StoreReply {
  return { ok: false, refusal: { code: 'gap', localTail } };
}
