import { DrError, isPortError } from '../../../core/errors.ts';
import type { Position } from '../../../core/ids.ts';
import type { Clock } from '../../../system/ports.ts';
import { retry } from '../../../system/retry.ts';

const IDLE_ATTEMPTS = 5;
const PAUSE_MS = 1_000;

/**
 * Repeats the copy of a log as long as it advances. Its servers may restart one after another, and a server that
 * is busy with the other logs may appear unreachable. Each attempt skips the entries that are already written, and
 * passes the position at which it continues to `onResume`.
 */
export function retryCopy(
  clock: Clock,
  from: Position,
  copy: (onResume: (position: Position) => void) => Promise<void>,
): Promise<void> {
  let [reached, failures] = [from, 0];
  const onResume = (position: Position): void => {
    if (position > reached) [reached, failures] = [position, 0];
  };
  const mayRetry = (error: unknown): boolean => {
    failures += 1;
    return failures < IDLE_ATTEMPTS && mayPass(error);
  };
  return retry(clock, { everyMs: () => PAUSE_MS * failures }, () => copy(onResume), mayRetry);
}

function mayPass(error: unknown): boolean {
  return error instanceof DrError ? error.code === 'E_UNREACHABLE' : isPortError(error) && error.isTransient;
}
