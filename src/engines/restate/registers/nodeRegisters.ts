import { attempt, ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import { type RegisterSet, type RegisterValue, sameRegister } from '../../../core/registerSet.ts';
import {
  CHAINS,
  EPOCH_PREFIX,
  inFillOrder,
  NODES,
  PARTITIONS,
  RULES,
  SCHEMA,
  WITHHELD_SCHEMA,
} from '../../../core/restate/values.ts';
import type { MetaStoreHealth } from '../../../log/metaStore.ts';
import { type PutOutcome, type RegisterStore, readUntilStable } from '../../../log/registerStore.ts';
import type { RestateClient } from '../client/client.ts';
import { askFirstAble } from '../client/nodes.ts';
import { decodePartitionTable, requireDecoded } from '../format/decode.ts';

interface VersionedValue {
  readonly version: { readonly value: number } | null;
  readonly bytes: Uint8Array;
}

const PROXY = 'metadata_proxy_svc.MetadataProxySvc';
export const SERVER = 'metadata_server_svc.MetadataServerSvc';

/** The registers whose names do not depend on the partition table. */
const FIXED = [NODES, CHAINS, PARTITIONS, SCHEMA, RULES, WITHHELD_SCHEMA] as const;

/**
 * Reads and writes registers through the nodes, whichever store they use. A node that has joined forwards
 * requests to the store. Before it has joined, a node that holds a part of the built-in store answers them
 * itself.
 */
export class NodeRegisters implements RegisterStore {
  readonly description;
  protected readonly client: RestateClient;
  protected readonly addresses: () => readonly string[];

  /** `addresses` returns the currently known addresses, the configured ones first. */
  constructor(
    client: RestateClient,
    addresses: () => readonly string[],
    kind: 'restate' | 'etcd' | 'object-store',
  ) {
    this.client = client;
    this.addresses = addresses;
    this.description = { kind, endpoints: addresses() };
  }

  async get(key: string): Promise<RegisterValue | undefined> {
    const reply = await this.#through<{ value: VersionedValue | null }>('Get', { key });
    const version = reply.value?.version?.value ?? 0;
    if (reply.value === null || version === 0) return undefined;
    return { version, bytes: new Uint8Array(reply.value.bytes) };
  }

  readAll(): Promise<RegisterSet> {
    return readUntilStable(this, () => this.#names());
  }

  async versions(): Promise<ReadonlyMap<string, number>> {
    const asked = await Promise.all(
      (await this.#names()).map(async (key) => {
        const reply = await this.#through<Pick<VersionedValue, 'version'>>('GetVersion', { key });
        return [key, reply.version?.value ?? 0] as const;
      }),
    );
    return new Map(asked.filter(([, version]) => version > 0));
  }

  /**
   * The store cannot be listed, so the names of the epoch registers come from the partition table. A partly
   * filled store has epochs but no table; they are then probed in order.
   */
  async #names(): Promise<string[]> {
    const names: string[] = [...FIXED];
    const register = await this.get(PARTITIONS);
    if (register === undefined) {
      for (let id = 0; (await this.get(EPOCH_PREFIX + id)) !== undefined; id += 1)
        names.push(EPOCH_PREFIX + id);
      return names;
    }
    const table = requireDecoded(PARTITIONS, decodePartitionTable(register.bytes));
    return [...names, ...table.partitions.map(({ id }) => `${EPOCH_PREFIX}${id}`)];
  }

  async compareAndSet(key: string, expected: number | undefined, value: RegisterValue): Promise<PutOutcome> {
    const precondition =
      expected === undefined
        ? { kind: 'DOES_NOT_EXIST' }
        : { kind: 'MATCHES_VERSION', version: { value: expected } };
    const request = {
      key,
      value: { version: { value: value.version }, bytes: Buffer.from(value.bytes) },
      precondition,
    };
    const reply = await attempt(() => this.#through('Put', request, true), 'conflict');
    return isPortError(reply)
      ? { outcome: 'conflict', current: await this.get(key) }
      : { outcome: 'installed' };
  }

  async remove(key: string): Promise<void> {
    await this.#through('Delete', { key, precondition: { kind: 'NONE' } }, true);
  }

  /**
   * Writes the epochs first, before any node learns of the partitions. Otherwise that node would create new
   * epochs, and the mismatch would crash other nodes. Writes the nodes configuration last, so that a node
   * that waits for it finds all other registers.
   */
  async fill(set: RegisterSet): Promise<void> {
    for (const [key, value] of inFillOrder(set)) {
      const written = await this.compareAndSet(key, undefined, value);
      if (written.outcome === 'installed' || sameRegister(written.current, value)) continue;
      throw new PortError('conflict', {
        subject: `restate fill ${key}`,
        message:
          `the store already holds a different value, at version ${written.current?.version ?? 'none'}. ` +
          'It was not changed',
      });
    }
  }

  async proveWritable(): Promise<void> {
    const current = await this.get(NODES);
    if (current === undefined)
      throw new PortError('unavailable', { subject: 'restate metadata store', message: 'it is empty' });
    // Writing the same value and version needs a majority, but changes nothing.
    const outcome = await this.compareAndSet(NODES, current.version, current);
    if (outcome.outcome === 'conflict')
      throw new PortError('conflict', {
        subject: 'restate metadata store',
        message: 'it was changed concurrently',
        isTransient: true,
      });
  }

  async health(): Promise<MetaStoreHealth> {
    const nodes = await ignorePortError(() => this.get(NODES));
    return { health: nodes === undefined ? 'lost' : 'ok', members: [] };
  }

  async close(): Promise<void> {
    // There is nothing to close, because the cluster owns the client.
  }

  /** A node that has joined forwards the call; any other node answers for its own part of the store. */
  async #through<Reply extends object>(verb: string, request: object, changes = false): Promise<Reply> {
    const calls = [PROXY, SERVER].map((service) => ({ method: `${service}/${verb}`, request, changes }));
    return await askFirstAble<Reply>(this.client, this.addresses(), calls);
  }
}
