import { type ArchiveRef, coverageOfAll, union } from '../../../core/archive.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import type { Segment } from '../../../core/native/chain.ts';
import { weighObject } from '../../../repository/native/data/dataObject.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { writeInheritance } from '../../../repository/native/inheritance/record.ts';
import type { Piece } from '../../../repository/native/resolve/cover.ts';
import type { LogOfCut, NativeCut, Need } from '../../../repository/native/resolve/needs.ts';
import type { Resolver } from '../../../repository/native/resolve/resolver.ts';
import type { Budget } from '../../../system/budget.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { type Cluster, requireArchive } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';
import { type OnUnreadable, readPiece, resolveLog } from './readCut.ts';

const UPLOADS = 4;

/**
 * Returns a test of whether a restored log can inherit the object of a piece unread. The source must have stored it
 * for this very loglet, and it must hold no entry that the restored log must not have.
 */
export function testInheritable({ archive }: Resolver, log: LogOfCut): (need: Need, piece: Piece) => boolean {
  const unpacked = new Set(archive.repository.scratchKeys?.());
  return (need, { holder, object, key, isAssembled }) => {
    // Entries below the start of the log do no harm, because they count as trimmed.
    const fits = object.to <= need.to && (object.from >= need.from || need.from === log.from);
    return fits && holder.clusterId === archive.clusterId && !isAssembled && !unpacked.has(key);
  };
}

interface Inheriting {
  /** The entries of the lost cluster. */
  readonly resolver: Resolver;
  readonly own: LogArchive;
  readonly budget: Budget;
  readonly onUnreadable?: OnUnreadable | undefined;
}

/**
 * Makes a point's entries the backup of the loglet into which they are restored. It uploads only the entries that
 * cannot be inherited, such as those of open batches. Idempotent. Throws `PortError`.
 */
export async function inheritEntries(
  { resolver: source, own, budget, onUnreadable }: Inheriting,
  log: LogOfCut,
  { index, logletId, start }: Segment,
): Promise<Omit<ArchiveRef, 'repositoryId'>> {
  const { logId, end } = log;
  const isInheritable = testInheritable(source, log);
  const all = (await resolveLog(source, log, onUnreadable)).map(({ need, piece }) => ({
    need,
    piece,
    mayInherit: isInheritable(need, piece),
  }));
  const inheritable = all
    .filter(({ mayInherit }) => mayInherit)
    .map(({ need, piece }) => ({ logletId: need.logletId, object: piece.object }));
  const restored = { clusterId: own.clusterId, logId, logletId };
  const inheritance = await writeInheritance(own.repository, restored, source.archive.clusterId, inheritable);
  const held = await TaskPool.each(all, UPLOADS, async ({ need, piece, mayInherit }) => {
    if (mayInherit && inheritance?.findHolder(piece.object) !== undefined) return piece.object;
    const upload = async () =>
      await own.putObject(logId, logletId, await readPiece(source, { need, piece }, onUnreadable));
    return await budget.take(weighObject(piece.object), upload);
  });
  const spans = union(log.segments);
  const { digest } = await own.putManifest(
    logId,
    { index, logletId, start, end },
    { spans, objects: coverageOfAll(held, spans).used },
  );
  return { manifest: digest, spans };
}

export interface RestoredCut {
  readonly cluster: Cluster;
  readonly point: NativeCut;
  readonly resolver: Resolver;
}

/** For logs whose entries are on the servers. A failure is only a warning, because a backup uploads what is missing. */
export async function inheritAll({ cluster, point, resolver }: RestoredCut): Promise<void> {
  const inheriting = { resolver, own: requireArchive(cluster), budget: cluster.budget };
  const failure = await attempt(() =>
    eachLog(point.logs, async (log) => {
      const first = (await cluster.metaStore.get(log.logId))?.segments[0];
      if (first?.index === 0 && log.segments.length > 0) await inheritEntries(inheriting, log, first);
    }),
  );
  if (isPortError(failure))
    cluster.reporter.warn(`The next backup will upload the restored entries again: ${failure.message}`);
}
