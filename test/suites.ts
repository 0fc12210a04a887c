import { readdirSync } from 'node:fs';

/**
 * Assigns every test file to a suite. `npm test` runs `quick`, and `npm run test:NAME` runs each of the
 * others.
 *
 * An entry is a directory under `test/`, or a file without `.test.ts`. The most specific entry wins. In
 * addition, a file directly in `test/` is quick, and a file named `*.extended.test.ts` is extended.
 */
export const SUITES = {
  /** The most coverage for the running time. These tests need only Node, and must end within five minutes. */
  quick: [
    'cli/',
    'compat/',
    'contract/',
    'property/',
    'simulation/',
    'unit/',
    'integration/logserver/',
    'integration/metastore/',
    'integration/operations/',
    'integration/virtuallog/',
    'integration/recovery/restore',
  ],
  /** Every feature at least once on real processes, including etcd, ZooKeeper, an S3 gateway and Restate. */
  slow: [
    'integration/',
    'property/fuzz/',
    'cli/nonsenseStorage',
    'cli/place',
    'cli/recovery',
    'cli/schemas',
    'compat/commandLines',
    'compat/stored',
    'compat/unknownVersion',
    'integration/logserver/api',
    'integration/logserver/damagedFiles',
    'integration/logserver/doors',
    'integration/logserver/durability',
    'integration/logserver/full',
    'integration/logserver/journal',
    'integration/logserver/lock',
    'integration/metastore/crash',
    'integration/metastore/http',
    'integration/operations/advice',
    'integration/operations/clockSkew',
    'integration/operations/keys',
    'integration/operations/lostJournal',
    'integration/operations/membership',
    'unit/engines/restate/restoreForecast',
  ],
  /**
   * Remote nodes and cloud storage. These tests need root, `.ci/install-remote` and `.ci/install-azurite`.
   */
  remote: [
    'integration/cloud/',
    'integration/hosts/',
    'integration/restate/kubernetes',
    'integration/restate/onHosts',
    'integration/restate/ssh',
  ],
  /** A rolling upgrade from the last release. Building that release needs the registry. */
  upgrade: ['compat/slow/lastRelease'],
  /** Further cases of features that `slow` already covers. */
  extended: [
    'compat/slow/restate',
    'integration/drill/every',
    'integration/etcd/silentMembers',
    'integration/faults/admit',
    'integration/faults/fence',
    'integration/faults/forceNewCluster',
    'integration/faults/repair',
    'integration/faults/retire',
    'integration/faults/seal',
    'integration/playbook/killed',
    'integration/playbook/wrongDiagnosis',
    'integration/restate/disasters',
    'integration/restate/drills',
    'integration/restate/frozenNode',
    'integration/restate/lostMetadataNodes',
    'integration/restate/lostServer',
    'integration/restate/playbooks',
    'integration/restate/restorePoint',
    'integration/restate/rolledBack',
    'integration/restate/sandboxLoad',
    'integration/restate/sleptThroughMove',
    'integration/restate/staleStore',
    'property/fuzz/documents',
  ],
  /** Clusters, clients and records of every earlier release. Building the releases needs the registry. */
  releases: ['compat/slow/'],
  /** Every documented way to install the package. It needs the registry. */
  install: ['compat/slow/install'],
} as const;

export type Suite = keyof typeof SUITES;

/** The extended suite runs these tests a second time, with etcd as the MetaStore. */
export const AGAIN_ON_ETCD = [
  'cli/nonsense.test.ts',
  'integration/operations/advice.test.ts',
  'integration/recovery/lostMetaStore.test.ts',
];

/** Every test file, relative to `test/`. */
export const TEST_FILES = readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.test.ts'))
  .sort();

export function matches(entry: string, file: string): boolean {
  return entry.endsWith('/') ? file.startsWith(entry) : file === `${entry}.test.ts`;
}

export function findSuite(file: string): Suite | undefined {
  if (file.endsWith('.extended.test.ts')) return 'extended';
  if (!file.includes('/')) return 'quick';
  return Object.entries(SUITES)
    .flatMap(([suite, entries]) => entries.map((entry) => ({ suite: suite as Suite, entry })))
    .filter(({ entry }) => matches(entry, file))
    .sort((a, b) => b.entry.length - a.entry.length)[0]?.suite;
}
