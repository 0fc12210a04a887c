import { type ArchiveRef, type DataObject, holds, type Span, spanAt } from '../../core/archive.ts';
import { smallest } from '../../core/compare.ts';
import {
  attempt,
  DrError,
  ignorePortError,
  isPortError,
  NOTHING_CHANGED,
  type PortError,
  refusal,
} from '../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../core/ids.ts';
import { LIMITS } from '../../core/limits.ts';
import type { Entry, Segment } from '../../core/native/chain.ts';
import { listOf } from '../../core/text.ts';
import { objectKey } from '../../repository/native/data/format.ts';
import { type LogArchive, OBJECTS_AHEAD } from '../../repository/native/data/logArchive.ts';
import type { Need } from '../../repository/native/resolve/needs.ts';
import { listArchivedNeeds, narrowNeed } from '../../repository/native/resolve/needs.ts';
import { Resolver } from '../../repository/native/resolve/resolver.ts';
import { NoAccess } from '../../repository/optionalAccess.ts';
import { NativeLoglet } from './native.ts';
import { CHUNK_BYTES, type LogletRead, type ReadRequest } from './readCopy.ts';
import type { Servers } from './stores.ts';

/** The repository from which a reader gets the archived entries of one log. */
export interface ArchiveSource {
  readonly archive: LogArchive;
  readonly logId: LogId;
  readonly onDamage?: (key: string, problem: string) => Promise<void>;
}

/**
 * A segment whose servers are lost, and whose entries are read directly from the repository. The manifest
 * that the chain names has their digests. All other calls still go to the servers. If a server
 * returns, its copy is still valid, and serves the entries that the repository lacks.
 */
export class ArchiveLoglet extends NativeLoglet {
  readonly #place: ArchiveRef;
  readonly #source: ArchiveSource | undefined;

  constructor(segment: Segment, servers: Servers, source?: ArchiveSource) {
    super(segment, servers);
    if (segment.archive === undefined) throw new Error(`segment ${segment.index} has no archive`);
    this.#place = segment.archive;
    this.#source = source;
  }

  override async read(request: ReadRequest): Promise<LogletRead> {
    const span = this.#place.spans.find((one) => holds([one], request.from));
    if (span === undefined) return await super.read(request);
    const source = this.#source;
    const entries = source && (await attempt(() => readArchived(source, this.segment, request)));
    if (entries !== undefined && !isPortError(entries)) return { read: 'entries', entries };
    // Archived positions are committed, although a copy that is still being filled may not know that.
    const copy = await super.read({ ...request, to: smallest(request.to, span.to), determined: true });
    // The caller explains a loss that an operator has accepted.
    const isGivenUp =
      (entries instanceof NoAccess || isPortError(entries, 'corrupt', 'notFound')) &&
      holds(this.segment.lost ?? [], request.from);
    if (copy.read === 'entries' || isGivenUp) return copy;
    if (entries !== undefined) throw unusable(this.segment, request, entries);
    throw refusal('E_CONFIG', {
      message:
        `Segment ${this.segment.index} is read from repository ${this.#place.repositoryId}, ` +
        'but no repository is configured.',
      hint: 'Add that repository to the configuration.',
    });
  }
}

/**
 * Reads the first entries of a span that starts in the segment's archive. They come from a single object, so a
 * reader that keeps an entry retains only that chunk. Throws `PortError`.
 */
export async function readArchived(
  source: ArchiveSource,
  segment: Segment,
  { from, to }: Span,
): Promise<readonly Entry[]> {
  const { archive, logId } = source;
  const { archive: ref } = segment;
  const span = ref?.spans.find((one) => holds([one], from));
  if (ref === undefined || span === undefined) throw new Error(`position ${from} is not archived`);
  const wanted = { from, to: smallest(span.to, to) };
  const named = await attempt(() => readNamed(source, segment, ref, wanted), 'corrupt', 'notFound');
  if (!isPortError(named)) return named;
  const [need] = listArchivedNeeds(archive, logId, segment).flatMap((one) => narrowNeed(one, [wanted]));
  const entries = need && (await readElsewhere(archive, need));
  if (entries === undefined) throw named;
  return entries;
}

