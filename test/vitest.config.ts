import { accessSync, constants } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { delimiter, join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/**
 * The tests that `npm test` runs. They give the most coverage for their running time, and need no program other than
 * Node. `npm run test:slow` runs the other projects.
 */
const QUICK = [
  'test/*.test.ts',
  'test/{unit,property,contract,simulation,cli}/**/*.test.ts',
  'test/compat/*.test.ts',
  'test/integration/{operations,logserver,metastore,virtuallog}/*.test.ts',
  'test/integration/recovery/restore.test.ts',
];
/** Exceptions to `QUICK`: these tests need other programs, or take too long for what they check. */
const NOT_QUICK = [
  'test/cli/{place,nonsenseStorage,recovery,schemas}.test.ts',
  'test/property/fuzz/{documents,servers}.test.ts',
  'test/integration/operations/{advice,clockSkew,keys}.test.ts',
  'test/integration/logserver/{api,doors,durability,full}.test.ts',
  'test/integration/metastore/{http,crash}.test.ts',
];

/** These tests run a second time with etcd as the MetaStore. */
const ON_ETCD = [
  'test/integration/recovery/lostMetaStore.test.ts',
  'test/integration/operations/advice.test.ts',
  'test/cli/nonsense.test.ts',
];

/**
 * `npm run test:extended` runs these tests. They are left out of `npm run test:slow` because CI would otherwise take
 * over 30 minutes.
 */
const EXTENDED = [
  'test/integration/**/*.extended.test.ts',
  'test/integration/drill/every.test.ts',
  'test/integration/faults/{admit,fence,forceNewCluster,retire}.test.ts',
  'test/integration/playbook/killed.test.ts',
  'test/integration/restate/{disasters,drills,frozenNode,playbooks,restorePoint,sandboxLoad}.test.ts',
];
const script = process.env.npm_lifecycle_event;
const leftOut = script === 'test:slow' ? EXTENDED : [];

/**
 * These tests use the Google and Azure SDKs, which look for credentials at a metadata address if they find no others.
 * They run only if loopback is the only network, as it is under `npm run test:cloud`.
 */
const ON_CLOUD_SDKS = ['test/integration/cloud/*.test.ts'];
const isOffline = Object.values(networkInterfaces()).every((addresses) =>
  addresses?.every(({ internal }) => internal),
);

const ON_RESTATE = ['test/integration/restate/*.test.ts'];

/**
 * Restate also reads its settings from the environment. By default, a node polls for new metadata every ten seconds,
 * and trusts a newly started node after five. With those defaults, the tests would spend most of their time waiting.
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
 * Vitest starts the largest files first. The drills file is small but takes minutes, so it would otherwise run alone at
 * the end.
 */
class DrillsFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isFirst = ({ moduleId }: TestSpecification) => moduleId.endsWith('restate/drills.test.ts');
    return (await super.sort(files)).sort((a, b) => Number(isFirst(b)) - Number(isFirst(a)));
  }
}

/**
 * As in `test/support/programs.ts`, a missing program fails the tests instead of skipping them if VLOG_DR_REQUIRE_ALL
 * is 1.
 */
const runsEtcd =
  process.env.VLOG_DR_REQUIRE_ALL === '1' || ['etcd', 'etcdctl'].every((program) => isInPath(program));
if (!runsEtcd) console.warn('tests skipped: recoveries on etcd (apt-get install etcd-server etcd-client)');

// Node 20 reads all these certificates at every start, which triples its startup time. The tests start thousands of
// processes and use only loopback.
delete process.env.NODE_EXTRA_CA_CERTS;

export default defineConfig({
  test: {
    root: new URL('..', import.meta.url).pathname,
    // Half of a run is spent waiting for processes, so use two workers even on two cores. With three, servers become
    // slow enough to appear unreachable.
    maxWorkers: 2,
    // These timeouts only guard against hangs. They are generous because machines are shared and slow.
    testTimeout: 600_000,
    hookTimeout: 600_000,
    expect: { poll: { timeout: 60_000 } },
    // Test files share the modules that a worker has loaded. Otherwise, a small file spends half its time on loading.
    isolate: false,
    sequence: { sequencer: DrillsFirst },
    globalSetup: ['test/support/s3/globalSetup.ts'],
    projects: [
      { extends: true, test: { name: 'quick', include: QUICK, exclude: NOT_QUICK } },
      {
        extends: true,
        test: {
          name: 'rest',
          include: ['test/integration/**/*.test.ts'],
          exclude: [...QUICK, ...ON_CLOUD_SDKS, ...ON_RESTATE, ...leftOut],
        },
      },
      { extends: true, test: { name: 'long', include: NOT_QUICK } },
      {
        extends: true,
        test: {
          name: 'restate',
          include: ON_RESTATE,
          exclude: leftOut,
          env: script === 'restate:disasters' ? {} : IMPATIENT,
          // Run these tests separately from the other projects, because nodes that get no CPU time consider each other
          // dead.
          sequence: { groupOrder: 1 },
        },
      },
      ...(isOffline && script !== 'test:slow'
        ? [{ extends: true as const, test: { name: 'cloud', include: ON_CLOUD_SDKS } }]
        : []),
      ...(runsEtcd
        ? [
            {
              extends: true as const,
              test: { name: 'etcd', include: ON_ETCD, env: { TEST_METASTORE: 'etcd' } },
            },
          ]
        : []),
    ],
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
