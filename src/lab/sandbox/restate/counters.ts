import type { Counters } from '../results.ts';
import type { HttpApi, Reply } from './http.ts';

const COUNTERS = 8;

/** Returns a function that adds 1 to each counter in turn, and records the outcome in `counters`. */
export function addToCounters(ingress: HttpApi, counters: Counters): () => Promise<Reply> {
  let turn = 0;
  return async () => {
    const key = `c${turn++ % COUNTERS}`;
    const reply = await ingress.send({ path: `/counter/${key}/add` });
    if (reply.outcome === 'refused') return reply;
    const outcome = reply.outcome === 'acknowledged' ? 'acknowledged' : 'unknown';
    const told = counters[key] ?? { acknowledged: 0, unknown: 0 };
    counters[key] = { ...told, [outcome]: told[outcome] + 1 };
    return reply;
  };
}

export interface CounterVerdict {
  readonly key: string;
  readonly acknowledged: number;
  readonly unknown: number;
  readonly value: number;
  /**
   * `lost`: the value is below the number of acknowledged additions. `surplus`: it exceeds the number that
   * were requested.
   */
  readonly verdict: 'equal' | 'within' | 'lost' | 'surplus';
}

/** Compares every counter with the acknowledgements that its callers recorded. */
export async function checkCounters(
  ingress: HttpApi,
  counters: Counters,
): Promise<readonly CounterVerdict[]> {
  return await Promise.all(
    Object.entries(counters).map(async ([key, { acknowledged, unknown }]) => {
      const value = await ingress.require<number>({ path: `/counter/${key}/get` });
      return { key, acknowledged, unknown, value, verdict: judgeCounter(value, acknowledged, unknown) };
    }),
  );
}

function judgeCounter(value: number, acknowledged: number, unknown: number): CounterVerdict['verdict'] {
  if (value === acknowledged) return 'equal';
  if (value < acknowledged) return 'lost';
  return value <= acknowledged + unknown ? 'within' : 'surplus';
}
