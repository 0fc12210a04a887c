import type { Descriptors } from '../../core/codec/descriptor.ts';
import { omitUndefined } from '../../core/compare.ts';
import { attempt, isPortError, NotOffered, type PortError } from '../../core/errors.ts';
import type { LogId, LogletId, ServerId } from '../../core/ids.ts';
import { TaskPool, toArray } from '../../system/concurrency.ts';
import type { InventoryItem, InventoryQuery } from '../logServer.ts';
import { decodeInventory, INVENTORY_TYPE } from '../wire/frames.ts';
import { decodePagedInventory, type Pages } from '../wire/inventory/decode.ts';
import {
  EXCEPTED_PER_REQUEST,
  type InventoryRequest,
  KNOWN_PAGES_PER_REQUEST,
  LOGS_PER_REQUEST,
  PAGED_INVENTORY_TYPE,
} from '../wire/inventory/format.ts';
import { inventoryItemSchema } from '../wire/logServer.ts';
import { Batcher, OptionalCall } from './batches.ts';
import { type Call, splitLines } from './connection.ts';
import { broken, decodeText, describeError, type Transport } from './transport.ts';

/** Room for a loglet with the largest descriptor. */
const LINE_CHARS = 16 * 1024 * 1024;
const STREAMS_AT_A_TIME = 8;

/**
 * Reads the inventories of one server. It keeps the pages of the last complete inventory, so that the next
 * one transfers only the pages that have changed. Concurrent queries for single logs share a request.
 */
export class Inventories {
  readonly #subject: string;
  readonly #transport: Transport;
  readonly #descriptors: Descriptors;
  readonly #paged = new OptionalCall();
  readonly #excepting = new OptionalCall();
  #pages: Pages = new Map();
  readonly #logs = new Batcher<LogId, InventoryItem[] | PortError>({
    send: (logIds) => this.#readLogs(logIds),
    weigh: () => 1 / LOGS_PER_REQUEST,
    lingers: true,
  });

  constructor(serverId: ServerId, transport: Transport, descriptors: Descriptors) {
    this.#subject = `${serverId} inventory`;
    this.#transport = transport;
    this.#descriptors = descriptors;
  }

  /**
   * Yields a complete inventory or throws, because an incomplete inventory cannot prove that a loglet is
   * absent.
   */
  read({ except = [], ...query }: InventoryQuery): AsyncIterable<InventoryItem> {
    const { logId, checkMs } = query;
    if (logId === undefined || checkMs !== undefined) return this.#readAlone(query);
    return except.length === 0 ? this.#readLog(logId) : this.#readLogExcept(logId, except);
  }

  /** A server of release 0.4.0 or earlier cannot leave loglets out. */
  async *#readLogExcept(logId: LogId, except: readonly LogletId[]): AsyncIterable<InventoryItem> {
    const request = { logIds: [logId], except: encodeExcepted(except) };
    const items = await this.#excepting.use(() => toArray(this.#readPaged(request, new Map(), new Map())));
    yield* items ?? this.#readLog(logId);
  }

  async *#readLog(logId: LogId): AsyncIterable<InventoryItem> {
    const items = await this.#logs.ask(logId);
    if (isPortError(items)) throw items;
    yield* items;
  }

  async #readLogs(logIds: readonly LogId[]): Promise<(InventoryItem[] | PortError)[]> {
    const inventories: InventoryItem[][] = [];
    if (this.#paged.isOffered && logIds.length > 1) {
      const items = this.#readPaged({ logIds: [...logIds] }, new Map(), new Map());
      const error = await attempt(() => collect(items, inventories));
      if (error === undefined) return inventories;
      if (error instanceof NotOffered) this.#paged.refused();
      // A damaged record of one log ends the whole response, so the logs are then requested separately.
      else if (inventories.length === 0 && error.failure !== 'corrupt') throw error;
    }
    const readOne = (logId: LogId) => toArray(this.#readAlone({ logId }));
    return await TaskPool.each(logIds, STREAMS_AT_A_TIME, (logId) => attempt(() => readOne(logId)));
  }

  async *#readAlone(query: InventoryQuery): AsyncIterable<InventoryItem> {
    if (!this.#paged.isOffered) return yield* this.#readPlain(query);
    const { logId, checkMs } = query;
    const known: Pages = logId === undefined ? this.#pages : new Map();
    const received: Pages = new Map();
    const request = omitUndefined({
      logIds: logId === undefined ? undefined : [logId],
      checkMs,
      known: [...known.keys()].slice(0, KNOWN_PAGES_PER_REQUEST),
    });
    try {
      yield* this.#readPaged(request, known, received);
      if (logId === undefined) this.#pages = received;
    } catch (error) {
      // The server rejects the request before it sends any item.
      if (!(error instanceof NotOffered)) throw error;
      this.#paged.refused();
      yield* this.#readPlain(query);
    }
  }

  #readPaged(request: InventoryRequest, known: Pages, received: Pages): AsyncIterable<InventoryItem> {
    const call = { subject: this.#subject, path: '/v1/inventory', body: JSON.stringify(request) };
    return this.#readChecked(call, request.logIds?.length ?? 1, { known, received });
  }

  /** Reads an inventory from a server of release 0.2.0 or earlier. */
  #readPlain(query: InventoryQuery): AsyncIterable<InventoryItem> {
    const parameters = Object.entries(query).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
    const path = `/v1/inventory?${parameters.join('&')}`;
    const call = { subject: this.#subject, path, accept: INVENTORY_TYPE };
    return this.#readChecked(call, 1, { known: new Map(), received: new Map() });
  }

  /** Yields the items of a response, and throws unless it consists of `expected` complete inventories. */
  async *#readChecked(
    call: Call,
    expected: number,
    pages: { readonly known: Pages; readonly received: Pages },
  ): AsyncIterable<InventoryItem> {
    const { contentType, chunks } = await this.#transport.stream(call);
    const descriptors = this.#descriptors;
    const order = new ItemOrder(expected);
    try {
      let items: AsyncIterable<InventoryItem>;
      if (contentType === PAGED_INVENTORY_TYPE)
        items = decodePagedInventory(chunks, { descriptors, ...pages });
      else if (contentType === INVENTORY_TYPE) items = decodeInventory(chunks, descriptors);
      else items = decodeLines(call, chunks);
      for await (const item of items) {
        order.check(item);
        yield item;
      }
      order.checkEnd();
    } catch (error) {
      throw isPortError(error) && !isPortError(error, 'corrupt') ? error : broken(call, describeError(error));
    }
  }
}

