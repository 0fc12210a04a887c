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
 * Groups of files on one subject. If `ROTATION` is set, as in `.ci/run`, only one file of each group runs. Add a
 * file only if every run still has a real case of its subject.
 */
export const VARIATIONS: Readonly<Record<string, readonly string[]>> = {
  // `log/server/journal` and `log/server/durability` always run.
  'a failing disk': [
    'slow/log/server/full.test.ts',
    'slow/log/server/damagedFiles.test.ts',
    'slow/log/server/lostJournal.test.ts',
    'slow/cli/nonsenseStorage.test.ts',
    'slow/repository/full.test.ts',
  ],
  // The drill and `rebuild-metastore/lostMetaStore` always run.
  'a native rebuild': [
    'slow/commands/rebuild-metastore/evidence.test.ts',
    'slow/commands/rebuild-metastore/halfDone.test.ts',
    'slow/commands/rebuild-metastore/linear.test.ts',
    'slow/commands/rebuild-metastore/returned.test.ts',
  ],
  // `backup/defaults` and `backup/follow` always run.
  'a native follower': [
    'slow/commands/backup/archive.test.ts',
    'slow/commands/backup/checked.test.ts',
    'slow/commands/backup/troubledLog.test.ts',
    'slow/commands/keys/rotatedKeys.test.ts',
    'slow/commands/restore/restorePoint.test.ts',
  ],
  // `restore/restore`, `restore/totalLoss` and `restore/appendFirst` always run.
  'a native restore': [
    'slow/commands/backup/agedArchive.test.ts',
    'slow/commands/clockSkew.test.ts',
    'slow/commands/restore/distance.test.ts',
    'slow/commands/restore/replacedObjects.test.ts',
    'slow/commands/restore/unfinished.test.ts',
    'slow/guide/allDisksLost.test.ts',
  ],
  'an interrupted command': [
    'slow/project/faults/rebuild.test.ts',
    'slow/project/faults/reconfigure.test.ts',
    'slow/project/faults/obedientOperator.test.ts',
  ],
  // `cli/nonsense`, `fuzz/servers` and `fuzz/clients` always run.
  'bad input': [
    'slow/cli/oddNames.test.ts',
    'slow/engines/restate/badAnswers.test.ts',
    'slow/project/faults/badAnswers.test.ts',
    'slow/project/fuzz/commandLine.test.ts',
  ],
  'an application of the client library': [
    'slow/log/client/keyValueStore.test.ts',
    'slow/log/client/withoutKeys.test.ts',
  ],
  // The tutorial always runs.
  'the sandbox': [
    'slow/engines/metastore/etcd/sandbox.test.ts',
    'slow/lab/drill/shadow.test.ts',
    'slow/lab/sandbox/disasters.test.ts',
    'slow/lab/sandbox/sandbox.test.ts',
  ],
  // The tutorial, `hosts/forceNewCluster` and `remote/guide` always run.
  'a lost etcd majority': [
    'slow/engines/hosts/wrongDirectory.test.ts',
    'slow/engines/metastore/etcd/forceNewCluster.test.ts',
    'remote/engines/hosts/obstacles.test.ts',
  ],
  // `etcd/privateRestore` always runs.
  'an unusual etcd': [
    'slow/engines/metastore/etcd/compacted.test.ts',
    'slow/engines/metastore/etcd/diverged.test.ts',
    'slow/engines/metastore/etcd/learner.test.ts',
    'slow/engines/metastore/etcd/outdatedConfig.test.ts',
    'slow/engines/metastore/etcd/tlsMembers.test.ts',
  ],
  // `zookeeper/lostMetaStore` and `hosts/forceNewCluster` always run.
  'an unusual ZooKeeper': [
    'slow/engines/metastore/zookeeper/mixedChain.test.ts',
    'slow/engines/metastore/zookeeper/olderCopy.test.ts',
    'slow/engines/metastore/zookeeper/unusable.test.ts',
  ],
  // The drill, `lostStore` and `deadMajority` always run.
  'a Restate rebuild': [
    'slow/engines/restate/etcdSurvivor.test.ts',
    'slow/engines/restate/fromLogServers.test.ts',
    'slow/engines/restate/obedientOperator.test.ts',
    'slow/engines/restate/returningNodes.test.ts',
    'slow/engines/restate/singleNode.test.ts',
  ],
  // `pointInTime` and `defaults` always run.
  'a Restate restore': [
    'slow/engines/restate/checked.test.ts',
    'slow/engines/restate/fromRepository.test.ts',
    'slow/engines/restate/history.test.ts',
    'slow/engines/restate/moments.test.ts',
    'slow/engines/restate/objectStore.test.ts',
    'slow/engines/restate/rebootedSurvivor.test.ts',
    'slow/engines/restate/standby.test.ts',
    'slow/engines/restate/worstDay.test.ts',
  ],
  'Kafka subscriptions': [
    'slow/engines/restate/kafka.test.ts',
    'slow/engines/restate/kafkaAfterRebuild.test.ts',
    'slow/engines/restate/kafkaProperty.test.ts',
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
