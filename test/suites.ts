import { readdirSync } from 'node:fs';
import { choose } from './support/rotation.ts';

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

/**
 * Groups of files that test variations of one feature. If `ROTATION` is set, as in `.ci/run`, only one file of
 * each group runs. Add a file only if every run still has a real case of its feature.
 */
export const VARIATIONS: Readonly<Record<string, readonly string[]>> = {
  // The tests of the append journal always run.
  'a failing disk': [
    'slow/logserver/full.test.ts',
    'slow/logserver/damagedFiles.test.ts',
    'slow/cli/nonsenseStorage.test.ts',
  ],
  // The drill and `recovery/lostMetaStore` always run.
  'a native rebuild': [
    'slow/recovery/evidence.test.ts',
    'slow/recovery/halfDone.test.ts',
    'slow/recovery/returned.test.ts',
  ],
  'an interrupted command': [
    'slow/faults/rebuild.test.ts',
    'slow/faults/reconfigure.test.ts',
    'slow/faults/obedientOperator.test.ts',
  ],
  // The tutorial, `hosts/forceNewCluster` and `site/guide` always run.
  'a lost etcd majority': ['slow/etcd/forceNewCluster.test.ts', 'remote/hosts/obstacles.test.ts'],
  // `lostStore`, `fromLogServers` and `deadMajority` always run.
  'a Restate rebuild': ['slow/restate/returningNodes.test.ts', 'slow/restate/singleNode.test.ts'],
  // `pointInTime` always runs.
  'a Restate restore': [
    'slow/restate/fromRepository.test.ts',
    'slow/restate/moments.test.ts',
    'slow/restate/worstDay.test.ts',
  ],
  'the remedies of native findings': [
    'slow/remedies/servers.test.ts',
    'slow/remedies/backups.test.ts',
    'slow/remedies/metaStore.test.ts',
  ],
  'Restate nodes behind ssh': ['remote/restate/ssh.test.ts', 'remote/restate/onHosts.test.ts'],
};

/** Lists the files that a run with this key leaves to other commits. */
export function listPostponed(key: string): string[] {
  return Object.entries(VARIATIONS).flatMap(([name, files]) => {
    const chosen = choose(key, name, files, 1);
    return files.filter((file) => !chosen.includes(file));
  });
}
