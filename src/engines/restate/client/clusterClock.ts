import { ignorePortError, PortError } from '../../../core/errors.ts';
import { listAnswered } from '../../../core/restate/evidence.ts';
import { waitAtMost } from '../../../system/hedge.ts';
import { type Clock, steadyClock } from '../../../system/ports.ts';
import type { RestateContext } from '../context.ts';

/** The time of one node, and the value of our steady clock when its reply arrived. */
interface Reading {
  readonly at: number;
  readonly receivedAt: number;
  readonly roundTripMs: number;
}

/** After the first reply, the other nodes get this long, so that a frozen node delays nothing much. */
const LATER_REPLIES_MS = 100;
/** Twice the rate at which NTP may slew a clock. */
const DRIFT = 0.001;

/**
 * The time by the nodes' clocks, which also stamp the records. Every time in a base or in the record archive
 * comes from here, so the wall clock of this machine has no influence on a restore. It is the median of the
 * nodes that answer.
 */
export class ClusterClock implements Clock {
  readonly #deps: Pick<RestateContext, 'cluster' | 'clock'>;
  readonly #steady: Clock;
  #addresses: readonly string[] | undefined;
  #readings: readonly Reading[] = [];

  constructor(deps: Pick<RestateContext, 'cluster' | 'clock'>) {
    this.#deps = deps;
    this.#steady = steadyClock(deps.clock);
  }

  /** The time since the last successful `read`, or `Infinity` if there was none. */
  get ageMs(): number {
    return this.monotonic() - (this.#readings[0]?.receivedAt ?? -Infinity);
  }

  /** How far the wall clock of this machine is ahead of the nodes. It is 0 until a node has answered. */
  get skewMs(): number {
    return this.#readings.length === 0 ? 0 : this.#deps.clock.now() - this.now();
  }

  /** Never later than the nodes' time. Until a node has answered, this is the time of this machine. */
  now(): number {
    return this.#readings.length === 0 ? this.#deps.clock.now() : this.timeAt(this.monotonic());
  }

  /**
   * The time of this machine if the readings do not contradict it, otherwise the nearest time that they
   * allow.
   */
  estimate(): number {
    const earliest = this.now();
    const latest = earliest + median(this.#readings.map(({ roundTripMs }) => Math.ceil(roundTripMs)));
    return Math.min(Math.max(this.#deps.clock.now(), earliest), latest);
  }

  /**
   * Returns a time that the nodes had reached when `monotonic` returned this value. `read` must have
   * succeeded.
   */
  timeAt(monotonic: number): number {
    const times = this.#readings.map(({ at, receivedAt }) => {
      const elapsed = monotonic - receivedAt;
      return at + Math.floor(elapsed) - Math.floor(Math.abs(elapsed) * DRIFT);
    });
    return median(times);
  }

  monotonic(): number {
    return this.#steady.now();
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return this.#steady.sleep(ms, signal);
  }

  /**
   * Asks the nodes, by default those of the previous call. The result is never earlier than the nodes' time
   * at the beginning of this call. Throws `PortError` if no node with the admin role answers.
   */
  async read(addresses = this.#addresses): Promise<number> {
    const { cluster } = this.#deps;
    this.#addresses = addresses ?? listAnswered(await cluster.observe()).map(({ address }) => address);
    const readings: Reading[] = [];
    const askedAt = this.monotonic();
    let onReading = (): void => {};
    const first = new Promise<void>((resolve) => {
      onReading = resolve;
    });
    const all = Promise.all(
      this.#addresses.map(async (address) => {
        const at = await ignorePortError(() => cluster.readTime(address));
        if (at === undefined) return;
        const receivedAt = this.monotonic();
        readings.push({ at, receivedAt, roundTripMs: receivedAt - askedAt });
        onReading();
      }),
    );
    await Promise.race([first, all]);
    await waitAtMost(this.#steady, LATER_REPLIES_MS, all);
    if (readings.length === 0)
      throw new PortError('unavailable', {
        subject: 'read the time of the nodes',
        message: 'no node with the admin role answers',
      });
    this.#readings = [...readings];
    return median(readings.map(({ at }) => at));
  }
}

/** Returns the time by the nodes' clocks, or by the clock of this machine if no node answers. */
export async function readClusterTime(deps: Pick<RestateContext, 'cluster' | 'clock'>): Promise<number> {
  return (await ignorePortError(() => new ClusterClock(deps).read())) ?? deps.clock.now();
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor((values.length - 1) / 2)] ?? 0;
}