/** A reader lists nothing as long as the objects in the manifest are intact. */
async function readNamed(
  { archive, logId, onDamage }: ArchiveSource,
  segment: Segment,
  ref: ArchiveRef,
  { from, to }: Span,
): Promise<readonly Entry[]> {
  const { logletId } = segment;
  const { objects } = await archive.manifestAt(logId, segment, ref);
  const [object, ...following] = findObjectsFrom(objects, from);
  if (object === undefined) throw new Error(`no object of the manifest holds ${from}`);
  const reading = archive.readChunk(logId, logletId, object, {
    from,
    to: smallest(object.to, to),
    maxBytes: CHUNK_BYTES,
  });
  // A read that starts at an object's first entry is sequential, so prefetch the next objects. If a
  // prefetch fails, the read that needs the object reports the error.
  const later = from === object.from ? following.filter((one) => one.from < to) : [];
  for (const next of later) archive.readObject(logId, logletId, next).catch(() => {});
  return await reading.catch(async (error: unknown) => {
    if (isPortError(error, 'corrupt'))
      await onDamage?.(objectKey(archive.clusterId, logId, logletId, object), error.detail);
    throw error;
  });
}

/** Consecutive reads share the listings of a resolver, until those no longer lead to the entries. */
const resolvers = new WeakMap<LogArchive, Resolver>();

async function readElsewhere(archive: LogArchive, need: Need): Promise<readonly Entry[] | undefined> {
  for (const resolver of listOf(resolvers.get(archive), new Resolver(archive))) {
    resolvers.set(archive, resolver);
    const entries = await ignorePortError(() => readFirst(resolver, need), 'corrupt', 'notFound', 'denied');
    if (entries !== undefined) return entries;
  }
  return undefined;
}

/** Resolves only the first position, and reads the rest of the object that has it. */
async function readFirst(resolver: Resolver, need: Need): Promise<readonly Entry[] | undefined> {
  const [first] = (await resolver.resolve({ ...need, ...spanAt(need.from) })).pieces;
  if (first === undefined) return undefined;
  const whole = { ...first, to: smallest(first.object.to, need.to) };
  const entries = await ignorePortError(() => resolver.read(need, whole), 'corrupt', 'notFound');
  // Other objects may hold only a part of a damaged one.
  return takeChunk(entries ?? (await resolver.read(need, first)));
}

function takeChunk(entries: Iterable<Entry>): readonly Entry[] {
  const chunk: Entry[] = [];
  let bytes = 0;
  for (const entry of entries) {
    bytes += entry.payload.length;
    if (chunk.length > 0 && (bytes > CHUNK_BYTES || chunk.length === LIMITS.batchEntries)) break;
    chunk.push(entry);
  }
  return chunk;
}

/** A manifest lists the fewest objects that cover its spans, so both their starts and their ends ascend. */
function findObjectsFrom(objects: readonly DataObject[], position: Position): DataObject[] {
  let end = 0;
  for (let high = objects.length; end < high; ) {
    const middle = (end + high) >> 1;
    if ((objects[middle]?.from ?? 0n) <= position) end = middle + 1;
    else high = middle;
  }
  return objects.slice(Math.max(0, end - 1), end + OBJECTS_AHEAD);
}

/** The entry is in the repository, and this host can read it as soon as a server has a copy. */
export class NotCopiedYet extends DrError {
  constructor(logletId: LogletId, position: Position, cause: NoAccess) {
    super('E_REPOSITORY_UNAVAILABLE', {
      message:
        `Position ${position} of loglet ${logletId} is in the repository, but no reachable server has a copy yet ` +
        `(${cause.message}).`,
      effect: NOTHING_CHANGED,
      hint:
        'Read again when a restore or a repair has copied the entries to the servers. ' +
        '`vlog-dr assess` on the admin machine shows the remaining steps.',
      context: { position: String(position), logletId },
      cause,
    });
  }
}

function unusable({ index, logletId }: Segment, { from }: ReadRequest, error: PortError): DrError {
  if (error instanceof NoAccess) return new NotCopiedYet(logletId, from, error);
  const isGone = error.failure === 'corrupt' || error.failure === 'notFound';
  return refusal(isGone ? 'E_BAD_DATA' : 'E_REPOSITORY_UNAVAILABLE', {
    message:
      `Position ${from}, in segment ${index} (${logletId}), is stored in the repository, ` +
      `but cannot be read from it: ${error.message}.`,
    context: { position: String(from), logletId },
    cause: error,
  });
}
