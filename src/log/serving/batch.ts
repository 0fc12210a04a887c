import { Readable } from 'node:stream';
import type { FastifyReply } from 'fastify';
import { toJson } from '../../core/codec/common.ts';
import { Semaphore } from '../../system/concurrency.ts';
import { encodeBatchLine } from '../wire/batch.ts';
import type { CallReply } from './callStream.ts';
import type { HttpServer } from './httpServer.ts';

interface Batch {
  readonly calls: readonly unknown[];
  /** The number of calls that run concurrently. */
  readonly atATime: number;
  readonly run: (call: unknown) => Promise<CallReply>;
}

const CHUNK_CHARS = 256 * 1024;
/**
 * Finished lines are sent at least this often, so that the client can tell a long batch from a stalled
 * server.
 */
const FLUSH_MS = 100;

/**
 * Runs the calls of a batch and streams their responses (see `wire/batch.ts`). A call that throws fails
 * alone.
 */
export function sendBatch(
  server: HttpServer,
  reply: FastifyReply,
  { calls, atATime, run }: Batch,
): FastifyReply {
  const turns = new Semaphore(atATime);
  const replies = calls.map((call) => turns.take(() => run(call)).catch(server.toFailureReply));
  return reply.type('application/x-ndjson').send(Readable.from(encodeLines(replies)));
}

async function* encodeLines(replies: readonly Promise<CallReply>[]): AsyncIterable<string> {
  let text = '';
  let sentAt = performance.now();
  for (const pending of replies) {
    const { status, body } = await pending;
    text += encodeBatchLine(status, toJson(body));
    if (text.length < CHUNK_CHARS && performance.now() - sentAt < FLUSH_MS) continue;
    yield text;
    text = '';
    sentAt = performance.now();
  }
  if (text !== '') yield text;
}
