import { MIB } from '../core/quantities.ts';
import { durationText, plural } from '../core/text.ts';
import type { Clock, Reporter } from './ports.ts';

const UPDATE_MS = 1_000;

export function bytesText(bytes: number): string {
  if (bytes < MIB) return `${Math.ceil(bytes / 1024)} KiB`;
  return bytes < 1024 * MIB ? `${(bytes / MIB).toFixed(1)} MiB` : `${(bytes / (1024 * MIB)).toFixed(2)} GiB`;
}

export function timeLeftText(ms: number): string {
  return `about ${durationText(Math.ceil(Math.max(0, ms) / 1_000) * 1_000)} left`;
}

interface Work {
  readonly title: string;
  readonly total: number;
  readonly unit: 'bytes' | 'records' | 'objects';
}

/**
 * Runs `work` as a stage that shows the amount done, the rate and the time left. `work` reports each amount
 * that it completes.
 */
export async function withProgress<T>(
  { reporter, clock }: { readonly reporter: Pick<Reporter, 'stage'>; readonly clock: Clock },
  { title, total, unit }: Work,
  work: (advance: (amount: number) => void) => Promise<T>,
): Promise<T> {
  const stage = reporter.stage(title);
  const noun = unit === 'records' ? 'record' : 'object';
  const format = unit === 'bytes' ? bytesText : (count: number): string => plural(Math.round(count), noun);
  const startedAt = clock.now();
  let [done, shownAt] = [0, startedAt];
  const rate = (): string => `${format((1_000 * done) / Math.max(1, clock.now() - startedAt))}/s`;
  try {
    const result = await work((amount) => {
      done += amount;
      if (clock.now() - shownAt < UPDATE_MS) return;
      shownAt = clock.now();
      const left = done === 0 ? '' : `, ${timeLeftText(((shownAt - startedAt) * (total - done)) / done)}`;
      stage.update(`${format(done)} of ${format(total)}, ${rate()}${left}`);
    });
    stage.done(`${format(done)}, ${rate()}`);
    return result;
  } catch (error) {
    stage.failed(`stopped after ${format(done)}`);
    throw error;
  }
}
