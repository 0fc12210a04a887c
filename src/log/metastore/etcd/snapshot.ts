import { Agent } from 'undici';
import { z } from 'zod';
import { tryDecodeJson } from '../../../core/codec/chain.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { currentValue } from '../../../system/files.ts';
import { parseSocketPath } from '../../../system/network.ts';
import { createConnector, splitLines, toOrigin } from '../../http/connection.ts';
import { EtcdError, isLoginDisabled, noAnswer, refusal } from './failures.ts';
import { AUTHENTICATE, EtcdGateway, type GatewayOptions } from './gateway.ts';

/** A member that sends nothing for this long has stalled. The whole transfer may take any time. */
const STALL_MS = 60_000;

const failure = z.object({ message: z.string() });
const line = z.union([
  z.object({ result: z.object({ blob: z.string().default('') }) }),
  z.object({ error: failure }).transform(({ error }) => error),
  failure,
]);

/**
 * Yields the bytes of a member's snapshot, which end with their checksum. It uses the JSON gateway like every
 * other request, because a member with `--listen-client-http-urls` serves no gRPC at that address. This works even
 * without a majority. Throws `EtcdError`.
 */
export async function* streamSnapshot(
  options: GatewayOptions,
  endpoint: string,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  const authorization = await logIn(options, endpoint);
  const agent = new Agent({
    connect: createConnector(
      { timeout: options.requestTimeoutMs, socketPath: parseSocketPath(endpoint) },
      () => currentValue(options.tls) ?? {},
    ),
    headersTimeout: STALL_MS,
    bodyTimeout: STALL_MS,
  });
  try {
    const { statusCode, body } = await agent.request({
      origin: toOrigin(endpoint),
      path: '/v3/maintenance/snapshot',
      method: 'POST',
      headers: { 'content-type': 'application/json', ...omitUndefined({ authorization }) },
      body: '{}',
      signal,
    });
    for await (const text of splitLines(withFinalNewline(body))) {
      const reply = tryDecodeJson(line, text) ?? { message: `HTTP ${statusCode} ${text.slice(0, 200)}` };
      if ('message' in reply) throw refusal(statusCode, `${endpoint}: ${reply.message}`);
      yield Buffer.from(reply.result.blob, 'base64');
    }
  } catch (error) {
    signal.throwIfAborted();
    throw error instanceof EtcdError ? error : noAnswer(endpoint, error);
  } finally {
    await agent.destroy();
  }
}

/** The body of a failure may lack its newline. */
async function* withFinalNewline(chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
  let last: number | undefined;
  for await (const chunk of chunks) {
    last = chunk.at(-1) ?? last;
    yield chunk;
  }
  if (last !== undefined && last !== 10) yield Buffer.of(10);
}

async function logIn(options: GatewayOptions, endpoint: string): Promise<string | undefined> {
  if (options.user === undefined) return undefined;
  const gateway = new EtcdGateway({ ...options, endpoints: [endpoint], requestTimeoutMs: STALL_MS });
  try {
    return (await gateway.ask(endpoint, AUTHENTICATE, currentValue(options.user), { isAnonymous: true }))
      .token;
  } catch (error) {
    if (isLoginDisabled(error)) return undefined;
    throw error;
  } finally {
    await gateway.close();
  }
}
