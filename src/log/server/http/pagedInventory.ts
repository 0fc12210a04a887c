import { setImmediate } from 'node:timers/promises';
import { omitUndefined } from '../../../core/compare.ts';
import type { LogletId } from '../../../core/ids.ts';
import { encodeInventoryItem } from '../../wire/frames.ts';
import { PageEncoder } from '../../wire/inventory/encode.ts';
import { EXCEPTED_PER_REQUEST, type InventoryRequest } from '../../wire/inventory/format.ts';
import type { LogServerNode } from '../node.ts';

/**
 * The number of items between two writes. It counts items and not bytes, because a known page is small on the
 * wire and still takes time to read.
 */
const ITEMS_PER_CHUNK = 128;

/** Streams the response to `POST /v1/inventory`. */
export async function* pagedInventory(
  node: Pick<LogServerNode, 'storedInventory'>,
  { logIds, checkMs, known, except: unwanted }: InventoryRequest,
): AsyncIterable<Buffer> {
  const pages = new PageEncoder(known);
  const except = unwanted?.split(' ', EXCEPTED_PER_REQUEST) as LogletId[] | undefined;
  const records: Buffer[] = [];
  let count = 0;
  for (const logId of logIds ?? [undefined])
    for await (const item of node.storedInventory(omitUndefined({ logId, checkMs, except }))) {
      const isHeartbeat = 'item' in item && item.item === 'checking';
      if (!('item' in item)) records.push(...pages.add(item));
      // A heartbeat must not end a page, because the pages would then differ from one request to the next.
      else if (isHeartbeat) records.push(encodeInventoryItem(item));
      else records.push(...pages.flush(), encodeInventoryItem(item));
      count += 1;
      if (count % ITEMS_PER_CHUNK !== 0 && !isHeartbeat) continue;
      if (records.length > 0) yield Buffer.concat(records.splice(0));
      // The store's reads are synchronous, so yield to the event loop to let other requests run.
      await setImmediate();
    }
  if (records.length > 0) yield Buffer.concat(records);
}
