import type { Measured } from './measure.ts';

/** The options and helpers that a benchmark receives. */
export interface Setting {
  /**
   * Selects a short run with little data. Such a run checks that the benchmark works, but its timings are not
   * meaningful.
   */
  readonly quick: boolean;
  /** Measurements without a goal may be skipped. The others keep their sizes and their number of rounds. */
  readonly goalsOnly: boolean;
  /** The amount of log data, if `--size` was given. */
  readonly sizeMib?: number;
  /** The number of segments to rebuild, if `--segments` was given. */
  readonly segments?: number;
  /** A private temporary directory, which is deleted afterwards. All measurements use the same disk. */
  readonly dir: string;
  /** Prints a progress message. */
  readonly say: (text: string) => void;
  /**
   * Registers a cleanup that runs when the benchmark ends, even if it fails. Cleanups run in reverse order.
   */
  readonly defer: (undo: () => Promise<unknown>) => void;
  /**
   * Starts a resource once for all benchmarks that use the same key. Its cleanups run when the whole run
   * ends.
   */
  readonly shared: <T>(key: string, start: (setting: Setting) => Promise<T>) => Promise<T>;
}

/** One comparison, shown as a line of the table. */
export interface Line {
  readonly what: string;
  readonly ours: Measured;
  readonly peer?: { readonly name: string; readonly measured: Measured };
  /** Our value divided by the peer's. Higher is better for rates, and lower is better for durations. */
  readonly ratio?: number;
  readonly goal?: { readonly says: string; readonly met: boolean };
}

export interface Outcome {
  readonly lines: readonly Line[];
  /** The peers that are not installed on this machine, and how to install them. */
  readonly missing?: readonly string[];
  readonly notes?: readonly string[];
}

export interface Benchmark {
  readonly name: string;
  /**
   * Marks a benchmark that is meaningless at a small size. `--quick` skips it unless it is named on the
   * command line.
   */
  readonly isFullOnly?: true;
  run(setting: Setting): Promise<Outcome>;
}
