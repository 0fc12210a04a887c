import type { Measured } from './measure.ts';

/** The options and helpers that a benchmark receives. */
export interface Setting {
  /**
   * Selects a short run with little data. Such a run checks that the benchmark works, but its timings are not
   * meaningful.
   */
  readonly quick: boolean;
  /** The amount of log data, if `--size` was given. */
  readonly sizeMib?: number;
  /** A private temporary directory, which is deleted afterwards. All measurements use the same disk. */
  readonly dir: string;
  /** Prints a progress message. */
  readonly say: (text: string) => void;
  /**
   * Registers a cleanup that runs when the benchmark ends, even if it fails. Cleanups run in reverse order.
   */
  readonly defer: (undo: () => Promise<unknown>) => void;
  /** Records the version of another program that takes part, which is published with the results. */
  readonly uses: (program: string, version: string) => void;
}

/** One comparison, shown as a line of the table. */
export interface Line {
  readonly what: string;
  readonly ours: Measured;
  readonly peer?: { readonly name: string; readonly measured: Measured };
  /** Our value divided by the peer's. Higher is better for rates, and lower is better for durations. */
  readonly ratio?: number;
  /** A detail is printed and saved, but published only if it misses its goal. */
  readonly isDetail?: true;
  readonly goal?: { readonly says: string; readonly met: boolean };
}

export interface Outcome {
  readonly lines: readonly Line[];
  /** The programs that are not installed, and how to install them. A run that lacks one fails. */
  readonly missing?: readonly string[];
  readonly notes?: readonly string[];
}

export interface Benchmark {
  readonly name: string;
  run(setting: Setting): Promise<Outcome>;
}
