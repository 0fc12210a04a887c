import { isFailure } from '../../core/errors.ts';
import { orInterrupted } from '../../system/retry.ts';
import type { App } from '../shared/app.ts';

export const STOPPED = 'The archive is no longer expected to keep up, until a follower runs again.';

/** Runs the part of a backup that follows the chains. Its error alone would not show that they were saved. */
export async function saveData<T>(app: App, work: Promise<T>): Promise<T> {
  try {
    return await orInterrupted(app, work);
  } catch (error) {
    if (isFailure(error))
      app.reporter.warn('The chains were saved, but the backup of the data is incomplete.');
    throw error;
  }
}
