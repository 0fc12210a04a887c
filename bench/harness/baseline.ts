import { join } from 'node:path';
import { Build } from '../../test/support/compat/build.ts';

interface Release {
  readonly name: string;
  readonly commit: string;
}

/** The release with which the goals for the CPU time of `assess` and of the followers compare. */
export const BASELINE: Release = { name: 'release 0.6.0', commit: 'c35f2046' };
/** The release with which the goals for everyday commands compare. */
export const EVERYDAY_BASELINE: Release = { name: 'release 0.8.0', commit: 'bf3ed296' };

/** Returns the path of that release's program. The first call builds it, which needs the npm registry. */
export async function buildBaseline({ commit }: Release = BASELINE): Promise<string> {
  const { root } = await Build.ofCommit(commit);
  return join(root, 'bin', 'vlog-dr.js');
}
