import type { AssessedServer, Assessment } from './assessment.ts';

/*
 * Scripts rely on the values of `health` and `state`, which only say that a service cannot be used. People must
 * also see whether it has answered, so every report takes its words from here.
 */

const NO_ACCESS = 'no access';

export function nameMetaStoreHealth({ metaStore: { health, isUnusable }, findings }: Assessment): string {
  if (isUnusable) return NO_ACCESS;
  const mayBeIntact = findings.some(
    ({ code }) => code === 'METASTORE_UNREACHABLE' || code === 'METASTORE_SPLIT',
  );
  return health === 'lost' && mayBeIntact ? 'unavailable' : health;
}

export function nameMemberState(
  { state, obstacle }: Assessment['metaStore']['members'][number],
  { isUnusable, members }: Assessment['metaStore'],
): 'reachable' | 'unreachable' | typeof NO_ACCESS {
  if (state === 'ok') return 'reachable';
  // If no member is known to answer, the refusal may have come from any of them.
  const isRefused = isUnusable && members.every((one) => one.state !== 'ok' && one.obstacle === undefined);
  return obstacle !== undefined || isRefused ? NO_ACCESS : state;
}

export function listSilentMembers(metaStore: Assessment['metaStore']): string[] {
  const silent = metaStore.members.filter((member) => nameMemberState(member, metaStore) === 'unreachable');
  return silent.map(({ id }) => id);
}

export function nameServerState({
  state,
  isUnusable,
}: AssessedServer): AssessedServer['state'] | typeof NO_ACCESS {
  return isUnusable ? NO_ACCESS : state;
}

const NOT_SERVING = new Set([
  'SWITCHOVER_UNFINISHED',
  'CLUSTER_REPLACED',
  'METASTORE_SPLIT',
  'METASTORE_STALE',
]);

/** Whether the cluster is a standby, sealed, split or being recovered. Its partitions and backups are then not examined. */
export function isNotServing({ cluster, logs, findings }: Assessment): boolean {
  return findings.some(
    ({ code }) =>
      code === 'STANDBY' ||
      (code === 'RESTORE_UNFINISHED' && cluster.engine === 'restate') ||
      (logs.length === 0 && NOT_SERVING.has(code)),
  );
}

/** Whether a backup may exist although none was found. */
export function isBackupUnknown({ backup, findings }: Assessment): boolean {
  return backup.lastVersion === null && findings.some(({ code }) => code === 'REPOSITORY_UNREACHABLE');
}

/** Whether the repository holds metadata of the cluster, but nothing from which an entry could be restored. */
export function isOnlyMetadataSaved(assessment: Assessment): boolean {
  const { backup, archive, restorePoint, ifAllLost, logs, cluster } = assessment;
  if (backup.lastVersion === null || archive !== undefined || restorePoint !== undefined) return false;
  if (cluster.engine === 'restate') return logs.length > 0;
  // A restored cluster returns to the moment of its source until it has one of its own.
  return ifAllLost?.restorableAt === null && logs.every(({ data }) => data === null);
}
