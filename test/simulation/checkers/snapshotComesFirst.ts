import { documentKey } from '../../../src/repository/native/snapshots/format.ts';
import type { Checker, Violation } from './checkers.ts';

/**
 * A loglet that requires a snapshot does not become active before the snapshot is written. The proof by
 * repository fence depends on this. The check stops at the first recovery, which may release a log from its
 * repository.
 */
export const snapshotComesFirst: Checker = function* ({ world: { oracle } }): Iterable<Violation> {
  const recoveredAt = oracle.installed.find(({ chain }) => chain.generation.number > 1)?.at;
  for (const { chain } of oracle.installed) {
    const last = chain.segments.at(-1);
    if (last?.snapshotRequired !== true || !oracle.wasActive(last.logletId, recoveredAt)) continue;
    if (oracle.loglets.get(last.logletId)?.descriptor.chainVersion !== chain.version) continue;
    if (oracle.wasActive(last.logletId, oracle.writtenAt.get(documentKey(chain.clusterId, chain))))
      yield {
        invariant: 'a required snapshot comes before the activation',
        message:
          `${last.logletId} of ${chain.logId} was active before version ${chain.version} ` +
          'was in the repository',
      };
  }
};
