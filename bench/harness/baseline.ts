import { join } from 'node:path';
import { Build } from '../../test/support/compat/build.ts';

/** The release with which the goals for CPU time compare. */
export const BASELINE = { name: 'release 0.6.0', commit: 'c35f2046' };

/** Returns the path of that release's program. The first call builds it, which needs the npm registry. */
export async function buildBaseline(): Promise<string> {
  const { root } = await Build.ofCommit(BASELINE.commit);
  return join(root, 'bin', 'vlog-dr.js');
}
