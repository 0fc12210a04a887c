import { Readable } from 'node:stream';
import { type ChainIdentity, identityOf } from '../core/chain.ts';
import { toJson } from '../core/codec/common.ts';
import type { LogId } from '../core/ids.ts';
import type { MetaStore } from '../log/metaStore.ts';
import { failureReply, parseAfter, parseLogId } from '../log/metastore/server.ts';
import type { HttpServer } from '../log/serving/httpServer.ts';
import type { Clock } from '../system/ports.ts';

const POLL_MS = 250;
/** Clients time out if a stream is idle, so the server sends a line every two seconds. */
const POLLS_PER_KEEP_ALIVE = 8;

interface WatchedStore {
  readonly store: MetaStore;
  readonly clock: Clock;
}

/**
 * `GET /v1/logs/:logId/watch` streams every new value of a register. The follower of 0.1.0 depends on it.
 */
export function addWatchRoute({ routes }: HttpServer, deps: WatchedStore): void {
  const stopping = new AbortController();
  routes.addHook('preClose', async () => stopping.abort());
  routes.get('/v1/logs/:logId/watch', { config: { role: 'monitor' } }, async (request, reply) => {
    const disconnected = new AbortController();
    reply.raw.once('close', () => disconnected.abort());
    const isOver = () => disconnected.signal.aborted || stopping.signal.aborted;
    const lines = watch(deps, parseLogId(request), parseAfter(request), isOver);
    // Without `connection: close`, a server that is stopping would wait for the idle connection to time out.
    return reply.header('connection', 'close').type('application/x-ndjson').send(Readable.from(lines));
  });
}

async function* watch(
  { store, clock }: WatchedStore,
  logId: LogId,
  after: ChainIdentity | undefined,
  isOver: () => boolean,
): AsyncGenerator<string> {
  const line = (value: object) => `${toJson(value)}\n`;
  let last = after;
  try {
    for (let polls = 0; !isOver(); polls += 1) {
      for await (const chain of store.history(logId, last)) {
        last = identityOf(chain);
        yield line({ chain });
      }
      if (polls % POLLS_PER_KEEP_ALIVE === 0) yield line({ alive: true });
      await clock.sleep(POLL_MS);
    }
    yield line({ failure: 'unavailable', message: 'The MetaStore server stopped.' });
  } catch (error) {
    yield line(failureReply(error).body.error);
  }
}