/** Every server of a cluster receives the same list. */
const exceptedTexts = new WeakMap<readonly LogletId[], string>();

function encodeExcepted(ids: readonly LogletId[]): string {
  const text = exceptedTexts.get(ids) ?? ids.slice(0, EXCEPTED_PER_REQUEST).join(' ');
  exceptedTexts.set(ids, text);
  return text;
}

async function* decodeLines(call: Call, chunks: AsyncIterable<Uint8Array>): AsyncIterable<InventoryItem> {
  for await (const line of splitLines(chunks, LINE_CHARS)) yield decodeText(call, inventoryItemSchema, line);
}

/** Appends the inventories of a response to `inventories`. Each of them opens with the server. */
async function collect(items: AsyncIterable<InventoryItem>, inventories: InventoryItem[][]): Promise<void> {
  for await (const item of items) {
    if (item.item === 'server') inventories.push([]);
    inventories.at(-1)?.push(item);
  }
}

/** Checks that each inventory opens with the server, and ends with the number of its loglets. */
class ItemOrder {
  #remaining: number;
  #isOpen = false;
  #loglets = 0;

  constructor(inventories: number) {
    this.#remaining = inventories;
  }

  check(item: InventoryItem): void {
    if (this.#remaining === 0) throw new Error('it continues after its end');
    if (this.#isOpen === (item.item === 'server'))
      throw new Error('it does not start with the server record');
    this.#isOpen = item.item !== 'end';
    if (item.item === 'loglet' || item.item === 'damaged') this.#loglets += 1;
    if (item.item !== 'end') return;
    if (item.loglets !== this.#loglets) throw new Error('it is truncated');
    this.#loglets = 0;
    this.#remaining -= 1;
  }

  checkEnd(): void {
    if (this.#remaining > 0) throw new Error('it is truncated');
  }
}
