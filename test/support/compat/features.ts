import { spawnSync } from 'node:child_process';
import { CHECKOUT } from './build.ts';

/** The differences between releases that matter for recording their fixtures. */
export interface Features {
  /** Whether the chunks of a Restate archive have an index. */
  readonly hasChunkIndex: boolean;
  /** Whether a native follower archives moments. */
  readonly hasMoments: boolean;
  /** Whether the release merges small objects, and lets a restored cluster inherit objects. */
  readonly mergesAndInherits: boolean;
  /** The flag that confirms `keys revoke` and `backups prune`. */
  readonly applyFlag: string;
}

export function findFeatures(commit: string): Features {
  const isSince = (release: string) => {
    const { status } = spawnSync('git', ['merge-base', '--is-ancestor', release, commit], { cwd: CHECKOUT });
    if (status !== 0 && status !== 1) throw new Error(`Cannot compare ${commit} with ${release}.`);
    return status === 0;
  };
  return {
    hasChunkIndex: isSince('d245e23f'),
    hasMoments: isSince('c35f2046'),
    mergesAndInherits: isSince('8c23ed74'),
    applyFlag: isSince('8c23ed74') ? '--apply' : '--confirm',
  };
}
