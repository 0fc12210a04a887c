import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { SeededRandom } from '../seededRandom.ts';

/**
 * What the proxy does with a request. With `lost` and `failed`, a write takes effect but the client is not
 * told so.
 */
export type Fate = 'through' | 'refused' | 'lost' | 'failed';

/** A proxy for an S3 server that makes a fraction of the requests fail, each in one of three ways. */
export class FaultProxy {
  readonly endpoint: string;
  /** The percentage of requests that fail. */
  percent = 0;
  /** The writes whose reply is dropped. Only writes are counted, starting at 1. */
  lostWrites: readonly number[] = [];
  writes = 0;
  /** Requests whose URL contains this string are refused. */
  refusing: string | undefined;
  /** Denies every write, as a bucket does for read-only keys. */
  isReadOnly = false;
  /** The percentage of requests that are answered with `SlowDown`. */
  throttledPercent = 0;
  /** Drops every connection. */
  isDown = false;
  /** Called for every request. */
  onRequest: (request: IncomingMessage) => void = () => {};
  faults = 0;
  requests = 0;
  #stalled: Promise<void> | undefined;
  readonly #server: Server;
  readonly #random: SeededRandom;
  readonly #upstream: URL;

  private constructor(server: Server, upstream: string, seed: number) {
    this.#server = server;
    this.#upstream = new URL(upstream);
    this.#random = new SeededRandom(seed);
    this.endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    server.on('request', (incoming, outgoing) => {
      this.onRequest(incoming);
      if (this.isDown) outgoing.destroy();
      else if (this.#stalled === undefined) this.#pass(incoming, outgoing);
      else void this.#stalled.then(() => outgoing.destroy());
    });
  }

  static async start(upstream: string, seed: number): Promise<FaultProxy> {
    // Closing an idle connection could race with a request, and add a fault that no test has asked for.
    const server = createServer({ keepAliveTimeout: 0 });
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    return new FaultProxy(server, upstream, seed);
  }

  async stop(): Promise<void> {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  /** Answers no request until the returned function is called, which drops the waiting requests. */
  stall(): () => void {
    let release = (): void => {};
    this.#stalled = new Promise((resolve) => {
      release = resolve;
    });
    return () => {
      this.#stalled = undefined;
      release();
    };
  }

  #fate({ method, url = '' }: IncomingMessage): Fate {
    this.requests += 1;
    if (this.refusing !== undefined && decodeURIComponent(url).includes(this.refusing)) return 'refused';
    if (method === 'PUT') this.writes += 1;
    if (method === 'PUT' && this.lostWrites.includes(this.writes)) return 'lost';
    if (this.#random.below(100) >= this.percent) return 'through';
    this.faults += 1;
    return (['refused', 'lost', 'failed'] as const)[this.#random.below(3)] ?? 'lost';
  }

  /** Forwards the Host header unchanged, because the signature covers it. */
  #pass(incoming: IncomingMessage, outgoing: ServerResponse): void {
    const fate = this.#fate(incoming);
    if (this.isReadOnly && incoming.method !== 'GET' && incoming.method !== 'HEAD') {
      incoming
        .resume()
        .on('end', () => outgoing.writeHead(403).end('<Error><Code>AccessDenied</Code></Error>'));
      return;
    }
    if (this.throttledPercent > 0 && this.#random.below(100) < this.throttledPercent) {
      incoming.resume().on('end', () => outgoing.writeHead(503).end('<Error><Code>SlowDown</Code></Error>'));
      return;
    }
    if (fate === 'refused') {
      incoming.resume().on('end', () => outgoing.writeHead(503).end());
      return;
    }
    const { hostname, port } = this.#upstream;
    const { method, url: path, headers } = incoming;
    const onward = request({ hostname, port, method, path, headers }, (answer) => {
      if (fate === 'through') {
        outgoing.writeHead(answer.statusCode ?? 502, answer.headers);
        answer.pipe(outgoing);
        return;
      }
      answer.resume().on('end', () => {
        if (fate === 'lost') outgoing.destroy();
        else outgoing.writeHead(500).end();
      });
    });
    onward.on('error', () => outgoing.destroy());
    incoming.pipe(onward);
  }
}
