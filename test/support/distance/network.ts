import { connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Listening, listen } from '../proxies.ts';
import { type Exchange, isListing, Traffic } from './traffic.ts';

/** The round trips are in milliseconds. */
export interface Distance {
  readonly serverMs: number;
  readonly bucketReadMs: number;
  /** For a listing, a write or a deletion. */
  readonly bucketWriteMs: number;
  /** The bytes per second that all connections to the servers share. */
  readonly uplink?: number;
}

export const LOOPBACK: Distance = { serverMs: 0, bucketReadMs: 0, bucketWriteMs: 0 };
export const ADMIN_HOST: Distance = { serverMs: 2, bucketReadMs: 30, bucketWriteMs: 100 };
export const LAPTOP: Distance = { ...ADMIN_HOST, serverMs: 60 };
/** 20 Mbit/s. */
export const HOME: Distance = { ...LAPTOP, uplink: 2_500_000 };

/** TCP proxies that put a bucket and some servers at a distance, and record the requests to them. */
export class Network {
  distance: Distance = LOOPBACK;
  readonly #proxies = new Map<number, Listening>();
  #exchanges: Exchange[] = [];
  #uplinkFreeAt = 0;

  static async to(bucket: string | undefined, servers: readonly string[]): Promise<Network> {
    const network = new Network();
    for (const url of new Set([...servers, ...(bucket ? [bucket] : [])])) {
      const port = Number(new URL(url).port);
      const proxy = createServer({ noDelay: true, allowHalfOpen: true }, (near) =>
        network.#join(near, port, url === bucket),
      );
      network.#proxies.set(port, await listen(proxy));
    }
    return network;
  }

  /** The proxy's address for one of the servers. */
  locate(url: string): string {
    return this.#proxies.get(Number(new URL(url).port)).address;
  }

  /** The environment for a process that has loaded `redirect.mjs`. */
  get env(): Record<string, string> {
    const ports = [...this.#proxies].map(([port, { address }]) => [port, Number(new URL(address).port)]);
    return { REDIRECTED_PORTS: JSON.stringify(Object.fromEntries(ports)) };
  }

  /** Returns the traffic since the previous call. */
  take(): Traffic {
    return new Traffic(this.#exchanges.splice(0));
  }

  close(): void {
    for (const proxy of this.#proxies.values()) proxy.close();
  }

  #join(near: Socket, port: number, isToBucket: boolean): void {
    const far = connect({ port, host: '127.0.0.1', noDelay: true, allowHalfOpen: true });
    const [toFar, toNear] = [new Delay(), new Delay()];
    const readTripMs = (): number => (isToBucket ? this.distance.bucketReadMs : this.distance.serverMs);
    // TCP's handshake costs a round trip, and a bucket's TLS handshake another.
    let handshakeMs = readTripMs() * (isToBucket ? 2 : 1);
    let open: Exchange | undefined;
    near.on('data', async (chunk: Buffer) => {
      let delayMs = handshakeMs + readTripMs() / 2;
      handshakeMs = 0;
      if (open === undefined) {
        const [, line = ''] = /^(\w+ \S+) HTTP\/1/.exec(chunk.toString('latin1', 0, 2_000)) ?? [];
        open = { isToBucket, line, beganAt: performance.now(), sentBytes: 0 };
        this.#exchanges.push(open);
        if (isToBucket && (isListing(line) || /^(PUT|POST|DELETE)/.test(line)))
          delayMs += this.distance.bucketWriteMs - readTripMs();
      }
      open.sentBytes += chunk.length;
      if (!isToBucket && this.distance.uplink) {
        // Each connection queues one chunk at a time, so they share the uplink evenly.
        near.pause();
        await this.#transmit(chunk.length, this.distance.uplink);
        near.resume();
      }
      toFar.after(delayMs, () => far.write(chunk));
    });
    far.on('data', (chunk: Buffer) => {
      const answered = chunk.toString('latin1', 0, 12) === 'HTTP/1.1 100' ? undefined : open;
      if (answered !== undefined) open = undefined;
      toNear.after(readTripMs() / 2, () => {
        if (answered !== undefined) answered.endedAt = performance.now();
        near.write(chunk);
      });
    });
    near.on('end', () => toFar.after(readTripMs() / 2, () => far.end()));
    far.on('end', () => toNear.after(readTripMs() / 2, () => near.end()));
    near.on('error', () => undefined).on('close', () => toFar.after(0, () => far.destroySoon()));
    far.on('error', () => toNear.after(0, () => near.destroy()));
  }

  #transmit(bytes: number, bytesPerSecond: number): Promise<void> {
    const now = performance.now();
    this.#uplinkFreeAt = Math.max(this.#uplinkFreeAt, now) + (1_000 * bytes) / bytesPerSecond;
    return sleep(this.#uplinkFreeAt - now);
  }
}

/** Runs actions in their order, and none before its delay has passed. */
class Delay {
  #last: Promise<unknown> = Promise.resolve();

  after(ms: number, action: () => unknown): void {
    this.#last = Promise.all([this.#last, ms > 0 && sleep(ms)]).then(action);
  }
}
