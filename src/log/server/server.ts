import type { FastifyInstance } from 'fastify';
import { Counter, Gauge, Registry } from 'prom-client';
import type { Incarnation, ServerId, StoreId } from '../../core/ids.ts';
import { INPUT_LIMITS } from '../../core/limits.ts';
import { newHttpServer, type Serving } from '../serving/httpServer.ts';
import type { BatchObserver } from './groupCommit.ts';
import { addRoutes, failureReply } from './http/routes.ts';
import { addStreamedRoutes, type CallObserver } from './http/streamedRoutes.ts';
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

/**
 * Serves a store over HTTP. Throws `E_NEEDS_TLS`, `E_WRONG_STORE`, `E_STORE_LOCKED` or `E_STORE_UNFORMATTED`.
 */
export async function startLogServer(options: LogServerOptions): Promise<RunningLogServer> {
  const server = newHttpServer(options, {
    name: `LogServer ${options.serverId}`,
    harm: 'seal and rewrite logs',
    bodyLimit: INPUT_LIMITS.logServerRequestBytes,
    failureReply,
  });
  const store = await openStore(options);
  // Each server has its own Prometheus registry, because several may run in one process.
  const registry = new Registry();
  const countStreamed = countRequests(registry, server.routes);
  const node = new LogServerNode({ ...options, store, observe: countBatches(registry) });
  try {
    addGauges(registry, node);
    addRoutes(server, node, registry);
    addStreamedRoutes(server, node, countStreamed);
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

function metric(registry: Registry, name: string, help: string) {
  return { name: `vlog_dr_logserver_${name}`, help, registers: [registry] };
}

/** Counts the server's requests, and returns the function that counts a call on a stream. */
function countRequests(registry: Registry, server: FastifyInstance): CallObserver {
  const described = metric(registry, 'requests_total', 'Answered requests. Status 409 is a refusal.');
  // A counter validates and hashes its labels on every call, so successful calls are added when it is read.
  const successes = new Map<string, number>();
  const collect = (): void => {
    for (const [route, count] of successes) requests.inc({ route, status: 200 }, count);
    successes.clear();
  };
  const requests: Counter = new Counter({ ...described, labelNames: ['route', 'status'], collect });
  server.addHook('onResponse', async (request, reply) => {
    requests.inc({ route: request.routeOptions.url ?? 'unknown', status: reply.statusCode });
  });
  const streamed = new Counter(
    metric(registry, 'streamed_requests_total', 'Answered requests that arrived on a call stream.'),
  );
  return (route, status) => {
    if (status === 200) successes.set(route, (successes.get(route) ?? 0) + 1);
    else requests.inc({ route, status });
    streamed.inc();
  };
}

function countBatches(registry: Registry): BatchObserver {
  const counter = (name: string, help: string) => new Counter(metric(registry, name, help));
  const commits = counter('commits_total', 'Batches committed durably, each with one disk flush.');
  const commands = counter('commands_total', 'Commands in the committed batches.');
  const writes = counter('writes_total', 'Records and entries written by the committed batches.');
  return (batch) => {
    if (batch.writes > 0) commits.inc();
    commands.inc(batch.commands);
    writes.inc(batch.writes);
  };
}

function addGauges(registry: Registry, node: LogServerNode): void {
  const add = (name: string, help: string, read: () => number | Promise<number>): void => {
    const collect = async () => gauge.set(await read());
    const gauge: Gauge = new Gauge({ ...metric(registry, name, help), collect });
  };
  const room = async () => ({ enough: 1, little: 0.5, none: 0 })[(await node.status()).room ?? 'enough'];
  add('sequencers', 'Loglets whose sequencer runs in this process.', () => node.sequencers.size);
  add('healthy', '1 while the store can be written, 0 after a failed commit.', () => (node.failure ? 0 : 1));
  add('has_room', 'Disk space. 1: enough, 0.5: nearly full, 0: full, so entries are refused.', room);
}
