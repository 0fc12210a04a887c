import { digestsOnce, sha256 } from '../../src/core/canonical.ts';
import { crc32c } from '../../src/core/codec/common.ts';
import type { NodesetMember } from '../../src/core/durability.ts';
import { incarnation, type LogId, logId, logletId, type ServerId, serverId } from '../../src/core/ids.ts';
import { LIMITS } from '../../src/core/limits.ts';
import { type Chain, extendChain } from '../../src/core/native/chain.ts';
import {
  type Descriptor,
  type LineageEntry,
  successorDescriptor,
  toSegment,
} from '../../src/core/native/descriptor.ts';
import { FIRST_GENERATION } from '../../src/core/native/generation.ts';
import { openStore, ownership } from '../../src/log/server/lmdb/open.ts';
import type { LmdbLogStore } from '../../src/log/server/lmdb/store.ts';
import type { LogletRecord, Write } from '../../src/log/server/store.ts';
import { systemRandom } from '../../src/system/machine.ts';
import type { BenchCluster } from './cluster.ts';

export interface Fill {
  readonly logs: number;
  readonly segmentsPerLog: number;
  /** The logs are named `<prefix><number>`. */
  readonly prefix: string;
}

const COMMIT_WRITES = 4_096;
const NODESET = 3;
/**
 * A descriptor holds the digest of the chain that it extends. Computing the full digest for every version of
 * a long chain would take quadratic time. No benchmark reads the digest, so it covers only this many of the
 * last segments.
 */
const DIGESTED_SEGMENTS = 1;

/**
 * Computes a descriptor's digest, and caches the canonical JSON of the descriptor and of the objects that it
 * shares with others. Serializing them again for every copy would take most of the time.
 */
const digestAndCache = digestsOnce<Descriptor>((descriptor) => [
  ...descriptor.nodeset,
  ...descriptor.stores,
  ...descriptor.lineage.slice(0, 1),
  descriptor,
]).of;

/**
 * Builds logs by writing directly to a cluster's stores, and returns their chains. This is faster than
 * running real reconfigurations, and stores the same records.
 *
 * Every segment holds one entry, and every segment but the last is sealed and closed. The servers are stopped
 * during the writes and restarted afterwards. No register is written.
 */
export async function fillStores(cluster: BenchCluster, fill: Fill): Promise<Chain[]> {
  const ids = cluster.logServers.map(({ id }) => id);
  await cluster.sandbox('kill', ...ids);
  const stores = await openAll(cluster);
  const chains: Chain[] = [];
  try {
    const members = membersOf(stores);
    for (let number = 1; number <= fill.logs; number += 1) {
      const log = new FilledLog(cluster, logId(`${fill.prefix}${number}`), rotated(members, number));
      for (let index = 0; index < fill.segmentsPerLog; index += 1) log.extend();
      chains.push(log.chain());
      await Promise.all(log.copies().map(([id, copies]) => stores.get(id)?.add(copies)));
    }
    await Promise.all([...stores.values()].map((store) => store.end()));
  } finally {
    await Promise.all([...stores.values()].map((store) => store.close()));
  }
  await cluster.sandbox('start', ...ids);
  return chains;
}

interface Copy {
  readonly descriptor: Descriptor;
  /** Undefined for the last segment, which is active. */
  readonly successor?: Descriptor;
}

/** Builds one log segment by segment, with a different nodeset each time. */
class FilledLog {
  readonly #cluster: BenchCluster;
  readonly #logId: LogId;
  readonly #members: readonly NodesetMember[];
  readonly #stores: Descriptor['stores'];
  readonly #random = systemRandom();
  readonly #descriptors: Descriptor[] = [];
  #chain: Chain | undefined;

  constructor(cluster: BenchCluster, log: LogId, members: readonly NodesetMember[]) {
    this.#cluster = cluster;
    this.#logId = log;
    this.#members = members;
    this.#stores = members.map(({ serverId: id, storeId }) => ({ serverId: id, storeId }));
  }

  chain(): Chain {
    if (this.#chain === undefined) throw new Error('a log has at least one segment');
    const segments = this.#descriptors.map((descriptor, index) => {
      const end = this.#descriptors[index + 1]?.start;
      const isRequired = this.#descriptors[index - 1]?.snapshots.mode === 'required';
      return {
        ...toSegment(descriptor),
        ...(end !== undefined && { end }),
        ...(isRequired && { snapshotRequired: true }),
      };
    });
    return { ...this.#chain, segments };
  }

