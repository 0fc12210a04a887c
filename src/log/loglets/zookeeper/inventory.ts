import { holds, spanAt, union } from '../../../core/archive.ts';
import type { LogId, LogletId, Position } from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import { mapAhead } from '../../../system/concurrency.ts';
import type { InventoryItem } from '../../logServer.ts';
import { damagedItem, type EntryCheck } from '../../server/inventory.ts';
import { stateOf } from '../../server/machine/commands.ts';
import type { CheckedRecord, LogletRecord } from '../../server/store.ts';
import { FetchedView } from './view.ts';
import type { OpenStore } from './znodes.ts';

const LOGS_AT_A_TIME = 32;
const CHECK_BYTES = 4 * 1024 * 1024;

interface Query {
  readonly logId?: LogId | undefined;
  readonly check?: EntryCheck | undefined;
}

/** Yields the items of an inventory that follow the first: trim points, loglets and the end. */
export async function* listContents(store: OpenStore, { logId, check }: Query): AsyncIterable<InventoryItem> {
  const fetchLog = async (id: LogId): Promise<[LogId, FetchedView]> => {
    const view = new FetchedView(store);
    await view.fetchLog(id);
    return [id, view];
  };
  const logIds = logId === undefined ? await store.znodes.listLogs() : [logId];
  let loglets = 0;
  for await (const [id, view] of mapAhead(logIds, LOGS_AT_A_TIME, fetchLog)) {
    const trim = view.trim(id);
    if (trim !== undefined) yield { item: 'log', trim };
    for (const logletId of view.logletsOf(id)) {
      const item = await describeLoglet(view, logletId, check);
      if (item === undefined) continue;
      loglets += 1;
      yield item;
    }
  }
  await store.znodes.assertPresent();
  yield { item: 'end', loglets };
}

/** Returns `undefined` if the loglet was dropped. A damaged record is reported, never omitted. */
async function describeLoglet(
  view: FetchedView,
  logletId: LogletId,
  check: EntryCheck | undefined,
): Promise<InventoryItem | undefined> {
  try {
    const stored = view.loglet(logletId);
    const record = stored && check ? await checkEntries(view, stored, check) : stored;
    return record && { item: 'loglet', state: stateOf(view, record) };
  } catch (error) {
    return damagedItem(view, logletId, error);
  }
}

/** Verifies the entries until the deadline. Returns `undefined` if the loglet was dropped in the meantime. */
async function checkEntries(
  view: FetchedView,
  before: LogletRecord,
  { clock, until, note }: EntryCheck,
): Promise<CheckedRecord | undefined> {
  const { logletId, copy, localTail } = before;
  // A separate view keeps the entries from staying in memory for as long as the log's records do.
  const reading = new FetchedView(view.store);
  await reading.fetchLoglets([logletId]);
  const broken: Position[] = [];
  let from = before.firstHeld;
  while (from < localTail && broken.length < LIMITS.corruptPerCopy && clock.now() < until) {
    if (reading.loglet(logletId)?.copy !== copy) return undefined;
    const to = await reading.fetchEntries({ logletId, from, to: localTail }, CHECK_BYTES);
    for (; from < to && broken.length < LIMITS.corruptPerCopy; from += 1n)
      if (reading.entry(copy, from) === undefined && !holds(before.corrupt ?? [], from)) broken.push(from);
  }
  const checked = from === localTail && { checkedTo: localTail };
  if (broken.length === 0) return { ...before, ...checked };
  // Entries that were trimmed during the check are missing too, but they are not damaged.
  await view.fetchLoglets([logletId]);
  const record = view.loglet(logletId);
  if (record === undefined) return undefined;
  const found = broken.filter((position) => position >= record.firstHeld);
  for (const { from: first } of union(found.map(spanAt))) await note(logletId, first);
  const corrupt = union([...(record.corrupt ?? []), ...found.map(spanAt)]).slice(0, LIMITS.corruptPerCopy);
  return { ...record, ...(corrupt.length > 0 && { corrupt }), ...checked };
}
