import { holds, type Span } from '../../../core/archive.ts';
import { sumBy } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { LogletId, Position } from '../../../core/ids.ts';
import { type Entry, findSegment } from '../../../core/native/chain.ts';
import type { LogletState } from '../../../core/native/logletState.ts';
import { isOwn, placeholder, storedStripes } from '../../../core/native/stripes.ts';
import type { Reply } from '../../../log/askAll.ts';
import { readArchived } from '../../../log/loglets/archive.ts';
import { type ReadRequest, readCopy, type Sources } from '../../../log/loglets/readCopy.ts';
import { reportDamage } from '../../../repository/checks/reportDamage.ts';
import { TASK_BYTES } from '../../../system/budget.ts';
import { readSpan } from '../client/readSpan.ts';
import { type CopyTargets, writeCopies } from '../client/writeCopies.ts';
import type { LogRepairInput } from './repairInput.ts';

/** A reader of an archive also keeps the objects that it has just read in its cache. */
const ARCHIVE_READER_BYTES = 1.5 * TASK_BYTES;

type RestoredLog = Pick<LogRepairInput, 'cluster' | 'chain'>;

interface SpanCopy {
  readonly sources: Sources;
  readonly targets: CopyTargets;
  readonly span: Span;
}

/**
 * Copies a span from other servers, or else from the segment's archive. It stops at the first position that neither
 * has, which is then `unavailable`. All copies of a loglet hold the same entry at a position, because a single
 * sequencer assigned each position once.
 */
export async function copySpan(
  input: LogRepairInput,
  { sources, targets, span }: SpanCopy,
): Promise<{ readonly replies: Reply<LogletState>[]; readonly unavailable: Position | undefined }> {
  const { chain, pace } = input;
  // Concurrent copies would evict each other's objects from a shared cache.
  const { archive } = input.cluster;
  const cluster = {
    ...input.cluster,
    ...(archive && { archive: archive.withRepository(archive.repository) }),
  };
  const { logletId } = targets;
  const fromServers = { read: (request: ReadRequest) => readCopy(sources, request) };
  let unavailable: Position | undefined;
  async function* read(): AsyncGenerator<readonly Entry[], undefined> {
    for (let { from } = span; from < span.to; ) {
      const unread = yield* readSpan(fromServers, { from, to: span.to }, cluster.clock);
      if (unread === undefined) return;
      const entries = await readRestored({ cluster, chain }, logletId, unread);
      if (entries === undefined) unavailable = unread.from;
      if (entries === undefined) return;
      yield entries;
      from = unread.from + BigInt(entries.length);
    }
  }
  async function* paced(chunks: AsyncIterable<readonly Entry[]>): AsyncGenerator<readonly Entry[]> {
    for await (const entries of chunks) {
      yield entries;
      await pace.spend(targets.serverIds.length * sumBy(entries, ({ payload }) => payload.length));
    }
  }
  const write = (chunks: AsyncIterable<readonly Entry[]>) => writeCopies(targets, paced(chunks));
  const archivedBytes =
    sources.serverIds.length === 0 ? await measureArchive({ cluster, chain }, logletId) : undefined;
  const replies = await (archivedBytes === undefined
    ? cluster.budget.takeForReading(span.to - span.from, read(), write)
    : cluster.budget.takeForCopy(archivedBytes, () => write(read()), ARCHIVE_READER_BYTES));
  return { replies, unavailable };
}

/** The first read from an archive already downloads several objects. An unreadable manifest counts as large. */
async function measureArchive(
  { cluster: { archive }, chain }: RestoredLog,
  logletId: LogletId,
): Promise<number | undefined> {
  const segment = findSegment(chain, logletId);
  const ref = segment?.archive;
  if (archive === undefined || segment === undefined || ref === undefined) return undefined;
  const manifest = await ignorePortError(
    () => archive.manifestAt(chain.logId, segment, ref),
    'corrupt',
    'notFound',
  );
  return manifest ? sumBy(manifest.objects, ({ sizeBytes }) => sizeBytes) : Number.POSITIVE_INFINITY;
}

/** Reads the next entries from the segment's archive, if it has one that holds them. */
async function readRestored(
  { cluster, chain }: RestoredLog,
  logletId: LogletId,
  span: Span,
): Promise<readonly Entry[] | undefined> {
  const { archive } = cluster;
  const segment = findSegment(chain, logletId);
  if (archive === undefined || segment?.archive === undefined || !holds(segment.archive.spans, span.from))
    return undefined;
  const onDamage = (key: string, problem: string) =>
    reportDamage(cluster, archive, new Map([[key, problem]]));
  return await readArchived({ archive, logId: chain.logId, onDamage }, segment, span);
}

/** Replaces the entries of other stripes with placeholders. */
export function toStripe(
  { chain }: LogRepairInput,
  logletId: LogletId,
  index: number | undefined,
  entries: readonly Entry[],
): readonly Entry[] {
  const segment = findSegment(chain, logletId);
  if (index === undefined || segment === undefined) return entries;
  const stripe = storedStripes(segment.nodeset).find((one) => one?.index === index);
  return entries.map((entry) =>
    isOwn(entry.position, segment.start, stripe) ? entry : placeholder(entry.position),
  );
}
