import { type Span, without } from '../../../core/archive.ts';
import { ascending, grouped, sumBy } from '../../../core/compare.ts';
import type { LogId, LogletId, Position } from '../../../core/ids.ts';
import type { Entry } from '../../../core/native/chain.ts';
import type { LogletLocation } from '../../../core/native/inheritance.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';
import { DataObjectBuilder, type EncodedObject, entryBytes } from '../data/dataObject.ts';
import { objectOfKey, objectsPrefix, objectsStartingIn, SET_ASIDE } from '../data/format.ts';
import type { LogArchive } from '../data/logArchive.ts';
import type { Run } from './format.ts';
import { listLoglet, type StoredLoglet } from './stored.ts';

const ENTRY_HEAD_BYTES = 8;
const LOGLETS_AT_A_TIME = 128;

export function encodeEntries(entries: readonly Entry[]): Buffer {
  // A run stays in memory for minutes, so it must not retain a buffer of Node's shared pool.
  const bytes = Buffer.allocUnsafeSlow(sumBy(entries, entryBytes));
  let at = 0;
  for (const { payload, crc } of entries) {
    at = bytes.writeUInt32BE(crc, bytes.writeUInt32BE(payload.length, at));
    bytes.set(payload, at);
    at += payload.length;
  }
  return bytes;
}

function* decodeEntries({ from, bytes }: Run, wanted: Span): Iterable<Entry> {
  for (let position = from, at = 0; position < wanted.to; position += 1n) {
    const start = at + ENTRY_HEAD_BYTES;
    const end = start + bytes.readUInt32BE(at);
    if (position >= wanted.from)
      yield { position, payload: bytes.subarray(start, end), crc: bytes.readUInt32BE(at + 4) };
    at = end;
  }
}

/** For each log, the start of a recent object, provided that none of that loglet's objects was set aside. */
export type Bookmarks = Map<LogId, { readonly logletId: LogletId; readonly from: Position }>;

/**
 * Stores the entries of these runs as data objects, except those that data objects already hold. A caller that
 * keeps `bookmarks` lists only the objects since its previous call.
 */
export async function storeRuns(
  archive: LogArchive,
  runs: readonly Run[],
  bookmarks: Bookmarks = new Map(),
): Promise<void> {
  const loglets = [...grouped(runs, ({ logletId }) => logletId).values()];
  await TaskPool.each(loglets, LOGLETS_AT_A_TIME, async (own) => {
    const [first] = own.toSorted((a, b) => ascending(a.from, b.from));
    if (first === undefined) return;
    const { logId, logletId } = first;
    const { objects, setAside } =
      (await listSinceBookmark(archive, first, bookmarks)) ??
      (await listLoglet(archive, first, ({ to }) => to <= first.from));
    const current = own.filter((run) => (run.setAside ?? 0) === setAside);
    const loglet = { clusterId: archive.clusterId, logId, logletId };
    // An object is held in its plain and its compressed form.
    await archive.budget.take(2 * sumBy(current, ({ bytes }) => bytes.length), async () => {
      for (const object of splitIntoObjects(missingEntries(current, objects), loglet, archive.objectBytes))
        await archive.putEncoded(object);
    });
    const { from } = objects.findLast((object) => object.from <= first.from) ?? first;
    if (setAside === 0) bookmarks.set(logId, { logletId, from });
    else bookmarks.delete(logId);
  });
}

/** An earlier object that reaches into the run is missed, which only stores some entries twice. */
async function listSinceBookmark(
  { repository, clusterId }: LogArchive,
  run: Run,
  bookmarks: Bookmarks,
): Promise<StoredLoglet | undefined> {
  const bookmark = bookmarks.get(run.logId);
  if (bookmark?.logletId !== run.logletId || bookmark.from > run.from || run.setAside !== undefined)
    return undefined;
  const { after } = objectsStartingIn(clusterId, run, { from: bookmark.from, to: run.to });
  const keys = await toArray(repository.list(objectsPrefix(clusterId, run.logId, run.logletId), { after }));
  if (keys.some((key) => key.endsWith(SET_ASIDE))) return undefined;
  return { objects: keys.flatMap((key) => objectOfKey(key) ?? []), pages: [], setAside: 0 };
}

/** The runs of two followers overlap, so each position is taken from the first run that has it. */
function* missingEntries(runs: readonly Run[], stored: readonly Span[]): Iterable<Entry> {
  const sorted = runs.toSorted((a, b) => ascending(a.from, b.from));
  const relevant = stored.filter(({ to }) => to > (sorted[0]?.from ?? 0n));
  let next = 0n;
  for (const run of sorted) {
    for (const span of without(run, [{ from: 0n, to: next }, ...relevant])) yield* decodeEntries(run, span);
    if (run.to > next) next = run.to;
  }
}

function* splitIntoObjects(
  entries: Iterable<Entry>,
  loglet: LogletLocation,
  objectBytes: number,
): Iterable<EncodedObject> {
  let builder: DataObjectBuilder | undefined;
  let next = 0n;
  for (const entry of entries) {
    if (builder !== undefined && (builder.entryBytes >= objectBytes || entry.position !== next)) {
      yield builder.finish();
      builder = undefined;
    }
    builder ??= new DataObjectBuilder({ ...loglet, from: entry.position }, entryBytes(entry));
    builder.add(entry);
    next = entry.position + 1n;
  }
  if (builder !== undefined) yield builder.finish();
}
