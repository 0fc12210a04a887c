import type { Durability, SuccessorRule } from '../../src/core/durability.ts';
import {
  type ClusterId,
  clusterId,
  type LogId,
  type LogletId,
  logId,
  type Position,
  type ServerId,
  serverId,
} from '../../src/core/ids.ts';
import { type Entry, identityOf, lastSegment, type SnapshotPolicy } from '../../src/core/native/chain.ts';
import { FIRST_GENERATION } from '../../src/core/native/generation.ts';
import type { LogletPolicy, LogSnapshots } from '../../src/log/client/context.ts';
import { VirtualLog, type VirtualLogOptions } from '../../src/log/client/virtualLog.ts';
import type { LogServer } from '../../src/log/logServer.ts';
import { ensureRepositoryIdentity } from '../../src/repository/identity.ts';
import { Snapshots } from '../../src/repository/native/snapshots/snapshots.ts';
import type { Repository } from '../../src/repository/repository.ts';
import type { Reporter } from '../../src/system/ports.ts';
import { MemoryLogServer } from './memory/logServer.ts';
import { MemoryMetaStore } from './memory/metaStore.ts';
import { MemoryRepository } from './memory/repository.ts';
import { SeededRandom } from './seededRandom.ts';
import { VirtualClock } from './virtualClock.ts';

export const CLUSTER_ID = clusterId('00000000-0000-4000-8000-0000000000c1');
export const LOG = logId('1');

/**
 * Overrides for the default healthy cluster, which has five servers in three zones, nodesets of three and the
 * durability policy `all`.
 */
export interface World {
  readonly clock?: VirtualClock;
  readonly servers?: number;
  readonly zones?: number;
  readonly durability?: Durability;
  readonly nodesetSize?: number;
  readonly nextRules?: readonly SuccessorRule[];
  readonly snapshots?: SnapshotPolicy['mode'];
  readonly seed?: number;
  /** Set this when a test needs a second cluster. */
  readonly clusterId?: ClusterId;
  /** A repository to share with another cluster. */
  readonly repository?: Repository;
}

/**
 * A cluster that runs in this process and in virtual time, with the production servers and clients on the
 * in-memory drivers.
 */
export class TestCluster {
  readonly clock: VirtualClock;
  readonly random: SeededRandom;
  readonly metaStore = new MemoryMetaStore();
  readonly repository: Repository;
  readonly clusterId: ClusterId;
  readonly servers: ReadonlyMap<ServerId, MemoryLogServer>;
  readonly policy: LogletPolicy;
  readonly snapshots: LogSnapshots;
  /** The warnings that clients have reported. */
  readonly warnings: string[] = [];

  /** Replace it to change what a server finds at the address of a peer. */
  route = (_from: ServerId, to: ServerId): LogServer | undefined => this.servers.get(to);

  private constructor(world: World, repositoryId: string, random: SeededRandom) {
    const durability = world.durability ?? { kind: 'all' };
    const mode = world.snapshots ?? 'off';
    this.clock = world.clock ?? new VirtualClock();
    this.random = random;
    this.clusterId = world.clusterId ?? CLUSTER_ID;
    this.repository = world.repository ?? new MemoryRepository();
    this.policy = {
      durability,
      nodesetSize: world.nodesetSize ?? 3,
      nextRules: world.nextRules ?? [{ durability, minNodesetSize: 1, minZones: 0 }],
      snapshots: mode === 'off' ? { mode } : { mode, repositoryId },
    };
    this.servers = this.#start(world.servers ?? 5, world.zones ?? 3);
    this.snapshots = this.#snapshots(repositoryId);
  }

  /** Starts a cluster with one empty log, named `1`. */
  static async start(world: World = {}): Promise<TestCluster> {
    const cluster = await TestCluster.empty(world);
    await cluster.client().create({ clusterId: CLUSTER_ID });
    return cluster;
  }

  /** Starts a cluster without any logs. */
  static async empty(world: World = {}): Promise<TestCluster> {
    const random = new SeededRandom(world.seed ?? 1);
    const repositoryId = random.uuid();
    const cluster = new TestCluster(world, repositoryId, random);
    await ensureRepositoryIdentity(cluster.repository, { repositoryId, now: cluster.clock.now() });
    return cluster;
  }

  client(difference: Partial<VirtualLogOptions> = {}): VirtualLog {
    const hasRepository = this.policy.snapshots.mode !== 'off';
    return new VirtualLog({
      ...this.#parts(),
      ...(hasRepository && { snapshots: this.snapshots }),
      ...difference,
    });
  }

