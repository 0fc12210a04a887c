import { accessSync, constants } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { delimiter, join } from 'node:path';
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { AGAIN_ON_ETCD, listFiles, listPostponed, SUITES, type Suite } from './test/suites.ts';

/**
 * Restate also reads its settings from the environment. By default, a node polls for new metadata every ten
 * seconds, and trusts a newly started node after five. With those defaults, the tests would spend most of
 * their time waiting.
 */
const IMPATIENT = {
  RESTATE_METADATA_UPDATE_INTERVAL: '500ms',
  RESTATE_GOSSIP_SUSPECT_INTERVAL: '300ms',
  RESTATE_ADMIN__HEARTBEAT_INTERVAL: '250ms',
  RESTATE_METADATA_SERVER__STATUS_UPDATE_INTERVAL: '500ms',
  RESTATE_BIFROST__SEAL_RETRY_INTERVAL: '500ms',
  // No test reads Restate's metrics.
  RESTATE_DISABLE_PROMETHEUS: 'true',
  RESTATE_ROCKSDB_PERF_LEVEL: 'disable',
};

/**
 * Vitest starts the largest files first. The drills file is small but takes minutes, so it would otherwise
 * run alone at the end.
 */
class DrillsFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isFirst = ({ moduleId }: TestSpecification) => moduleId.endsWith('restate/drills.test.ts');
    return (await super.sort(files)).sort((a, b) => Number(isFirst(b)) - Number(isFirst(a)));
  }
}

/** As in `test/support/programs.ts`, VLOG_DR_REQUIRE_ALL=1 fails a test that would otherwise be skipped. */
const requiresAll = process.env.VLOG_DR_REQUIRE_ALL === '1';
const runsEtcd = requiresAll || ['etcd', 'etcdctl'].every((program) => isInPath(program));
if (!runsEtcd) console.warn('tests skipped: recoveries on etcd (apt-get install etcd-server etcd-client)');

/**
 * The Google and Azure SDKs look for credentials at a metadata address if they find no others. Their tests
 * therefore run only if loopback is the only network, as it is under `.ci/offline`.
 */
const isOffline = Object.values(networkInterfaces()).every((addresses) =>
  addresses?.every(({ internal }) => internal),
);

// Node 20 reads all these certificates at every start, which triples its startup time. The tests start
// thousands of processes, and only the suites that use the registry need the certificates.
const { NODE_EXTRA_CA_CERTS } = process.env;
delete process.env.NODE_EXTRA_CA_CERTS;
const WITH_REGISTRY = {
  env: NODE_EXTRA_CA_CERTS === undefined ? {} : { NODE_EXTRA_CA_CERTS },
  testTimeout: 1_200_000,
  hookTimeout: 1_200_000,
};

const postponed = listPostponed(process.env.ROTATION || 'all');

type Settings = NonNullable<TestProjectInlineConfiguration['test']>;

function project(name: string, files: readonly string[], settings: Settings = {}) {
  const include = files.map((file) => `test/${file}`);
  return files.length === 0 ? [] : [{ extends: true as const, test: { name, include, ...settings } }];
}

/**
 * Splits a suite into Vitest projects, by the settings that its files need and by the parts of
 * `.ci/nightly`. Each name starts with the suite's.
 */
function listProjects(suite: Suite) {
  const others = new Set(listFiles(suite).filter((file) => !postponed.includes(file)));
  const take = (pattern: RegExp) => [...others].filter((file) => pattern.test(file) && others.delete(file));
  const sweep = take(/\/obedientSweep\./);
  const site = take(/^remote\/guide\//);
  const hosts = take(/^extended\/engines\/hosts\//);
  const requests = take(/^soak\/requests\./);
  const cloud = take(/^remote\/repository\//);
  const restate = take(new RegExp(`^${suite}/engines/restate/`));
  const builds = take(/^(upgrade|releases|install|extended\/project\/compat)\//);
  return [
    ...project(suite, [...others]),
    ...project(`${suite}:site`, site),
    ...project(`${suite}:hosts`, hosts),
    ...project(`${suite}:requests`, requests),
    ...project(`${suite}:cloud`, isOffline ? cloud : []),
    ...project(`${suite}:etcd`, suite === 'extended' && runsEtcd ? AGAIN_ON_ETCD : [], {
      env: { TEST_METASTORE: 'etcd' },
    }),
    // Restate runs separately from the other tests, because nodes that get no CPU time consider each other
    // dead.
    ...project(`${suite}:restate`, restate, {
      env: process.env.npm_lifecycle_event === 'restate:disasters' ? {} : IMPATIENT,
      sequence: { groupOrder: 1 },
    }),
    ...project(`${suite}:sweep`, sweep, { env: IMPATIENT, sequence: { groupOrder: 1 } }),
    ...project(`${suite}:builds`, builds, { ...WITH_REGISTRY, maxWorkers: 1, sequence: { groupOrder: 2 } }),
  ];
}

export default defineConfig({
  test: {
    // Half of a run is spent waiting for processes, so use two workers even on two cores. With three, servers
    // become slow enough to appear unreachable.
    maxWorkers: 2,
    // These timeouts only guard against hangs. They are generous because machines are shared and slow.
    testTimeout: 600_000,
    hookTimeout: 600_000,
    expect: { poll: { timeout: 60_000 } },
    // Test files share the modules that a worker has loaded. Otherwise, a small file spends half its time on
    // loading.
    isolate: false,
    // Each suite would otherwise spend its first seconds on compiling the same sources again.
    experimental: { fsModuleCache: true },
    sequence: { sequencer: DrillsFirst },
    reporters: ['default', './test/support/fileTimes.ts'],
    globalSetup: ['test/support/s3/globalSetup.ts'],
    setupFiles: ['test/support/stalledRequests.ts'],
    projects: SUITES.flatMap(listProjects),
  },
});

function isInPath(program: string): boolean {
  return (process.env.PATH ?? '').split(delimiter).some((dir) => {
    try {
      accessSync(join(dir, program), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}