  extend(): void {
    const { policy } = this.#cluster.connection.cluster;
    const index = this.#descriptors.length;
    const nodeset = rotated(this.#members, index).slice(0, NODESET);
    const chosen = {
      logletId: logletId(this.#random.ulid()),
      kind: 'native' as const,
      nodeset,
      durability: policy.durability,
      nextRules: policy.nextRules,
      snapshots: policy.snapshots,
      sequencer: {
        serverId: nodeset[0]?.serverId ?? serverId('none'),
        incarnation: incarnation(this.#random.uuid()),
      },
      stores: this.#stores,
      createdAt: 0,
    };
    const chain = this.#chain && { ...this.#chain, segments: this.#chain.segments.slice(-DIGESTED_SEGMENTS) };
    const made =
      chain === undefined ? this.#first(chosen) : successorDescriptor(chain, BigInt(index), chosen);
    const earlier: readonly LineageEntry[] = this.#descriptors.at(-1)?.lineage ?? [];
    const lineage = [...made.lineage, ...earlier].slice(0, LIMITS.lineageLength);
    const descriptor = Object.assign(made, { lineage });
    digestAndCache(descriptor);
    this.#descriptors.push(descriptor);
    const segment = toSegment(descriptor);
    this.#chain = chain === undefined ? chainOf(descriptor) : extendChain(chain, segment, descriptor);
  }

  copies(): [ServerId, Copy[]][] {
    const copies = new Map<ServerId, Copy[]>();
    for (const [index, descriptor] of this.#descriptors.entries()) {
      const successor = this.#descriptors[index + 1];
      for (const { serverId: id } of descriptor.nodeset) {
        const held = copies.get(id) ?? [];
        held.push({ descriptor, ...(successor && { successor }) });
        copies.set(id, held);
      }
    }
    return [...copies];
  }

  #first(chosen: Parameters<typeof successorDescriptor>[2]): Descriptor {
    return {
      ...chosen,
      clusterId: this.#cluster.connection.cluster.clusterId,
      logId: this.#logId,
      index: 0,
      start: 0n,
      chainVersion: 1,
      generation: FIRST_GENERATION,
      lineage: [],
      chainDigest: sha256(''),
      retired: [],
    };
  }
}

function chainOf(descriptor: Descriptor): Chain {
  const { clusterId, logId: log, generation, nextRules, snapshots } = descriptor;
  const segments = [toSegment(descriptor)];
  const start = { version: 1, generationStart: 1, trimPoint: 0n, retired: [] };
  return { clusterId, logId: log, generation, ...start, segments, nextRules, snapshots };
}

/** Writes copies into one stopped server's store. */
class Filling {
  readonly store: LmdbLogStore;
  #writes: Write[] = [];
  #nextCopy: number;

  constructor(store: LmdbLogStore) {
    this.store = store;
    this.#nextCopy = store.server().nextCopy;
  }

  async add(copies: readonly Copy[]): Promise<void> {
    for (const copy of copies) this.#put(copy);
    if (this.#writes.length >= COMMIT_WRITES) await this.store.commit(this.#writes.splice(0));
  }

  async end(): Promise<void> {
    this.#writes.push({ write: 'server', record: { ...this.store.server(), nextCopy: this.#nextCopy } });
    await this.store.commit(this.#writes.splice(0));
  }

  close(): Promise<void> {
    return this.store.close();
  }

  #put({ descriptor, successor }: Copy): void {
    const { logletId: id, logId: log, start, chainVersion } = descriptor;
    const copy = this.#nextCopy++;
    const end = start + 1n;
    const payload = Buffer.from(`entry ${start}`);
    const open: LogletRecord = {
      logletId: id,
      logId: log,
      descriptorDigest: digestAndCache(descriptor),
      copy,
      start,
      firstHeld: start,
      localTail: end,
      sealed: false,
      activatedAt: chainVersion,
      knownCommitted: end,
    };
    const ended: Partial<LogletRecord> = successor === undefined ? {} : closedBy(successor, end);
    this.#writes.push(
      { write: 'descriptor', descriptor },
      { write: 'loglet', record: Object.assign(open, ended) },
      { write: 'entry', copy, entry: { position: start, payload, crc: crc32c(payload) } },
    );
  }
}

function closedBy(successor: Descriptor, end: bigint): Partial<LogletRecord> {
  const { logletId: id, nodeset, chainVersion } = successor;
  return {
    sealed: true,
    tailAtSeal: end,
    close: { end, successor: { logletId: id, nodeset, chainVersion } },
  };
}

async function openAll(cluster: BenchCluster): Promise<Map<ServerId, Filling>> {
  const owner = await ownership();
  const { clusterId, locations } = cluster.connection.cluster;
  const opened = new Map<ServerId, Filling>();
  for (const { id, dataDir } of cluster.logServers) {
    const location = locations.get(serverId(id)) ?? '';
    const random = systemRandom();
    const options = { dataDir, serverId: serverId(id), clusterId, location, format: false, owner, random };
    opened.set(serverId(id), new Filling(await openStore(options)));
  }
  return opened;
}

function membersOf(stores: ReadonlyMap<ServerId, Filling>): NodesetMember[] {
  return [...stores.values()].map(({ store }) => {
    const { serverId: id, storeId, location } = store.server();
    return { serverId: id, storeId, location };
  });
}

function rotated<T>(all: readonly T[], by: number): T[] {
  const shift = by % all.length;
  return [...all.slice(shift), ...all.slice(0, shift)];
}
