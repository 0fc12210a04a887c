import { ignorePortError } from '../../../core/errors.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { type Clock, withMethods } from '../../../system/ports.ts';
import type { Repository } from '../../repository.ts';
import { newestFirst } from '../moments/moments.ts';
import { listRecentPeriods } from '../moments/periods.ts';
import { isEmpty, withCatalogue } from './store.ts';

/**
 * Returns the view for a report, which uses a catalogue only if a follower is expected to renew it. Without one,
 * nothing else would notice the loss of an older object before the next backup.
 */
export function withFollowedCatalogue(repository: Repository, clock: Pick<Clock, 'now'>): Repository {
  const view = withCatalogue(repository, clock);
  const followed = new Map<ClusterId, Promise<boolean>>();
  const isFollowed = async (clusterId: ClusterId): Promise<boolean> => {
    const periods = await ignorePortError(() => listRecentPeriods({ repository: view, clusterId }));
    return newestFirst(periods ?? [])[0]?.isFollowed === true;
  };
  return withMethods(view, {
    catalogue: async (clusterId) => {
      const catalogue = await view.catalogue?.(clusterId);
      if (catalogue === undefined || isEmpty(catalogue)) return catalogue;
      if (!followed.has(clusterId)) followed.set(clusterId, isFollowed(clusterId));
      return (await followed.get(clusterId)) ? catalogue : undefined;
    },
  });
}
