import { isPortError } from '../core/errors.ts';
import type { Clock } from './ports.ts';

/** Tries again while it fails for what may pass, for as long as a person would. */
export async function insist<T>(
  clock: Clock,
  { forMs, everyMs }: { readonly forMs: number; readonly everyMs: number },
  act: () => Promise<T>,
  mayPass: (error: unknown) => boolean = (error) => isPortError(error),
): Promise<T> {
  const deadline = clock.now() + forMs;
  for (;;) {
    try {
      return await act();
    } catch (error) {
      if (!mayPass(error) || clock.now() > deadline) throw error;
      await clock.sleep(everyMs);
    }
  }
}
