import { readdirSync } from 'node:fs';

/**
 * The suites that have a folder of their own under `test/`. `npm run test:NAME` runs one, and
 * CONTRIBUTING.md describes them. Every other test file belongs to `quick`, which `npm test` runs.
 */
export const SLOWER_SUITES = [
  'slow',
  'remote',
  'upgrade',
  'extended',
  'soak',
  'releases',
  'install',
] as const;

export const SUITES = ['quick', ...SLOWER_SUITES] as const;

export type Suite = (typeof SUITES)[number];

/** Every test file, relative to `test/`. */
export const TEST_FILES = readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.test.ts'))
  .sort();

export function listFiles(suite: Suite): string[] {
  return TEST_FILES.filter((file) => findSuite(file) === suite);
}

function findSuite(file: string): Suite {
  return SLOWER_SUITES.find((suite) => file.startsWith(`${suite}/`)) ?? 'quick';
}

/** The extended suite runs these tests a second time, with etcd as the MetaStore. */
export const AGAIN_ON_ETCD = [
  'slow/cli/nonsense.test.ts',
  'slow/operations/advice.test.ts',
  'slow/recovery/lostMetaStore.test.ts',
];
