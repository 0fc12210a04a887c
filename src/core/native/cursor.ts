import { z } from 'zod';
import { type Span, union, within, without } from '../archive.ts';
import { tryDecodeJson } from '../codec/chain.ts';
import {
  clusterIdSchema,
  type Frozen,
  generationSchema,
  logIdSchema,
  logletIdSchema,
  positionSchema,
  spanSchema,
  toJson,
  versionSchema,
} from '../codec/common.ts';
import { smallest } from '../compare.ts';
import { type LogletId, MAX_POSITION, type Position } from '../ids.ts';
import { type Chain, endOfSegment, findSegment, type Segment } from './chain.ts';

/**
 * A cursor describes the entries that a reader has seen (protocol §13). A recovery may assign a position again,
 * but only in a new loglet, so a position and its loglet identify an entry. A loglet's predecessors never change,
 * so they also identify all earlier entries.
 */
export type Cursor = Frozen<z.infer<typeof bodySchema>> & {
  /** The position after the last entry that the reader has seen. */
  readonly next: Position;
};

const MAX_LOGLETS = 8;
const MAX_SKIPPED = 16;

const bodySchema = z.object({
  schemaVersion: z.literal(1),
  clusterId: clusterIdSchema,
  logId: logIdSchema,
  /** The chain with which the last entry was read. An older chain cannot refute the cursor. */
  generation: generationSchema,
  version: versionSchema,
  /** The last entry's loglet, and then its nearest predecessors that hold entries. */
  loglets: z
    .array(z.object({ id: logletIdSchema, start: positionSchema }))
    .min(1)
    .max(MAX_LOGLETS),
  /** The first position that the reader has seen. */
  from: positionSchema,
  /** The positions that the reader skipped, or that had already been given up when it read them. */
  skipped: z.array(spanSchema).max(MAX_SKIPPED),
});

/** States that a history contains the entries of this loglet and of its predecessors, below `end`. */
export interface LogletEnd {
  readonly logletId: LogletId;
  readonly end: Position;
}

/** Returns the cursor of a reader that has now also read `span` from `segment`. */
export function advanceCursor(
  before: Cursor | undefined,
  chain: Chain,
  segment: Segment,
  span: Span,
): Cursor {
  const { clusterId, logId, generation, version } = chain;
  const earlier = before === undefined ? [] : listSeen(before);
  const from = earlier[0]?.from ?? span.from;
  const skipped = without({ from, to: span.to }, [...earlier, ...without(span, segment.lost ?? [])]);
  return {
    schemaVersion: 1,
    clusterId,
    logId,
    generation,
    version,
    loglets: listLoglets(chain, segment),
    from: skipped.at(-MAX_SKIPPED - 1)?.to ?? from,
    skipped: skipped.slice(-MAX_SKIPPED),
    next: span.to,
  };
}

function listSeen({ from, next, skipped }: Cursor): Span[] {
  return from < next ? without({ from, to: next }, skipped) : [];
}

function listLoglets({ segments }: Chain, last: Segment): Cursor['loglets'] {
  const loglets: Cursor['loglets'][number][] = [];
  for (let at = last.index - (segments[0]?.index ?? 0); loglets.length < MAX_LOGLETS; at -= 1) {
    const segment = segments[at];
    if (segment === undefined) break;
    // Even an empty first loglet is listed, because it leads to the cluster that the log was restored from.
    if (segment.start !== segment.end || at === 0)
      loglets.push({ id: segment.logletId, start: segment.start });
  }
  return loglets;
}

/** Lists the cursor's loglets, newest first, with the positions up to which the reader has seen them. */
export function listSeenEnds({ loglets, next }: Cursor): LogletEnd[] {
  return loglets.map(({ id }, at) => ({ logletId: id, end: smallest(loglets[at - 1]?.start ?? next, next) }));
}

/**
 * Returns the position below which the reader's history is the log's, or `undefined` if the chain has none of
 * the cursor's loglets.
 */
export function findCommonEnd(cursor: Cursor, chain: Chain): Position | undefined {
  for (const { logletId, end } of listSeenEnds(cursor)) {
    const segment = findSegment(chain, logletId);
    if (segment !== undefined) return smallest(end, endOfSegment(segment) ?? MAX_POSITION);
  }
  return undefined;
}

/** Returns the first position that the reader has seen, and that has become a gap since then. */
export function findSeenGap(cursor: Cursor, chain: Chain): Position | undefined {
  return listSeen(cursor).flatMap((span) => within(span, listGaps(chain)))[0]?.from;
}

const chainGaps = new WeakMap<Chain, readonly Span[]>();

function listGaps(chain: Chain): readonly Span[] {
  const known = chainGaps.get(chain);
  if (known !== undefined) return known;
  const { segments, trimPoint } = chain;
  // A rebuild that found none of the first segments leaves a chain that starts above its trim point.
  const start = segments[0]?.start ?? trimPoint;
  const head = trimPoint < start ? [{ from: trimPoint, to: start }] : [];
  const gaps = union([...head, ...segments.flatMap(({ lost = [] }) => lost)]);
  chainGaps.set(chain, gaps);
  return gaps;
}

/**
 * Returns an encoder for the cursors of one chunk, which differ only in `next`. That position comes first, so
 * that a truncated text is invalid instead of naming another position.
 */
export function createCursorEncoder({ next: _, ...body }: Cursor): (next: Position) => string {
  const suffix = `.${Buffer.from(toJson(body)).toString('base64url')}`;
  return (next) => next.toString() + suffix;
}

export function decodeCursor(text: unknown): Cursor | undefined {
  const [, position, encoded = ''] = (typeof text === 'string' && /^(\d+)\.([\w-]+)$/.exec(text)) || [];
  const next = positionSchema.safeParse(position).data;
  const body = tryDecodeJson(bodySchema, Buffer.from(encoded, 'base64url').toString());
  return body === undefined || next === undefined ? undefined : { ...body, next };
}
