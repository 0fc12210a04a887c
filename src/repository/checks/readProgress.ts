import type { Clock, Reporter } from '../../system/ports.ts';
import { withMethods } from '../../system/ports.ts';
import { withProgress } from '../../system/progress.ts';
import type { Repository } from '../repository.ts';

export interface ProgressDeps {
  readonly reporter: Pick<Reporter, 'stage'>;
  readonly clock: Clock;
}

const DATA_OBJECT = /\.(entries|chunk|records)$/;

/**
 * Runs a check that reads all data under these prefixes, and shows its progress. It counts objects, because a
 * listing does not give their sizes. `check` must report each key that it has tried to read.
 */
export async function withReadProgress<T>(
  deps: ProgressDeps,
  { repository, prefixes }: { readonly repository: Repository; readonly prefixes: readonly string[] },
  check: (onRead: (key: string) => void) => Promise<T>,
): Promise<T> {
  const unread = new Set<string>();
  for (const prefix of prefixes)
    for await (const key of repository.list(prefix)) if (DATA_OBJECT.test(key)) unread.add(key);
  if (unread.size === 0) return await check(() => {});
  return await withProgress(
    deps,
    { title: 'reading the data', total: unread.size, unit: 'objects' },
    (advance) =>
      check((key) => {
        if (unread.delete(key)) advance(1);
      }),
  );
}

/** Returns a view that reports each key that it has tried to read. */
export function reportingReads(repository: Repository, onRead: (key: string) => void): Repository {
  return withMethods(repository, { get: (key) => repository.get(key).finally(() => onRead(key)) });
}
