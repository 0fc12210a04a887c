import { smallest } from '../../core/compare.ts';
import type { ClusterId, LogId, LogletId, Position } from '../../core/ids.ts';
import { type Chain, endOfSegment, findSegment } from '../../core/native/chain.ts';
import type { LogletEnd } from '../../core/native/cursor.ts';
import { type RegisterMoment, sameGeneration } from '../../core/native/generation.ts';
import { isRestoredFrom } from '../../core/native/restorePoint.ts';
import type { Repository } from '../repository.ts';
import { RestorePoints } from '../restorePoints.ts';
import { inferOrigin, type Origin, type OriginLog, readOrigin } from './lineage/origins.ts';
import { documentRefs, newestFirst } from './snapshots/read.ts';

interface StoredLog {
  readonly repository: Repository;
  readonly clusterId: ClusterId;
  readonly logId: LogId;
}

/**
 * Yields the loglets before a given one, newest first, as far as the repository knows them (protocol §13). A
 * restored loglet is a copy, so it is followed by the loglets of the cluster from which it was restored.
 */
export async function* listAncestors(start: StoredLog, loglet: LogletEnd): AsyncGenerator<LogletEnd> {
  let log = start;
  let oldest = loglet;
  for (const visited = new Set<ClusterId>(); !visited.has(log.clusterId); ) {
    visited.add(log.clusterId);
    for await (const chain of readChains(log)) {
      const known = findSegment(chain, oldest.logletId);
      if (known === undefined) continue;
      for (oldest of listEnds(chain, oldest.end, known.index)) yield oldest;
      if (chain.segments[0]?.index === 0) break;
    }
    const source = await findSource(log, oldest.logletId);
    if (source === undefined) return;
    log = { ...log, clusterId: source.clusterId };
    const limit = smallest(oldest.end, source.end);
    for (oldest of await listRestored(log, source, limit)) yield oldest;
  }
}

/** Lists the loglets below an index, newest first. No end exceeds `limit`. */
function listEnds({ segments }: Chain, limit: Position, below = Number.POSITIVE_INFINITY): LogletEnd[] {
  return segments
    .filter(({ index }) => index < below)
    .map((segment) => ({ logletId: segment.logletId, end: smallest(endOfSegment(segment) ?? limit, limit) }))
    .reverse();
}

/** Yields the intact chain snapshots, newest first. With `since`, it yields only those that continue that chain. */
async function* readChains(log: StoredLog, since?: RegisterMoment): AsyncGenerator<Chain> {
  const refs = (await documentRefs(log, log.logId)).filter(
    ({ generation, version }) =>
      since === undefined || (sameGeneration(generation, since.generation) && version >= since.version),
  );
  for await (const item of newestFirst(log, refs)) if ('document' in item) yield item.document.chain;
}

async function listRestored(
  source: StoredLog,
  { loglets = [], chain }: OriginLog,
  limit: Position,
): Promise<LogletEnd[]> {
  if (loglets.length > 0 || chain === undefined)
    return loglets.map(({ logletId, end }) => ({ logletId, end: smallest(end, limit) })).reverse();
  // The point names no loglet of a log that was trimmed to its end.
  for await (const later of readChains(source, chain)) return listEnds(later, limit);
  return [];
}

/** Finds the log of which a loglet is the restored copy. */
async function findSource(
  { repository, clusterId, logId }: StoredLog,
  logletId: LogletId,
): Promise<(OriginLog & { readonly clusterId: ClusterId }) | undefined> {
  const findLog = (origin: Pick<Origin, 'source' | 'logs'> | undefined) => {
    const log = origin?.logs.find((one) => one.logId === logId);
    return origin && log && { ...log, clusterId: origin.source };
  };
  const recorded = await readOrigin(repository, clusterId);
  const found =
    recorded && isRestoredFrom(recorded.point.id, logId, logletId) ? findLog(recorded) : undefined;
  // A restore with read-only access records no origin, and an abandoned attempt may have recorded another point.
  return found ?? findLog(await inferOrigin(new RestorePoints(repository), { logId, logletId }));
}
