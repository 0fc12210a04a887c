import { parentPort, workerData } from 'node:worker_threads';
import { BACKUP_PROFILES, runBackupSeed } from './backups/run.ts';
import { reportOf } from './report.ts';
import { runSeed } from './run.ts';
import type { Scenario } from './scenario.ts';
import type { RunReport } from './tally.ts';

/** One worker's share of the seeds: every `stride`-th seed, starting at `offset`. */
export interface Share {
  readonly profiles: readonly string[];
  readonly start: number;
  readonly seeds: number;
  readonly offset: number;
  readonly stride: number;
  readonly off: readonly string[];
  /** Makes the operator follow the advice of `assess` in every profile. */
  readonly advised?: boolean;
}

/**
 * Runs a share of the seeds. An unhandled promise rejection counts as a violation in the run in which it
 * occurs.
 */
export async function runShare(
  share: Share,
  tell: (run: RunReport) => boolean | Promise<boolean>,
): Promise<void> {
  // A run creates thousands of expected timeout errors, so stack traces are turned off. Replay the seed to
  // see them.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  const forgotten: string[] = [];
  const remember = (error: unknown): void => {
    forgotten.push(error instanceof Error ? `${error.message} ${error.stack ?? ''}` : String(error));
  };
  process.on('unhandledRejection', remember);
  try {
    for (let n = share.offset; n < share.seeds; n += share.stride) {
      const profile = share.profiles[n % share.profiles.length] ?? 'calm';
      const seed = share.start + n;
      const options = { off: new Set(share.off), ...(share.advised === true && { change: advised }) };
      const report = BACKUP_PROFILES.includes(profile)
        ? await runBackupSeed(seed, { profile })
        : reportOf(await runSeed(profile, seed, options));
      const lost = forgotten.splice(0).map((message) => ({ invariant: 'no promise is forgotten', message }));
      const goesOn = await tell(
        lost.length === 0 ? report : { ...report, violations: [...report.violations, ...lost] },
      );
      if (!goesOn) return;
    }
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
    process.off('unhandledRejection', remember);
  }
}

export function advised(scenario: Scenario): Scenario {
  return { ...scenario, advised: true };
}

const port = parentPort;
if (port !== null) {
  await runShare(workerData as Share, (run) => {
    port.postMessage(run);
    return true;
  });
}
