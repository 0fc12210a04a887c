import { coverageOf, type DataObject, type Span } from '../../../core/archive.ts';
import { sumBy } from '../../../core/compare.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import { mapAhead } from '../../../system/concurrency.ts';
import type { LogletRef } from '../location.ts';
import { listStartingIn } from '../moments/stored.ts';
import { DataObjectBuilder, weighObject } from './dataObject.ts';
import { objectKey } from './format.ts';
import type { LogArchive } from './logArchive.ts';

export type MergeOutcome =
  | { readonly outcome: 'merged'; readonly object: DataObject }
  /** Another merge, a prune or a dismissal has changed the objects. */
  | { readonly outcome: 'overtaken' }
  | { readonly outcome: 'damaged'; readonly key: string; readonly problem: string };

const OVERTAKEN = { outcome: 'overtaken' } as const;
const READS_AHEAD = 4;

/** Stores the objects of a span again as one. It deletes nothing, and needs only the repository. */
export async function mergeObjects(
  archive: LogArchive,
  span: LogletRef & Span,
  signal?: AbortSignal,
): Promise<MergeOutcome> {
  const stored = await listStartingIn(archive, span);
  const { used, gaps } = coverageOf(stored.objects, span);
  if (stored.setAside > 0 || gaps.length > 0 || used.length < 2) return OVERTAKEN;
  return await archive.budget.take(sumBy(used, weighObject), () => merge(archive, span, used, signal));
}

async function merge(
  archive: LogArchive,
  span: LogletRef & Span,
  used: readonly DataObject[],
  signal?: AbortSignal,
): Promise<MergeOutcome> {
  const { clusterId } = archive;
  const { logId, logletId, from, to } = span;
  const builder = new DataObjectBuilder(
    { clusterId, logId, logletId, from },
    sumBy(used, ({ sizeBytes }) => sizeBytes),
  );
  const reads = mapAhead(used, READS_AHEAD, async (object) => ({
    object,
    entries: await attempt(() => archive.downloadObject(logId, logletId, object), 'corrupt', 'notFound'),
  }));
  let next = from;
  for await (const { object, entries } of reads) {
    signal?.throwIfAborted();
    if (isPortError(entries)) {
      const key = objectKey(clusterId, logId, logletId, object);
      return entries.failure === 'corrupt' ? { outcome: 'damaged', key, problem: entries.detail } : OVERTAKEN;
    }
    for (const entry of entries.slice({ from: next, to })) builder.add(entry);
    next = object.to;
  }
  const object = await archive.putEncoded(builder.finish());
  // A dismissal marks its objects and then looks for merged ones, so at least one side notices the other.
  if ((await listStartingIn(archive, span)).setAside === 0) return { outcome: 'merged', object };
  const refusal = await attempt(
    () => archive.remove(objectKey(clusterId, logId, logletId, object)),
    'denied',
  );
  if (isPortError(refusal)) await archive.setAside(logId, logletId, [object]);
  return OVERTAKEN;
}
