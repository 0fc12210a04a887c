import { Agent, request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

const CLIENTS = 32;
const ACCOUNTS = 997;
const COUNTERS = 997;

type DescribeCall = (count: number) => { readonly path: string; readonly body?: string };

/** A payment of the sandbox's bank, which usually involves two partitions. */
export function describePayment(count: number): { path: string; body: string } {
  const [from, to] = [`customer${count % ACCOUNTS}`, `merchant${(7 * count) % ACCOUNTS}`];
  return {
    path: `/account/${from}/pay`,
    body: JSON.stringify([{ id: `p${count}`, from, to, delivery: 'call' }]),
  };
}

/** Calls a Restate sandbox through all ingresses, by default its counters. */
export class RestateCalls {
  readonly #origins: readonly string[];
  readonly #agent = new Agent({ keepAlive: true });
  readonly #describe: DescribeCall;
  #count = 0;

  constructor(
    origins: readonly string[],
    describe: DescribeCall = (count) => ({ path: `/counter/c${count % COUNTERS}/add` }),
  ) {
    this.#describe = describe;
    this.#origins = origins;
  }

  /** Makes `total` calls as fast as possible. */
  async send(total: number, makeBody?: () => string): Promise<void> {
    const last = this.#count + total;
    await this.#runClients(async () => {
      while (this.#count < last) await this.#call(makeBody?.());
    });
  }

  /**
   * Makes calls at `rate`, or as fast as the cluster answers if that is slower. Returns the achieved calls
   * per second.
   */
  async sustain(rate: number, forMs: number): Promise<number> {
    const began = performance.now();
    let started = 0;
    await this.#runClients(async () => {
      while (performance.now() - began < forMs) {
        const waitMs = began + (1_000 * started++) / rate - performance.now();
        if (waitMs > 0) await sleep(waitMs);
        await this.#call();
      }
    });
    return (1_000 * started) / (performance.now() - began);
  }

  close(): void {
    this.#agent.destroy();
  }

  async #runClients(client: () => Promise<void>): Promise<void> {
    await Promise.all(Array.from({ length: CLIENTS }, client));
  }

  #call(given?: string): Promise<void> {
    this.#count += 1;
    const { path, body = given } = this.#describe(this.#count);
    const url = new URL(path, this.#origins[this.#count % this.#origins.length]);
    const headers = body === undefined ? {} : { 'content-type': 'application/json' };
    return new Promise((resolve, reject) => {
      const sent = request(url, { method: 'POST', agent: this.#agent, headers }, (response) => {
        response.resume().on('end', () => {
          if (response.statusCode === 200) resolve();
          else reject(new Error(`${url} answered ${response.statusCode}`));
        });
      });
      sent.on('error', reject).end(body);
    });
  }
}
