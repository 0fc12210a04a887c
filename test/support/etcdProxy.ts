import { once } from 'node:events';
import { createServer, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { request } from 'undici';

/**
 * What the proxy does with a request:
 *
 *   - `answer`: forwards it and returns the reply.
 *   - `loseAnswer`: forwards it and drops the reply.
 *   - `loseRequest`: drops it.
 *   - `delay`: disconnects the sender and holds the request until `release`.
 *   - `leaderChanged`: rejects it, as etcd does at the end of an election.
 *   - `full`: forwards it and answers "database space exceeded", as etcd does for the write that fills it.
 */
export type Fate = 'answer' | 'loseAnswer' | 'loseRequest' | 'delay' | 'leaderChanged' | 'full';

/** A fault-injecting proxy between a client and one etcd member. */
export class EtcdProxy {
  readonly url: string;
  readonly #server: Server;
  readonly #target: string;
  #delayed: (() => Promise<void>)[] = [];
  fateOf: (path: string, body: string) => Fate | Promise<Fate> = () => 'answer';
  /** Called after etcd has executed a request whose reply is about to be dropped. */
  done: () => Promise<void> = async () => undefined;

  private constructor(server: Server, target: string) {
    this.#server = server;
    this.#target = target;
    this.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  static async before(target: string): Promise<EtcdProxy> {
    const server = createServer();
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    const proxy = new EtcdProxy(server, target);
    server.on('request', async (incoming, outgoing) => {
      let body = '';
      for await (const chunk of incoming) body += chunk;
      await proxy.#handle(incoming.url ?? '', body, outgoing);
    });
    return proxy;
  }

  /** Delivers the delayed requests. */
  async release(): Promise<void> {
    const delayed = this.#delayed;
    this.#delayed = [];
    for (const send of delayed) await send();
  }

  async stop(): Promise<void> {
    this.#server.closeAllConnections();
    this.#server.close();
    await once(this.#server, 'close');
  }

  async #handle(path: string, body: string, outgoing: ServerResponse): Promise<void> {
    const send = () => request(`${this.#target}${path}`, { method: 'POST', body });
    const fate = await this.fateOf(path, body);
    if (fate === 'leaderChanged') {
      outgoing.writeHead(503).end(JSON.stringify({ code: 14, message: 'etcdserver: leader changed' }));
      return;
    }
    if (fate === 'full') {
      await (await send()).body.dump();
      outgoing
        .writeHead(429)
        .end(JSON.stringify({ code: 8, message: 'etcdserver: mvcc: database space exceeded' }));
      return;
    }
    if (fate === 'delay')
      this.#delayed.push(async () => {
        await (await send()).body.dump();
      });
    if (fate === 'loseAnswer') {
      await (await send()).body.dump();
      await this.done();
    }
    if (fate !== 'answer') {
      outgoing.socket?.destroy();
      return;
    }
    const { statusCode, body: answer } = await send();
    outgoing.writeHead(statusCode, { 'content-type': 'application/json' });
    outgoing.end(await answer.text());
  }
}

/** Whether a request writes a value, as opposed to a probe or a read. */
export const isChange = (path: string, body: string): boolean =>
  path === '/v3/kv/txn' && body.includes('"request_put"') && !body.includes('"ignore_value"');
