import type { Descriptors } from '../../core/codec/descriptor.ts';
import { omitUndefined } from '../../core/compare.ts';
import { attempt, isPortError, type PortError } from '../../core/errors.ts';
import type { LogId, LogletId, ServerId } from '../../core/ids.ts';
import { TaskPool, toArray } from '../../system/concurrency.ts';
import type { InventoryItem, InventoryQuery } from '../logServer.ts';
import { decodePagedInventory, type Pages } from '../wire/inventory/decode.ts';
import {
  EXCEPTED_PER_REQUEST,
  type InventoryRequest,
  KNOWN_PAGES_PER_REQUEST,
  LOGS_PER_REQUEST,
} from '../wire/inventory/format.ts';
import { Batcher } from './batches.ts';
import { broken, describeError, type Transport } from './transport.ts';

const STREAMS_AT_A_TIME = 8;

/**
 * Reads the inventories of one server. It keeps the pages of the last complete inventory, so that the next
 * one transfers only the pages that have changed. Concurrent queries for single logs share a request.
 */
export class Inventories {
  readonly #subject: string;
  readonly #transport: Transport;
  readonly #descriptors: Descriptors;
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
    if (except.length === 0) return this.#readLog(logId);
    return this.#request({ logIds: [logId], except: encodeExcepted(except) });
  }

  async *#readLog(logId: LogId): AsyncIterable<InventoryItem> {
    const items = await this.#logs.ask(logId);
    if (isPortError(items)) throw items;
    yield* items;
  }

  async #readLogs(logIds: readonly LogId[]): Promise<(InventoryItem[] | PortError)[]> {
    const inventories: InventoryItem[][] = [];
    if (logIds.length > 1) {
      const items = this.#request({ logIds: [...logIds] });
      const error = await attempt(() => collect(items, inventories));
      if (error === undefined) return inventories;
      // A damaged record of one log ends the whole response, so the logs are then requested separately.
      if (inventories.length === 0 && error.failure !== 'corrupt') throw error;
    }
    const readOne = (logId: LogId) => toArray(this.#readAlone({ logId }));
    return await TaskPool.each(logIds, STREAMS_AT_A_TIME, (logId) => attempt(() => readOne(logId)));
  }

  async *#readAlone(query: InventoryQuery): AsyncIterable<InventoryItem> {
    const { logId, checkMs } = query;
    const known: Pages = logId === undefined ? this.#pages : new Map();
    const received: Pages = new Map();
    const request = omitUndefined({
      logIds: logId === undefined ? undefined : [logId],
      checkMs,
      known: [...known.keys()].slice(0, KNOWN_PAGES_PER_REQUEST),
    });
    yield* this.#request(request, known, received);
    if (logId === undefined) this.#pages = received;
  }

  /** Yields the items of the response, and throws unless it has one complete inventory for each requested log. */
  async *#request(
    request: InventoryRequest,
    known: Pages = new Map(),
    received: Pages = new Map(),
  ): AsyncIterable<InventoryItem> {
    const call = { subject: this.#subject, path: '/v1/inventory', body: JSON.stringify(request) };
    const chunks = await this.#transport.stream(call);
    const order = new ItemOrder(request.logIds?.length ?? 1);
    try {
      for await (const item of decodePagedInventory(chunks, {
        descriptors: this.#descriptors,
        known,
        received,
      })) {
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
