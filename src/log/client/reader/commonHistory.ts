import { smallest } from '../../../core/compare.ts';
import { attempt, isFailure, isPortError } from '../../../core/errors.ts';
import { type ClusterId, type LogletId, MAX_POSITION, type Position } from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import { type Chain, endOfSegment } from '../../../core/native/chain.ts';
import { type Cursor, type LogletEnd, listSeenEnds } from '../../../core/native/cursor.ts';
import { listSourceLoglets } from '../../../core/native/restoredLoglets.ts';
import { listAncestors } from '../../../repository/native/ancestors.ts';
import { NoAccess } from '../../../repository/optionalAccess.ts';
import { describeReplies } from '../../askAll.ts';
import { storesOf } from '../../loglets/kinds.ts';
import { readRestoreState } from '../../restoreState.ts';
import type { LogContext } from '../context.ts';

/** A source of evidence that could not be read. */
export interface Obstacle {
  /** The error to report, if the source may answer later. */
  readonly code?: 'E_UNREACHABLE' | 'E_METASTORE_UNAVAILABLE' | 'E_REPOSITORY_UNAVAILABLE';
  readonly reason: string;
}

export interface CommonHistory {
  /** The position below which the reader's history is the log's. It is `undefined` if no evidence links them. */
  readonly end: Position | undefined;
  readonly obstacles: readonly Obstacle[];
}

/**
 * Searches for the newest loglet that the log and a reader have in common, when a trim or a recovery has removed
 * the cursor's loglets from the chain. Each source is read only if the earlier ones do not suffice.
 */
export async function searchCommonHistory(
  ctx: LogContext,
  cursor: Cursor,
  chain: Chain,
): Promise<CommonHistory> {
  const obstacles: Obstacle[] = [];
  const seen = listSeenEnds(cursor);
  const ends = new Map<LogletId, Position>();
  for await (const { logletId, end } of listHistory(ctx, chain, obstacles)) {
    const common = seen.find((one) => one.logletId === logletId);
    if (common !== undefined) return { end: smallest(common.end, end), obstacles };
    ends.set(logletId, end);
  }
  for await (const { logletId, end } of readAncestors(ctx, cursor.clusterId, seen.at(-1), obstacles)) {
    const common = ends.get(logletId);
    if (common !== undefined) return { end: smallest(common, end), obstacles };
  }
  return { end: undefined, obstacles };
}

/** Yields the log's loglets, newest first. */
async function* listHistory(ctx: LogContext, chain: Chain, obstacles: Obstacle[]): AsyncGenerator<LogletEnd> {
  const inChain = chain.segments.map((one) => ({
    logletId: one.logletId,
    end: endOfSegment(one) ?? MAX_POSITION,
  }));
  const known = [...inChain.reverse(), ...(await readLineage(ctx, chain, obstacles))];
  yield* known;
  yield* readAncestors(ctx, chain.clusterId, known.at(-1), obstacles);
}

/** Returns the trimmed loglets that the descriptors of the first segments still name, newest first. */
async function readLineage(
  { logServers }: LogContext,
  { segments }: Chain,
  obstacles: Obstacle[],
): Promise<LogletEnd[]> {
  const [first] = segments;
  if (first === undefined || first.index === 0) return [];
  for (const segment of segments.slice(0, LIMITS.lineageLength)) {
    const { copies, replies } = await storesOf(segment, logServers).states();
    const lineage = copies[0]?.state.descriptor.lineage.filter(({ index }) => index < first.index) ?? [];
    if (lineage.length > 0)
      return lineage.map(({ logletId }, at) => ({ logletId, end: (lineage[at - 1] ?? first).start }));
    const isSilent = replies.some((reply) => reply.kind === 'nothing' && reply.error !== undefined);
    if (copies.length === 0 && isSilent && segment.loss === undefined && segment.archive === undefined)
      obstacles.push({ code: 'E_UNREACHABLE', reason: describeReplies(replies) });
  }
  return [];
}

async function* readAncestors(
  ctx: LogContext,
  clusterId: ClusterId,
  loglet: LogletEnd | undefined,
  obstacles: Obstacle[],
): AsyncGenerator<LogletEnd> {
  const { archive, logId } = ctx;
  if (archive === undefined || loglet === undefined) return;
  try {
    yield* listAncestors({ repository: archive.repository, clusterId, logId }, loglet);
  } catch (error) {
    if (!isFailure(error)) throw error;
    const mayPass = isPortError(error) && error.isTransient;
    obstacles.push({ reason: error.message, ...(mayPass && { code: 'E_REPOSITORY_UNAVAILABLE' }) });
    if (error instanceof NoAccess) yield* await readSourceLoglets(ctx, clusterId, loglet, obstacles);
  }
}

/** The MetaStore knows the nearest ancestors of a restored loglet, which suffice for most readers. */
async function readSourceLoglets(
  { metaStore, logId }: LogContext,
  clusterId: ClusterId,
  loglet: LogletEnd,
  obstacles: Obstacle[],
): Promise<LogletEnd[]> {
  const state = await attempt(() => readRestoreState({ metaStore, clusterId }));
  if (!isPortError(state)) return state === undefined ? [] : listSourceLoglets(state, logId, loglet);
  obstacles.push({ code: 'E_METASTORE_UNAVAILABLE', reason: state.message });
  return [];
}
