import { holds, spanAt, union } from '../../core/archive.ts';
import { largest, omitUndefined } from '../../core/compare.ts';
import { ignoreCorruption, isPortError } from '../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../core/ids.ts';
import { LIMITS } from '../../core/limits.ts';
import type { ServerStatus } from '../../core/native/logletState.ts';
import type { Clock } from '../../system/ports.ts';
import type { InventoryItem, LogServer } from '../logServer.ts';
import type { StoredLoglet } from '../wire/frames.ts';
import type { QuarantineItem } from '../wire/logServer.ts';
import { assertExists, stateOf } from './machine/commands.ts';
import {
  type CheckedRecord,
  intactEntry,
  type LogStore,
  PartialCopyError,
  paged,
  type View,
} from './store.ts';

type ListedStore = Omit<LogStore, 'commit' | 'room' | 'close'>;

/**
 * `logId` limits the inventory to one log. With `check`, each loglet's entries are verified before the loglet
 * is listed.
 */
interface Query {
  readonly logId?: LogId;
  readonly check?: EntryCheck;
  readonly except?: readonly LogletId[];
}

/** Lists everything in a store except the entries. */
export function listInventory(
  store: ListedStore,
  status: ServerStatus,
  query: Query,
): AsyncIterable<InventoryItem> {
  return listItems(store, status, query, (record) => ({ item: 'loglet', state: stateOf(store, record) }));
}

/**
 * Like `listInventory`, but leaves descriptors as stored bytes. They are only forwarded, so they need no
 * decoding.
 */
export function listStoredInventory(
  store: ListedStore,
  status: ServerStatus,
  query: Query,
): AsyncIterable<InventoryItem | StoredLoglet> {
  return listItems(store, status, query, (record) => ({
    logletId: record.logletId,
    state: record,
    descriptor: assertExists(record, store.descriptorBytes(record.logletId)),
  }));
}

async function* listItems<Loglet>(
  store: ListedStore,
  status: ServerStatus,
  { check, except, ...query }: Query,
  loglet: (record: CheckedRecord) => Loglet,
): AsyncIterable<InventoryItem | Loglet> {
  yield { item: 'server', status };
  for (const logId of query.logId === undefined
    ? paged<LogId>((page) => store.trimmedLogs(page))
    : [query.logId]) {
    const trim = store.trim(logId);
    if (trim !== undefined) yield { item: 'log', trim };
  }
  const budget = { bytes: CHUNK_BYTES };
  const isUnwanted = matchAscending(except ?? []);
  let loglets = 0;
  for (const logletId of paged<LogletId>((page) => store.logletIds({ ...query, ...page }))) {
    if (isUnwanted(logletId)) continue;
    let item: InventoryItem | Loglet | undefined;
    try {
      // The check is synchronous unless it pauses, because an asynchronous step for each loglet would cost
      // more than reading it.
      const steps = checkedRecord(store, logletId, check, budget);
      let step = steps.next();
      for (; step.done !== true; step = steps.next()) {
        if (step.value instanceof Promise) await step.value;
        else yield step.value;
      }
      item = step.value && loglet(step.value);
    } catch (error) {
      item = damagedItem(store, logletId, error);
    }
    // A loglet may have been dropped after the page was read.
    if (item !== undefined) {
      loglets += 1;
      yield item;
    }
  }
  yield { item: 'end', loglets };
}

/**
 * Returns a test for ids that arrive in ascending order. For a long chain, it is much faster than a `Set`. If
 * either side is out of order, it may miss an id, but it never matches one that is not in the list.
 */
function matchAscending(ids: readonly LogletId[]): (id: LogletId) => boolean {
  let at = 0;
  return (id) => {
    while (at < ids.length && (ids[at] as LogletId) < id) at += 1;
    if (ids[at] !== id) return false;
    at += 1;
    return true;
  };
}

/** A damaged record is reported, never omitted. Any other error is thrown again. */
export function damagedItem(store: View, logletId: LogletId, error: unknown): InventoryItem {
  if (!isPortError(error, 'corrupt')) throw error;
  const known = error instanceof PartialCopyError && ignoreCorruption(() => stateOf(store, error.record));
  if (known) {
    const { partial: _, ...state } = known;
    return { item: 'damaged', logletId, detail: error.message, known: state };
  }
  // The descriptor's digest is in a record of its own, which may be intact.
  const descriptorDigest = ignoreCorruption(() => store.loglet(logletId))?.descriptorDigest;
  return { item: 'damaged', logletId, detail: error.message, ...omitUndefined({ descriptorDigest }) };
}

/** Controls how entries are verified against their checksums during an inventory. */
export interface EntryCheck {
  readonly clock: Clock;
  /**
   * The deadline, by `clock`. Entries that have not been read by then are not verified, but their loglets are
   * still listed.
   */
  readonly until: number;
  /** Records a damaged entry, as a read that found it would. */
  note(logletId: LogletId, position: Position): Promise<void>;
}

/** How much is read between two heartbeats (`checking` items). */
const CHUNK_BYTES = 1024 * 1024;
/** The fixed cost of each entry, even an empty one: the lookup costs more than the bytes. */
const ENTRY_COST_BYTES = 256;

/**
 * The amount that may still be read before the next heartbeat. It carries over from one loglet to the next.
 */
interface Budget {
  bytes: number;
}

/**
 * Verifies every entry of this copy if `check` is given. Yields heartbeats, and promises that the caller must
 * await. Returns the record, or `undefined` if the loglet was dropped.
 */
function* checkedRecord(
  store: ListedStore,
  logletId: LogletId,
  check: EntryCheck | undefined,
  budget: Budget,
): Generator<InventoryItem | Promise<void>, CheckedRecord | undefined> {
  const before = store.loglet(logletId);
  if (before === undefined || check === undefined) return before;
  const known = before.corrupt ?? [];
  const broken: Position[] = [];
  let isWhole = true;
  let hasYielded = false;
  for (let position = before.firstHeld; position < before.localTail; position += 1n) {
    const listed = known.find((span) => holds([span], position));
    if (listed !== undefined) {
      position = listed.to - 1n;
      continue;
    }
    const entry = intactEntry(store, before, position);
    if (entry === undefined) {
      broken.push(position);
      yield check.note(logletId, position);
    }
    budget.bytes -= ((entry ?? store.entry(before.copy, position))?.payload.length ?? 0) + ENTRY_COST_BYTES;
    // If the check stops at the damage limit or at the deadline, it says nothing about the remaining entries.
    isWhole = broken.length < LIMITS.corruptPerCopy && check.clock.now() < check.until;
    if (!isWhole) break;
    if (budget.bytes > 0) continue;
    budget.bytes = CHUNK_BYTES;
    hasYielded = true;
    yield { item: 'checking', logletId, upTo: position };
  }
  // Other requests may have changed the record while the check was waiting.
  const record = hasYielded || broken.length > 0 ? store.loglet(logletId) : before;
  if (record === undefined) return undefined;
  // Include damage that could not be recorded, but not positions that were trimmed in the meantime.
  const found = broken.filter((position) => position >= record.firstHeld);
  const checked: { -readonly [Key in keyof CheckedRecord]: CheckedRecord[Key] } = Object.assign({}, record);
  if (record.corrupt !== undefined || found.length > 0)
    checked.corrupt = union([...(record.corrupt ?? []), ...found.map(spanAt)]).slice(
      0,
      LIMITS.corruptPerCopy,
    );
  if (isWhole) checked.checkedTo = before.localTail;
  return checked;
}

/**
 * Lists each loglet's entries at or above its final end. These entries are kept and listed, but never served.
 */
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
