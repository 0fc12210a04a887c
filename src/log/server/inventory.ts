import { holds, spanAt, union } from '../../core/archive.ts';
import { crc32c } from '../../core/codec/common.ts';
import { largest, omitUndefined } from '../../core/compare.ts';
import { isPortError } from '../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../core/ids.ts';
import { LIMITS } from '../../core/limits.ts';
import type { ServerStatus } from '../../core/logletState.ts';
import type { Clock } from '../../system/ports.ts';
import type { InventoryItem, LogServer } from '../LogServer.ts';
import type { StoredLoglet } from '../wire/frames.ts';
import type { QuarantineItem } from '../wire/logServer.ts';
import { assertExists, stateOf, toBareState } from './machine/commands.ts';
import type { CheckedRecord, LogStore } from './store.ts';
import { ignoreCorruption } from './store.ts';

const PAGE = 256;

/** Of one log if given; with a check every loglet's entries are read before it is given. */
interface Query {
  readonly logId?: LogId;
  readonly check?: EntryCheck;
}

/** Everything a store knows but entries. */
export function listInventory(
  store: LogStore,
  status: ServerStatus,
  query: Query,
): AsyncIterable<InventoryItem> {
  return listItems(store, status, query, (record) => ({ item: 'loglet', state: stateOf(store, record) }));
}

/** The same, with loglets as they are stored: what is only sent on need not be understood. */
export function listStoredInventory(
  store: LogStore,
  status: ServerStatus,
  query: Query,
): AsyncIterable<InventoryItem | StoredLoglet> {
  return listItems(store, status, query, (record) => ({
    logletId: record.logletId,
    state: toBareState(record),
    descriptor: assertExists(record, store.descriptorBytes(record.logletId)),
  }));
}

/** Page by page: memory stays bounded, whatever the number of loglets. */
async function* listItems<Loglet>(
  store: LogStore,
  status: ServerStatus,
  { check, ...query }: Query,
  loglet: (record: CheckedRecord) => Loglet,
): AsyncIterable<InventoryItem | Loglet> {
  yield { item: 'server', status };
  yield* trims(store, query);
  let loglets = 0;
  let after: LogletId | undefined;
  for (;;) {
    const page = store.logletIds({ ...query, ...(after !== undefined && { after }), limit: PAGE });
    for (const logletId of page) {
      const item = yield* logletItem(store, logletId, { check, loglet });
      if (item !== undefined) {
        loglets += 1;
        yield item;
      }
    }
    after = page.at(-1);
    if (after === undefined || page.length < PAGE) break;
  }
  yield { item: 'end', loglets };
}

function* trims(store: LogStore, query: { readonly logId?: LogId }): Iterable<InventoryItem> {
  if (query.logId !== undefined) {
    const trim = store.trim(query.logId);
    if (trim !== undefined) yield { item: 'log', trim };
    return;
  }
  let after: LogId | undefined;
  do {
    const page = store.trimmedLogs({ ...(after !== undefined && { after }), limit: PAGE });
    for (const logId of page) {
      const trim = store.trim(logId);
      if (trim !== undefined) yield { item: 'log', trim };
    }
    after = page.length < PAGE ? undefined : page.at(-1);
  } while (after !== undefined);
}

/** `undefined` when it was dropped since the page was read. A damaged record is reported, never left out. */
async function* logletItem<Loglet>(
  store: LogStore,
  logletId: LogletId,
  { check, loglet }: { check: EntryCheck | undefined; loglet: (record: CheckedRecord) => Loglet },
): AsyncGenerator<InventoryItem, InventoryItem | Loglet | undefined> {
  try {
    const record =
      check === undefined ? store.loglet(logletId) : yield* checkedRecord(store, logletId, check);
    return record && loglet(record);
  } catch (error) {
    if (!isPortError(error, 'corrupt')) throw error;
    // The descriptor's digest is in a record of its own, which may be intact.
    const descriptorDigest = ignoreCorruption(() => store.loglet(logletId))?.descriptorDigest;
    return { item: 'damaged', logletId, detail: error.message, ...omitUndefined({ descriptorDigest }) };
  }
}

/** How entries are held against their checksums while an inventory is given. */
export interface EntryCheck {
  readonly clock: Clock;
  /** By that clock: what is not read by then is listed as it is. */
  readonly until: number;
  /** Remembers a damaged entry, as a reader that met it would. */
  note(logletId: LogletId, position: Position): Promise<void>;
}

/** What is read between two signs of life. */
const CHUNK_BYTES = 1024 * 1024;
/** Of an empty entry, too: finding it costs more than its bytes. */
const ENTRY_COST_BYTES = 256;

/** Reads every entry that this copy holds. Gives signs of life, then the record; `undefined` when it was dropped. */
async function* checkedRecord(
  store: LogStore,
  logletId: LogletId,
  check: EntryCheck,
): AsyncGenerator<InventoryItem, CheckedRecord | undefined> {
  const before = store.loglet(logletId);
  if (before === undefined) return undefined;
  const known = before.corrupt ?? [];
  const broken: Position[] = [];
  let isWhole = true;
  let room = CHUNK_BYTES;
  for (let position = before.firstHeld; position < before.localTail; position += 1n) {
    const listed = known.find((span) => holds([span], position));
    if (listed !== undefined) {
      position = listed.to - 1n;
      continue;
    }
    const entry = store.entry(before.copy, position);
    if (entry === undefined || crc32c(entry.payload) !== entry.crc) {
      broken.push(position);
      await check.note(logletId, position);
    }
    room -= (entry?.payload.length ?? 0) + ENTRY_COST_BYTES;
    // A list that is cut says nothing about the rest.
    isWhole = broken.length < LIMITS.corruptPerCopy && check.clock.now() < check.until;
    if (!isWhole) break;
    if (room > 0) continue;
    room = CHUNK_BYTES;
    yield { item: 'checking', logletId, upTo: position };
  }
  const record = store.loglet(logletId);
  if (record === undefined) return undefined;
  // Also what could not be noted; less what a trim has let go of meanwhile.
  const found = broken.filter((position) => position >= record.firstHeld);
  const corrupt = union([...(record.corrupt ?? []), ...found.map(spanAt)]);
  return {
    ...record,
    ...(corrupt.length > 0 && { corrupt: corrupt.slice(0, LIMITS.corruptPerCopy) }),
    ...(isWhole && { checkedTo: before.localTail }),
  };
}

/** The entries at or above a final end, loglet by loglet: kept and listed, never served. */
export async function* listQuarantine(
  server: Pick<LogServer, 'inventory'>,
  query: { readonly logId?: LogId },
): AsyncIterable<QuarantineItem> {
  for await (const item of server.inventory(query)) {
    if (item.item !== 'loglet' || item.state.close === undefined) continue;
    const { localTail, firstHeld, close, descriptor } = item.state;
    const from = largest(close.end, firstHeld);
    if (from < localTail) yield { logletId: descriptor.logletId, from, to: localTail };
  }
}
