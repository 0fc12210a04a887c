import type { Span } from '../../../core/archive.ts';
import { ignorePortError, PortError } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import { findSegment } from '../../../core/native/chain.ts';
import type { Inheritance, LogletLocation } from '../../../core/native/inheritance.ts';
import { LOGLET_TRAITS } from '../../../core/native/logletKinds.ts';
import { isRestoredFrom, mayBeRestored, restoredPrefix } from '../../../core/native/restorePoint.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { endOfPrefix } from '../../keyRange.ts';
import type { Repository } from '../../repository.ts';
import { listed } from '../../repository.ts';
import { dataPrefix, logletOfKey } from '../data/format.ts';
import { isRecordKey, readInheritance, toLocation } from '../inheritance/record.ts';
import { readLinks } from '../lineage/graph.ts';
import type { Origin } from '../lineage/origins.ts';
import { readOrigin } from '../lineage/origins.ts';
import type { ArchiveLocation, LogletRef } from '../location.ts';
import type { SnapshotRef } from '../snapshots/format.ts';
import { documentRefs, newestFirst } from '../snapshots/read.ts';
/** Entries that a restored cluster holds as its own first loglet. */
export interface RestoredSpan extends Span {
  readonly holder: LogletLocation;
  /** The id of the cut that was restored. */
  readonly cutId: string;
}

/** Lists the spans of the source's loglets that a restore has put into the first loglet of one log. */
export function listSourceSpans({ logs }: Origin, logId: LogId): (LogletRef & Span)[] {
  const { loglets = [] } = logs.find((log) => log.logId === logId) ?? {};
  return loglets.map(({ logletId, end }, index) => ({
    logId,
    logletId,
    from: loglets[index - 1]?.end ?? 0n,
    to: end,
  }));
}

/** Finds the loglets into which these restores have copied the entries of a loglet of their source. */
export async function listRestoredSpans(
  repository: Repository,
  restores: readonly Origin[],
  { logId, logletId }: LogletRef,
): Promise<RestoredSpan[]> {
  const found: RestoredSpan[] = [];
  for (const origin of restores) {
    const span = listSourceSpans(origin, logId).find((one) => one.logletId === logletId);
    if (span === undefined) continue;
    const { clusterId, point } = origin;
    const prefix = `${dataPrefix(clusterId, logId)}objects/${restoredPrefix(point.id, logId)}`;
    const loglets = await ignorePortError(
      () => listed(repository, prefix, (key) => logletOfKey(key)?.logletId),
      'denied',
    );
    for (const restored of new Set(loglets))
      found.push({
        from: span.from,
        to: span.to,
        holder: { clusterId, logId, logletId: restored },
        cutId: point.id,
      });
  }
  return found;
}

/** Whether a restore has created this loglet. Such a loglet never takes an append, so its entries never change. */
export async function isRestoredLoglet(
  { repository, clusterId }: ArchiveLocation,
  { logId, logletId }: LogletRef,
): Promise<boolean> {
  if (!mayBeRestored(logletId)) return false;
  if (await repository.inheritances?.find({ clusterId, logId, logletId })) return true;
  const origin = await readOrigin(repository, clusterId);
  return origin !== undefined && isRestoredFrom(origin.point.id, logId, logletId);
}

/** Finds the newest chain snapshot which shows that the loglet is of a kind that never assigns a position twice. */
export async function findProofOfKind(
  location: ArchiveLocation,
  { logId, logletId }: LogletRef,
): Promise<SnapshotRef | undefined> {
  for await (const item of newestFirst(location, await documentRefs(location, logId))) {
    const segment = 'document' in item ? findSegment(item.document.chain, logletId) : undefined;
    // An archived segment does not say what kind its loglet was.
    if (segment === undefined || segment.kind === 'archive') continue;
    return LOGLET_TRAITS[segment.kind].mayReassignPositions ? undefined : item.ref;
  }
  return undefined;
}

const LOGS_AT_A_TIME = 8;

/**
 * Lists the inheritances of the recorded restores. Throws `corrupt` if one cannot be read, because it is then unknown
 * which objects that cluster needs.
 */
export async function listInheritances(
  repository: Repository,
  logIds: ReadonlySet<LogId>,
): Promise<Inheritance[]> {
  const stored = repository.inheritances?.stored ?? repository;
  const found: (Inheritance | undefined)[][] = [];
  for (const { clusterId, origin, failure } of await readLinks(repository)) {
    if (failure !== undefined) throw failure;
    const prefixes = await TaskPool.each([...logIds], LOGS_AT_A_TIME, async (logId) => {
      const objects = `${dataPrefix(clusterId, logId)}objects/`;
      if (origin !== undefined) return [objects + restoredPrefix(origin.point.id, logId)];
      // If the origin is damaged, only a complete listing shows which loglet was restored.
      return await listed(stored, objects, (key) => (isRecordKey(key) ? key : undefined));
    });
    found.push(
      await TaskPool.each(prefixes.flat(), LOGS_AT_A_TIME, (prefix) => findInheritance(stored, prefix)),
    );
  }
  return found.flat().filter((inheritance) => inheritance !== undefined);
}

/** A record sorts first among the keys of its loglet, so one key shows whether there is any. */
export async function findInheritance(stored: Repository, prefix: string): Promise<Inheritance | undefined> {
  for await (const key of stored.list(prefix, { before: endOfPrefix(prefix) })) {
    const restored = isRecordKey(key) ? toLocation(key) : undefined;
    if (restored === undefined) return undefined;
    const inheritance = await readInheritance(stored, restored);
    if (inheritance !== undefined) return inheritance;
    throw new PortError('corrupt', {
      subject: `read ${key}`,
      message:
        'both copies of the record are damaged, so it is not known which objects the restored cluster needs',
    });
  }
  return undefined;
}
