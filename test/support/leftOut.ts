import type { Reporter } from 'vitest/node';
import { listFiles, SUITES } from '../suites.ts';

/** Reports which tests `npm test` did not run, so that a passing quick run is not mistaken for all tests. */
export default class LeftOut implements Reporter {
  onTestRunEnd(): void {
    const others = SUITES.filter((suite) => suite !== 'quick').map(
      (suite) => `test:${suite} (${listFiles(suite).length})`,
    );
    console.log(`Not run, with the number of files: ${others.join(', ')}. See CONTRIBUTING.md.\n`);
  }
}
