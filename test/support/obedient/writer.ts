import { connect } from '../../../src/connect.ts';
import { sha256 } from '../../../src/core/canonical.ts';
import type { AckedEntry } from '../../../src/engines/native/verify/verifyAcked.ts';
import { realClock } from '../realClock.ts';

const PAUSE_MS = 100;

/** A client of the library that appends to each log until it is stopped, and outlasts every failure. */
export class Writer {
  readonly #ended: Promise<void>;
  #isStopped = false;

  /** Adds each acknowledged entry to `acked`. */
  constructor(config: string, logs: readonly string[], acked: AckedEntry[]) {
    this.#ended = this.#write(config, logs, acked);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#ended;
  }

  async #write(config: string, logs: readonly string[], acked: AckedEntry[]): Promise<void> {
    await using cluster = await connect({ config, onWarning: () => undefined });
    const appendTo = async (name: string): Promise<void> => {
      const log = cluster.log(name);
      while (!this.#isStopped) {
        const text = `entry ${crypto.randomUUID()}`;
        const position = await log.append(text).catch(() => undefined);
        if (position !== undefined)
          acked.push({ log: name, position: String(position), sha256: sha256(text) });
        await realClock.sleep(PAUSE_MS);
      }
    };
    await Promise.all(logs.map(appendTo));
  }
}
