import type { NodeEvidence } from '../../../core/restate/evidence.ts';
import { type Clock, steadyClock } from '../../../system/ports.ts';

/** A node that has just timed out gets this long to show that it is back. */
const GRACE_MS = 500;

interface TimedOut {
  readonly evidence: NodeEvidence;
  readonly at: number;
}

/**
 * A frozen node accepts connections and never answers, and a command observes the nodes many times. Only the first
 * observation waits for the timeouts. Later ones leave their request running, so a node that answers slowly gets its
 * full time again as soon as that answer arrives.
 */
export class NodeObserver {
  readonly #ask: (address: string) => Promise<NodeEvidence>;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #timedOut = new Map<string, TimedOut>();
  readonly #retries = new Map<string, Promise<NodeEvidence>>();

  constructor(ask: (address: string) => Promise<NodeEvidence>, clock: Clock, timeoutMs: number) {
    this.#ask = ask;
    this.#clock = steadyClock(clock);
    this.#timeoutMs = timeoutMs;
  }

  async observe(address: string): Promise<NodeEvidence> {
    const last = this.#timedOut.get(address);
    const pending = this.#retries.get(address);
    // An old timeout says nothing about the present, unless a request has been waiting ever since.
    if (last === undefined || (pending === undefined && this.#clock.now() - last.at > 2 * this.#timeoutMs))
      return await this.#askFully(address);
    const retry = pending ?? this.#askFully(address).finally(() => this.#retries.delete(address));
    this.#retries.set(address, retry);
    return await Promise.race([retry, this.#clock.sleep(GRACE_MS).then(() => last.evidence)]);
  }

  async #askFully(address: string): Promise<NodeEvidence> {
    const began = this.#clock.now();
    const evidence = await this.#ask(address);
    const at = this.#clock.now();
    if (evidence.answer.kind === 'silent' && at - began >= this.#timeoutMs)
      this.#timedOut.set(address, { evidence, at });
    else this.#timedOut.delete(address);
    return evidence;
  }
}
