import { z } from 'zod';
import { leanChainSchema, tryDecodeJson } from '../../core/codec/chain.ts';
import { toJson } from '../../core/codec/common.ts';
import type { LogId } from '../../core/ids.ts';
import type { Chain, ChainIdentity, Segment } from '../../core/native/chain.ts';
import { Batcher } from '../http/batches.ts';
import type { Call, Reply } from '../http/connection.ts';
import { decodeBatchLines } from '../wire/batch.ts';

/** A follower needs the newest few values of many registers. This route returns them in one response. */
export const SHORT_HISTORIES_PATH = '/v1/batch/history';

/** A history with more segments in all of its values has to be streamed. */
const SHORT_SEGMENTS = 1_024;
const LOGS_PER_REQUEST = 32;

/** Successive values share most segments, so each value lists positions in `segments`. */
const shortHistorySchema = z.strictObject({
  segments: z.array(leanChainSchema.shape.segments.element),
  chains: z.array(leanChainSchema.extend({ segments: z.array(z.number()).min(1) })),
});

/** Returns the server's response for one register, or `null` if its history is not short. */
export async function encodeShortHistory(history: AsyncIterable<Chain>): Promise<object | null> {
  const positions = new Map<Segment, number>();
  const place = (segment: Segment): number =>
    positions.get(segment) ?? positions.set(segment, positions.size).size - 1;
  const chains: object[] = [];
  let count = 0;
  for await (const chain of history) {
    count += chain.segments.length;
    if (count > SHORT_SEGMENTS) return null;
    chains.push({ ...chain, segments: chain.segments.map(place) });
  }
  return { segments: [...positions.keys()], chains };
}

function decodeShortHistory({ status, body }: Reply): Chain[] | null {
  const history = status === 200 ? tryDecodeJson(shortHistorySchema, body.toString()) : undefined;
  const chains = history?.chains.map((chain) => ({
    ...chain,
    segments: chain.segments.map((position) => history.segments[position]),
  }));
  return chains?.every(({ segments }) => !segments.includes(undefined)) ? (chains as Chain[]) : null;
}

interface Query {
  readonly logId: LogId;
  readonly body: ChainIdentity;
}

/** The client of the route. Concurrent reads share a request. */
export class ShortHistories {
  readonly #send: (call: Call) => Promise<Reply>;
  readonly #queries = new Batcher<Query, Chain[] | null>({
    send: (calls) => this.#ask(calls),
    weigh: () => 1 / LOGS_PER_REQUEST,
  });

  constructor(send: (call: Call) => Promise<Reply>) {
    this.#send = send;
  }

  /**
   * Returns the values after `after`. On `null`, the caller must use the stream, which also explains any
   * refusal or damage. Throws only if the server does not answer.
   */
  read(logId: LogId, after: ChainIdentity): Promise<Chain[] | null> {
    return this.#queries.ask({ logId, body: after });
  }

  async #ask(calls: readonly Query[]): Promise<(Chain[] | null)[]> {
    const reply = await this.#send({
      subject: 'history',
      path: SHORT_HISTORIES_PATH,
      body: toJson({ calls }),
    });
    const lines = reply.status === 200 ? decodeBatchLines(reply.body) : undefined;
    return lines?.length === calls.length ? lines.map(decodeShortHistory) : calls.map(() => null);
  }
}
