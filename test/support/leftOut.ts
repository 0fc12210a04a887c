import type { Reporter } from 'vitest/node';
import { findSuite, SUITES, TEST_FILES } from '../suites.ts';

/** Reports which tests `npm test` did not run, so that a passing quick run is not mistaken for all tests. */
export default class LeftOut implements Reporter {
  onTestRunEnd(): void {
    const others = Object.keys(SUITES)
      .filter((suite) => suite !== 'quick')
      .map((suite) => `test:${suite} (${TEST_FILES.filter((file) => findSuite(file) === suite).length})`);
    console.log(`Not run, with the number of files: ${others.join(', ')}. See CONTRIBUTING.md.\n`);
  }
}