  clientWithoutRepository(): VirtualLog {
    return new VirtualLog(this.#parts());
  }

  server(name: string): MemoryLogServer {
    const server = this.servers.get(serverId(name));
    if (server === undefined) throw new Error(`no server ${name}`);
    return server;
  }

  /** Returns the server that runs the sequencer of the log's last loglet. */
  async sequencer(): Promise<MemoryLogServer> {
    const chain = await this.metaStore.get(LOG);
    return this.server(chain?.segments.at(-1)?.sequencer?.serverId ?? 'none');
  }

  /** The members of the log's last loglet. */
  async members(): Promise<MemoryLogServer[]> {
    const chain = await this.metaStore.get(LOG);
    return (chain?.segments.at(-1)?.nodeset ?? []).map((member) => this.server(member.serverId));
  }

  /**
   * Records that an operator has accepted the loss of all entries starting at `from`. The log is not
   * reconfigured yet.
   */
  async acceptLoss(from: Position): Promise<void> {
    const chain = await this.metaStore.get(LOG);
    if (chain === undefined) throw new Error('no chain');
    const last = { ...lastSegment(chain), loss: { from, fencedOutside: [], reason: 'a test' } };
    const segments = [...chain.segments.slice(0, -1), last];
    await this.metaStore.compareAndSet(LOG, identityOf(chain), {
      ...chain,
      version: chain.version + 1,
      segments,
    });
  }

  /** The loglets of the log that a server holds. */
  async loglets(name: string, log: LogId = LOG): Promise<LogletId[]> {
    const held: LogletId[] = [];
    for await (const item of this.server(name).inventory({ logId: log }))
      if (item.item === 'loglet') held.push(item.state.descriptor.logletId);
    return held;
  }

  readonly reporter: Reporter = {
    stage: () => ({ update: () => {}, done: () => {}, failed: () => {} }),
    note: () => {},
    text: () => {},
    warn: (message) => this.warnings.push(message),
  };

  #parts(): VirtualLogOptions {
    return {
      logId: LOG,
      metaStore: this.metaStore,
      logServers: this.servers,
      clock: this.clock,
      random: this.random,
      policy: this.policy,
      reporter: this.reporter,
    };
  }

  #start(count: number, zones: number): Map<ServerId, MemoryLogServer> {
    const servers = new Map<ServerId, MemoryLogServer>();
    for (let index = 1; index <= count; index += 1) {
      const id = serverId(`s${index}`);
      const server = new MemoryLogServer({
        serverId: id,
        clusterId: this.clusterId,
        location: `r1/z${((index - 1) % zones) + 1}`,
        generation: FIRST_GENERATION,
        clock: this.clock,
        random: this.random,
        connect: (peer) => this.route(id, peer),
      });
      servers.set(id, server);
    }
    return servers;
  }

  #snapshots(repositoryId: string): LogSnapshots {
    const { repository, clock, random } = this;
    const snapshots = new Snapshots({
      repository,
      clusterId: this.clusterId,
      clock,
      random,
      writtenBy: 'a test',
    });
    return {
      repository,
      repositoryId: async () => repositoryId,
      ensureSnapshot: (chain, options) => snapshots.ensureSnapshot(chain, options),
      knows: async (id) => (await snapshots.newest(id)) !== undefined,
    };
  }
}

export function payloads(...texts: string[]): Uint8Array[] {
  return texts.map((text) => new TextEncoder().encode(text));
}

/** Reads a log and returns its entries as text, in order. Throws if the positions are not consecutive. */
export async function texts(
  log: VirtualLog,
  range: Parameters<VirtualLog['read']>[0] = {},
): Promise<string[]> {
  const read: string[] = [];
  let previous: Entry | undefined;
  for await (const entry of log.read(range)) {
    if (previous !== undefined && entry.position !== previous.position + 1n)
      throw new Error(`${entry.position} follows ${previous.position}`);
    previous = entry;
    read.push(new TextDecoder().decode(entry.payload));
  }
  return read;
}

/** Wraps each server with `change`, to alter how a client sees it. */
export function seenThrough(
  servers: ReadonlyMap<ServerId, LogServer>,
  change: (server: LogServer) => LogServer,
): Map<ServerId, LogServer> {
  return new Map([...servers].map(([id, server]) => [id, change(server)]));
}
