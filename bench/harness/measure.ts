import { Bench, type Statistics } from 'tinybench';

/** The samples of one measurement and their statistics, in milliseconds unless `unit` says otherwise. */
export interface Measured {
  readonly unit: string;
  readonly median: number;
  readonly min: number;
  readonly max: number;
  readonly p99: number;
  readonly samples: readonly number[];
}

/**
 * One operation to measure. If only part of the call should count, `run` returns the duration of that part.
 * Setup and cleanup go into `before` and `after`, which are not timed.
 */
export interface Work {
  readonly name: string;
  readonly run: () => Promise<unknown>;
  readonly before?: () => Promise<void>;
  readonly after?: () => Promise<void>;
}

/**
 * Runs the operations in alternating rounds (A B A B …), so that other load on the machine affects them
 * equally. The operations are concurrent tasks of one `Bench`, and a `Baton` lets only one of them run at a
 * time.
 */
export async function interleaved(
  works: readonly Work[],
  { rounds }: { readonly rounds: number },
): Promise<Map<string, Measured>> {
  const baton = new Baton();
  const bench = new Bench({ concurrency: 'bench', iterations: rounds, ...EXACTLY });
  for (const [index, { name, run, before, after }] of works.entries()) {
    const timed = async () => {
      const own = await run();
      return typeof own === 'number' ? { overriddenDuration: own } : undefined;
    };
    bench.add(name, timed, {
      async: true,
      beforeEach: async () => {
        await baton.taken(index);
        await before?.();
      },
      afterEach: async () => {
        await after?.();
        baton.pass((index + 1) % works.length);
      },
    });
  }
  await bench.run();
  return new Map(bench.tasks.map(({ name, result }) => [name, measured(result, 'ms')]));
}

/** Computes statistics for samples that were taken elsewhere. */
export async function statisticsOf(samples: readonly number[], unit = 'ms'): Promise<Measured> {
  let next = 0;
  const bench = new Bench({ iterations: samples.length, ...EXACTLY });
  bench.add('samples', () => ({ overriddenDuration: samples[next++] ?? 0 }), { async: false });
  await bench.run();
  return { ...measured(bench.tasks[0]?.result, unit), samples };
}

/** Converts durations to rates, given the `amount` of work done in each. */
export function perSecond(measured: Measured, amount: number, unit: string): Measured {
  const rate = (ms: number) => (amount / ms) * 1_000;
  const { median, min, max, p99, samples } = measured;
  return {
    unit: `${unit}/s`,
    median: rate(median),
    min: rate(max),
    max: rate(min),
    p99: rate(p99),
    samples: samples.map(rate),
  };
}

/** Runs exactly the requested number of iterations, and stops at the first failure. */
const EXACTLY = { time: 0, warmup: false, throws: true, retainSamples: true } as const;

function measured(result: object | undefined, unit: string): Measured {
  const { latency } = result as { latency?: Statistics };
  if (latency === undefined) throw new Error('nothing was measured');
  const { p50: median, min, max, p99, samples = [] } = latency;
  return { unit, median, min, max, p99, samples };
}

class Baton {
  #at = 0;
  readonly #waiting = new Map<number, () => void>();

  taken(index: number): Promise<void> {
    if (this.#at === index) return Promise.resolve();
    return new Promise((resolve) => this.#waiting.set(index, resolve));
  }

  pass(index: number): void {
    this.#at = index;
    const next = this.#waiting.get(index);
    this.#waiting.delete(index);
    next?.();
  }
}

export async function timed(action: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await action();
  return performance.now() - began;
}
