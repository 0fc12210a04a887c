import { isPortError, NoCredentials, PortError } from '../core/errors.ts';
import { from } from '../system/origin.ts';
import { type Clock, withMethods } from '../system/ports.ts';
import { REPOSITORY_KEY } from './native/snapshots/format.ts';
import type { Repository } from './repository.ts';

/** An application's host may not read the repository. This says nothing about the repository's health. */
export class NoAccess extends PortError {
  /** The code for a call that cannot do without the repository. */
  readonly refusalCode: 'E_CONFIG' | 'E_DENIED' = 'E_DENIED';

  constructor(url: string, reason: string) {
    super('denied', { subject: `this host has no access to ${url}`, message: reason });
  }
}

/** The host lacks a key file, as the manual recommends for applications. */
export class MissingKey extends NoAccess {
  override readonly refusalCode = 'E_CONFIG';

  constructor(url: string, file: string) {
    super(url, `cannot read the key file ${file}`);
  }
}

const LOOKUP_EVERY_MS = 10_000;

/**
 * Reports denied reads as `NoAccess`. A search for credentials can take seconds, so after one has failed, reads
 * fail at once and the search is repeated in the background. Every write of a client begins with a read.
 */
export function withOptionalAccess(repository: Repository, clock: Pick<Clock, 'now'>): Repository {
  let failedLookup: { readonly error: NoAccess; at: number } | undefined;

  const classify = (failure: unknown): unknown => {
    failedLookup = undefined;
    if (!isPortError(failure, 'denied')) return failure;
    const error = new NoAccess(repository.url, failure.detail);
    if (failure instanceof NoCredentials) failedLookup = { error, at: clock.now() };
    return error;
  };

  const assertCredentials = (): void => {
    if (failedLookup === undefined) return;
    if (Math.abs(clock.now() - failedLookup.at) >= LOOKUP_EVERY_MS) {
      failedLookup.at = clock.now();
      repository.get(REPOSITORY_KEY).then(() => {
        failedLookup = undefined;
      }, classify);
    }
    throw failedLookup.error;
  };

  const guarded = withMethods(repository, {
    async get(key) {
      assertCredentials();
      try {
        return await repository.get(key);
      } catch (error) {
        throw classify(error);
      }
    },
    async *list(prefix, range) {
      assertCredentials();
      try {
        yield* repository.list(prefix, range);
      } catch (error) {
        throw classify(error);
      }
    },
  });
  return from('repository', guarded);
}
