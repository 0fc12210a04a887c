import { readdirSync } from 'node:fs';
import { choose } from './support/rotation.ts';

/** Each suite has its folder under `test/`. CONTRIBUTING.md and docs/internals/development.md list them. */
export const SUITES = [
  'quick',
  'slow',
  'remote',
  'containers',
  'upgrade',
  'extended',
  'soak',
  'releases',
  'install',
] as const;

export type Suite = (typeof SUITES)[number];

/** Every test file, relative to `test/`. */
export const TEST_FILES = readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.test.ts'))
  .sort();

export function listFiles(suite: Suite): string[] {
  return TEST_FILES.filter((file) => file.startsWith(`${suite}/`));
}

/** The extended suite runs these tests a second time, with etcd as the MetaStore. */
export const AGAIN_ON_ETCD = [
  'slow/cli/nonsense.test.ts',
  'slow/commands/advice.test.ts',
  'slow/commands/rebuild-metastore/lostMetaStore.test.ts',
];

/**
 * Groups of files that test variations of one feature. If `ROTATION` is set, as in `.ci/run`, only one file of
 * each group runs. Add a file only if every run still has a real case of its feature.
 */
export const VARIATIONS: Readonly<Record<string, readonly string[]>> = {
  // The tests of the append journal always run.
  'a failing disk': [
    'slow/log/server/full.test.ts',
    'slow/log/server/damagedFiles.test.ts',
    'slow/cli/nonsenseStorage.test.ts',
  ],
  // The drill and `rebuild-metastore/lostMetaStore` always run.
  'a native rebuild': [
    'slow/commands/rebuild-metastore/evidence.test.ts',
    'slow/commands/rebuild-metastore/halfDone.test.ts',
    'slow/commands/rebuild-metastore/returned.test.ts',
  ],
  'an interrupted command': [
    'slow/project/faults/rebuild.test.ts',
    'slow/project/faults/reconfigure.test.ts',
    'slow/project/faults/obedientOperator.test.ts',
  ],
  // The tutorial, `hosts/forceNewCluster` and `remote/guide` always run.
  'a lost etcd majority': [
    'slow/engines/metastore/etcd/forceNewCluster.test.ts',
    'remote/engines/hosts/obstacles.test.ts',
  ],
  // `lostStore`, `fromLogServers` and `deadMajority` always run.
  'a Restate rebuild': [
    'slow/engines/restate/returningNodes.test.ts',
    'slow/engines/restate/singleNode.test.ts',
  ],
  // `pointInTime` always runs.
  'a Restate restore': [
    'slow/engines/restate/fromRepository.test.ts',
    'slow/engines/restate/moments.test.ts',
    'slow/engines/restate/rebootedSurvivor.test.ts',
    'slow/engines/restate/worstDay.test.ts',
  ],
  'the remedies of native findings': [
    'slow/project/remedies/servers.test.ts',
    'slow/project/remedies/backups.test.ts',
    'slow/project/remedies/metaStore.test.ts',
  ],
  'Restate nodes behind ssh': [
    'remote/engines/restate/ssh.test.ts',
    'remote/engines/restate/onHosts.test.ts',
  ],
};

/** Lists the files that a run with this key leaves to other commits. */
export function listPostponed(key: string): string[] {
  return Object.entries(VARIATIONS).flatMap(([name, files]) => {
    const chosen = choose(key, name, files, 1);
    return files.filter((file) => !chosen.includes(file));
  });
}
