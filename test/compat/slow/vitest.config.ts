import { defineConfig } from 'vitest/config';

/** These suites build earlier releases or install the package, so they need the registry and take minutes. */
export default defineConfig({
  test: {
    root: new URL('../../..', import.meta.url).pathname,
    include: ['test/compat/slow/*.test.ts'],
    maxWorkers: 1,
    testTimeout: 1_200_000,
    hookTimeout: 1_200_000,
  },
});
