import { PortError } from '../../../core/errors.ts';
import type { ClusterId, LogId, Position } from '../../../core/ids.ts';
import type { Inheritance } from '../../../core/inheritance.ts';
import { mayBeRestored, restoredPrefix } from '../../../core/restorePoint.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { endOfPrefix } from '../../keyRange.ts';
import type { Repository } from '../../repository.ts';
import { unlessSigned } from '../../signed/keyless.ts';
import { dataPrefix, objectOfKey } from '../data/format.ts';
import type { ArchiveLocation } from '../moments/periods.ts';
import { listRecords, type Origin, readOrigin } from '../origins.ts';
import { isRecordKey, readInheritance, toLocation, toPrefix } from './record.ts';

/** Whether a prune must keep this object, because a restored cluster has inherited it. */
export type IsInherited = (key: string) => boolean;

const LOGS_AT_A_TIME = 8;

/** Lists the restores that replace one of these clusters, finished or not. A copy never changes what expires. */
export async function listHeirs(repository: Repository, sources: readonly ClusterId[]): Promise<Origin[]> {
  return (await listRestoresFrom(repository, sources)).filter(({ intent }) => intent?.replaces.length);
}

/** Like `listHeirs`, but includes the copies. */
export async function listRestoresFrom(
  repository: Repository,
  sources: readonly ClusterId[],
): Promise<Origin[]> {
  const restored = new Set((await unlessSigned(listRecords(repository))).map(({ clusterId }) => clusterId));
  const origins: Origin[] = [];
  for (const clusterId of restored) {
    const origin = await readOrigin(repository, clusterId);
    if (origin !== undefined && sources.includes(origin.source)) origins.push(origin);
  }
  return origins;
}

/** For the prune of a cluster that is still running, although a restore has replaced it. */
export async function findBequeathed({ repository, clusterId }: ArchiveLocation): Promise<IsInherited> {
  return await findInherited(repository, await listHeirs(repository, [clusterId]));
}

/** Finds the objects that these clusters have inherited, also through earlier restores, and still need. */
export async function findInherited(
  repository: Repository,
  heirs: readonly Origin[],
  neededFrom: (clusterId: ClusterId, logId: LogId) => Position = () => 0n,
): Promise<IsInherited> {
  const stored = repository.inheritances?.stored ?? repository;
  const claims = new Map<string, { readonly inheritance: Inheritance; readonly from: Position }[]>();
  const claim = async (heirPrefix: string, from: Position): Promise<void> => {
    const inheritance = await findBelow(stored, heirPrefix);
    if (inheritance === undefined) return;
    for (const { logletId } of inheritance.loglets.filter(({ to }) => to > from)) {
      const prefix = toPrefix({ clusterId: inheritance.source, logId: inheritance.heir.logId, logletId });
      claims.set(prefix, [...(claims.get(prefix) ?? []), { inheritance, from }]);
      if (mayBeRestored(logletId)) await claim(prefix, from);
    }
  };
  for (const { clusterId, point, logs } of heirs)
    await TaskPool.each(logs, LOGS_AT_A_TIME, ({ logId }) =>
      claim(
        `${dataPrefix(clusterId, logId)}objects/${restoredPrefix(point.id, logId)}`,
        neededFrom(clusterId, logId),
      ),
    );
  return (key) => {
    const location = toLocation(key);
    const object = objectOfKey(key);
    const own = (location && claims.get(toPrefix(location))) ?? [];
    if (object === undefined) return own.length > 0;
    return own.some(
      ({ inheritance, from }) => object.to > from && inheritance.findHolder(object) !== undefined,
    );
  };
}

/** A record sorts first, so one key shows whether there is any. */
async function findBelow(stored: Repository, prefix: string): Promise<Inheritance | undefined> {
  for await (const key of stored.list(prefix, { before: endOfPrefix(prefix) })) {
    const heir = isRecordKey(key) ? toLocation(key) : undefined;
    if (heir === undefined) return undefined;
    const inheritance = await readInheritance(stored, heir);
    if (inheritance !== undefined) return inheritance;
    throw new PortError('corrupt', {
      subject: `read ${key}`,
      message:
        'both copies of the record are damaged, so it is not known which objects the restored cluster needs',
    });
  }
  return undefined;
}
