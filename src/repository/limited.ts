import { type Clock, withMethods } from '../system/ports.ts';
import type { Repository, RepositoryGuarantees } from './repository.ts';

/**
 * Wraps a repository so that a successful probe is reused for `forMs`. A probe writes objects, which stay
 * forever if objects are locked. A failed probe is not reused, so a repository that recovers is noticed at
 * once.
 */
export function limitProbes(repository: Repository, clock: Pick<Clock, 'now'>, forMs: number): Repository {
  let last: { readonly guarantees: RepositoryGuarantees; readonly at: number } | undefined;
  return withMethods(repository, {
    probe: async () => {
      if (last === undefined || clock.now() - last.at >= forMs)
        last = { guarantees: await repository.probe(), at: clock.now() };
      return last.guarantees;
    },
  });
}

/** Wraps a repository so that its probe sends no request and guarantees nothing. */
export function withoutProbes(repository: Repository): Repository {
  const guarantees = { createIfAbsent: false, readAfterWrite: false, listAfterWrite: false };
  return withMethods(repository, {
    probe: async () => ({ ...guarantees, problems: ['It was not tested.'] }),
  });
}
