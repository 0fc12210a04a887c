import { Bench } from 'tinybench';

/** The samples of one measurement and their statistics, in milliseconds unless `unit` says otherwise. */
export interface Measured {
  readonly unit: string;
  readonly median: number;
  readonly min: number;
  readonly max: number;
  readonly p99: number;
  readonly samples: readonly number[];
}

/** Computes statistics for samples that were taken elsewhere. */
export async function statisticsOf(samples: readonly number[], unit = 'ms'): Promise<Measured> {
  // tinybench would replace a missing sample with a time near zero, which meets most goals.
  if (samples.length === 0 || samples.some(Number.isNaN)) throw new Error('a measurement is missing');
  let next = 0;
  const bench = new Bench({ iterations: samples.length, time: 0, warmup: false, throws: true });
  bench.add('samples', () => ({ overriddenDuration: samples[next++] ?? 0 }), { async: false });
  const [task] = await bench.run();
  if (task?.result.state !== 'completed') throw new Error('the statistics are incomplete');
  const { p50: median, min, max, p99 } = task.result.latency;
  return { unit, median, min, max, p99, samples };
}

/** A figure without a range, such as a count or a percentile. */
export function single(value: number, unit = 'ms'): Measured {
  return { unit, median: value, min: value, max: value, p99: value, samples: [value] };
}

export async function timed(action: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await action();
  return performance.now() - began;
}
