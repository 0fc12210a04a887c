import type { FastifyInstance } from 'fastify';
import { Counter, Gauge, Registry } from 'prom-client';
import type { Incarnation, ServerId, StoreId } from '../../core/ids.ts';
import { newHttpServer, type Serving } from '../serving/httpServer.ts';
import { addRoutes, failureReply } from './http/routes.ts';
import { openStore, type StoreOptions } from './lmdb/open.ts';
import { LogServerNode, type NodeOptions } from './node.ts';

export type LogServerOptions = Serving & StoreOptions & Omit<NodeOptions, 'store' | 'observe'>;

export interface RunningLogServer {
  readonly url: string;
  readonly serverId: ServerId;
  readonly storeId: StoreId;
  readonly incarnation: Incarnation;
  /** Waits for accepted appends, finishes the requests in progress, and releases the store. */
  stop(): Promise<void>;
}

/** Serves a store over HTTP. Throws `E_NEEDS_TLS`, `E_WRONG_STORE`, `E_STORE_LOCKED` or `E_STORE_UNFORMATTED`. */
export async function startLogServer(options: LogServerOptions): Promise<RunningLogServer> {
  const server = newHttpServer(options, {
    name: `LogServer ${options.serverId}`,
    harm: 'seal and rewrite logs',
    bodyLimit: 1024 * 1024,
    failureReply,
  });
  const store = await openStore(options);
  const metrics = new Metrics();
  const node = new LogServerNode({ ...options, store, observe: metrics.batch });
  try {
    metrics.watch(server.routes, node);
    addRoutes(server, node, metrics.registry);
    return {
      url: await server.listen(),
      serverId: options.serverId,
      storeId: store.server().storeId,
      incarnation: node.incarnation,
      async stop() {
        await node.sequencers.drain();
        await server.close();
        await node.stop();
      },
    };
  } catch (cause) {
    await node.stop();
    throw cause;
  }
}

/** Prometheus metrics. Each server has its own registry, because several may run in one process. */
class Metrics {
  readonly registry = new Registry();
  readonly #requests = this.#counter('requests_total', 'Answered requests. Status 409 is a refusal.', [
    'route',
    'status',
  ]);
  readonly #commits = this.#counter('commits_total', 'Batches committed durably, each with one disk flush.');
  readonly #commands = this.#counter('commands_total', 'Commands in the committed batches.');
  readonly #writes = this.#counter('writes_total', 'Records and entries written by the committed batches.');

  /** Called after each batch of the store. */
  readonly batch = ({ commands, writes }: { readonly commands: number; readonly writes: number }): void => {
    if (writes > 0) this.#commits.inc();
    this.#commands.inc(commands);
    this.#writes.inc(writes);
  };

  watch(server: FastifyInstance, node: LogServerNode): void {
    this.#gauge('sequencers', 'Loglets whose sequencer runs in this process.', () => node.sequencers.size);
    this.#gauge('healthy', '1 while the store can be written, 0 after a failed commit.', () =>
      node.failure === undefined ? 1 : 0,
    );
    this.#gauge(
      'has_room',
      'Disk space. 1: enough, 0.5: nearly full, 0: full, so entries are refused.',
      async () => ({ enough: 1, little: 0.5, none: 0 })[(await node.status()).room ?? 'enough'],
    );
    server.addHook('onResponse', async (request, reply) => {
      this.#requests.inc({ route: request.routeOptions.url ?? 'unknown', status: reply.statusCode });
    });
  }

  #counter(name: string, help: string, labelNames: string[] = []): Counter {
    return new Counter({
      name: `vlog_dr_logserver_${name}`,
      help,
      labelNames,
      registers: [this.registry],
    });
  }

  #gauge(name: string, help: string, read: () => number | Promise<number>): void {
    const collect = async () => gauge.set(await read());
    const gauge: Gauge = new Gauge({
      name: `vlog_dr_logserver_${name}`,
      help,
      registers: [this.registry],
      collect,
    });
  }
}
