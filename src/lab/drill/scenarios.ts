import { ignoreDrError, usageError } from '../../core/errors.ts';
import { etcdProgram } from '../sandbox/etcd.ts';
import { type AnyScenario, isRestate } from './scenario.ts';
import { restateBadRelease } from './scenarios/badRelease.ts';
import { restateFailover } from './scenarios/failover.ts';
import { lostCluster, lostClusterStaleArchive } from './scenarios/lostCluster.ts';
import {
  lostMajority,
  lostMetaStore,
  lostMetaStoreBackup,
  lostRepository,
  splitBrain,
  staleMetaStore,
  testRestore,
} from './scenarios/metaStore.ts';
import {
  restateLostCluster,
  restateLostEtcd,
  restateLostLogServers,
  restateLostMetadata,
  restateNaiveProvision,
  restatePointInTime,
  restateSilentLogServers,
  restateStaleBackup,
  restateStuckLog,
} from './scenarios/restate.ts';
import {
  badDisk,
  lostSegment,
  lostSegmentReturns,
  lostZone,
  movedLog,
  returnedServer,
  stuckLog,
  thinCopies,
  unsealableLoss,
  unsealableWait,
} from './scenarios/servers.ts';
import { restateWorstDay } from './scenarios/worstDay.ts';

export const SCENARIOS: readonly AnyScenario[] = [
  ...[lostMetaStore, lostMetaStoreBackup, lostMajority, staleMetaStore, splitBrain],
  ...[unsealableWait, unsealableLoss, lostSegment, lostSegmentReturns, lostZone, stuckLog],
  ...[returnedServer, thinCopies, badDisk, lostRepository, movedLog, testRestore],
  ...[lostCluster, lostClusterStaleArchive],
  ...[restateLostMetadata, restateNaiveProvision, restateStaleBackup, restateLostEtcd],
  ...[restateSilentLogServers, restateLostLogServers, restateStuckLog, restateLostCluster],
  restatePointInTime,
  restateBadRelease,
  restateFailover,
  restateWorstDay,
];

export function findScenario(name: string): AnyScenario {
  const found = SCENARIOS.find((one) => one.name === name);
  if (found !== undefined) return found;
  throw usageError(`There is no scenario ${name}; there are ${SCENARIOS.map((one) => one.name).join(', ')}.`);
}

/** Returns the name of a program that the scenario needs and that is not installed, or `null`. */
export async function missingFor(scenario: AnyScenario): Promise<string | null> {
  if (isRestate(scenario) && !(await ignoreDrError(restateProgram))) return 'restate-server';
  return scenario.cluster.metaStores[0] === 'etcd' && !(await ignoreDrError(etcdProgram)) ? 'etcd' : null;
}

export async function restateProgram(): Promise<string> {
  const { serverProgram } = await import('../../engines/restate/nodes/local.ts');
  return await serverProgram();
}
