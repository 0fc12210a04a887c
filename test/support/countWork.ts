import { Session } from 'node:inspector/promises';

/**
 * Array methods that scan or copy an array without calling back, so that a profile would count them as one
 * step.
 */
const SCANS = ['includes', 'indexOf', 'slice', 'concat'] as const;

/**
 * Counts the work that `run` does in `src`: the calls of its functions, including callbacks, and the array
 * elements that it scans. Unlike a duration, the count does not depend on the machine or its load.
 */
export async function countWork(run: () => unknown): Promise<number> {
  const session = new Session();
  session.connect();
  try {
    await session.post('Profiler.enable');
    await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false });
    const scanned = countScans(run);
    const { result } = await session.post('Profiler.takePreciseCoverage');
    await session.post('Profiler.stopPreciseCoverage');
    return result
      .filter(({ url }) => url.includes('/src/') && !url.includes('/node_modules/'))
      .flatMap(({ functions }) => functions)
      .reduce((sum, { ranges }) => sum + (ranges[0]?.count ?? 0), scanned);
  } finally {
    session.disconnect();
  }
}

function countScans(run: () => unknown): number {
  let scanned = 0;
  const originals = Object.fromEntries(SCANS.map((name) => [name, Array.prototype[name]]));
  for (const [name, original] of Object.entries(originals))
    Reflect.set(Array.prototype, name, function (this: unknown[], ...args: unknown[]) {
      const result: unknown = Reflect.apply(original, this, args);
      scanned += Array.isArray(result) ? result.length : this.length;
      return result;
    });
  try {
    run();
  } finally {
    Object.assign(Array.prototype, originals);
  }
  return scanned;
}
