import { coverageOf, type DataObject, type Span } from '../../../core/archive.ts';
import { largest, smallest } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { LogletId } from '../../../core/ids.ts';
import { dataPrefix, objectKey } from '../../../repository/native/data/format.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { NativePoint } from '../../../repository/restorePoint.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';

export type PointLog = NativePoint['logs'][number];

/** An object of a point. The span is the part of it that belongs to the point. */
export interface PointObject extends Span {
  readonly logletId: LogletId;
  readonly object: DataObject;
  readonly key: string;
  /** The object is stored, and holds no entry that the restored log must not have, so it can be inherited unread. */
  readonly isInheritable: boolean;
}

const MANIFESTS_AT_A_TIME = 8;

/** Lists the objects of one log of a point, without reading them. `gaps` are the positions for which there is none. */
export async function listPointObjects(
  archive: LogArchive,
  { logId, segments, from: start }: PointLog,
): Promise<{ readonly objects: PointObject[]; readonly gaps: Span[] }> {
  const { repository, clusterId } = archive;
  const stored = new Set(await toArray(repository.list(dataPrefix(clusterId, logId))));
  for (const key of repository.scratchKeys?.() ?? []) stored.delete(key);
  const found = await TaskPool.each(
    segments,
    MANIFESTS_AT_A_TIME,
    async ({ logletId, manifest, from, to }) => {
      const named = await ignorePortError(
        () => archive.manifest(manifest.key, manifest.digest),
        'corrupt',
        'notFound',
      );
      const { used, gaps } = coverageOf(named?.objects ?? [], { from, to });
      const objects = used.map((object) => {
        const key = objectKey(clusterId, logId, logletId, object);
        // Entries below the start of the log do no harm, because they count as trimmed.
        const fits = object.to <= to && (object.from >= from || from === start);
        const span = { from: largest(object.from, from), to: smallest(object.to, to) };
        return { ...span, logletId, object, key, isInheritable: fits && stored.has(key) };
      });
      return { objects, gaps };
    },
  );
  return { objects: found.flatMap(({ objects }) => objects), gaps: found.flatMap(({ gaps }) => gaps) };
}
