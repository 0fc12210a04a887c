import { type ClusterId, clusterId, type LogId, type ServerId, serverId } from '../../../src/core/ids.ts';
import { FIRST_GENERATION } from '../../../src/core/native/generation.ts';
import { type BackedUpCluster, clientPorts } from '../../../src/engines/native/cluster.ts';
import { VirtualLog } from '../../../src/log/client/virtualLog.ts';
import type { LogServer } from '../../../src/log/logServer.ts';
import { ofCluster } from '../../../src/log/metastore/sameCluster.ts';
import { LogArchive } from '../../../src/repository/native/data/logArchive.ts';
import { Snapshots } from '../../../src/repository/native/snapshots/snapshots.ts';
import { Budget } from '../../../src/system/budget.ts';
import { MemoryLogServer } from '../../support/memory/logServer.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { logServerSeenBy, type ServerWatch } from '../sim/logServer.ts';
import { SimMetaStore } from '../sim/metaStore.ts';
import type { SimProcess } from '../sim/simProcess.ts';
import type { Bucket } from './bucket.ts';
import type { BackupWorld } from './world.ts';

/** The oracle knows only what the clients saw, so it does not watch the servers. */
const UNWATCHED: ServerWatch = {
  stored: () => {},
  appended: () => {},
  sealedOnQuorum: () => false,
  trimPoint: () => 0n,
};

/** The servers and the MetaStore of one cluster. A total loss replaces the whole site. */
export class Site {
  readonly world: BackupWorld;
  clusterId: ClusterId;
  name = 'simulated';
  /** The account of this site may only read the repository. */
  isReadOnly = false;
  readonly servers = new Map<ServerId, MemoryLogServer>();
  metaStore = new SimMetaStore('metastore', new MemoryMetaStore(), () => {});
  bucket: Bucket;

  /** A site that takes the ids of a lost one starts with disks that must be admitted. */
  constructor(world: BackupWorld, bucket: Bucket, lost?: Pick<Site, 'clusterId' | 'servers'>) {
    this.world = world;
    this.bucket = bucket;
    this.clusterId = lost?.clusterId ?? clusterId(world.process('init').random.uuid());
    const ids =
      lost?.servers.keys() ?? Array.from({ length: world.servers }, (_, n) => serverId(`s${n + 1}`));
    for (const id of ids) this.addServer(id, lost === undefined);
  }

  addServer(id: ServerId, isAdmitted = false): void {
    const process = this.world.process(id);
    const site = this;
    const server = new MemoryLogServer({
      serverId: id,
      // A restore changes the configured id, with which later disks are formatted.
      get clusterId() {
        return site.clusterId;
      },
      location: `r1/${id}`,
      ...(isAdmitted && { generation: FIRST_GENERATION }),
      clock: process.clock,
      random: process.random,
      appendTimeoutMs: 2_000,
      connect: (peer) => {
        const target = this.servers.get(peer);
        return target && this.#seenBy(process, target);
      },
    });
    this.servers.set(id, server);
  }

  /** The calls of a process go through the network. Direct calls, without a process, cost much less. */
  open(from?: SimProcess, clusterId = this.clusterId): BackedUpCluster {
    const { world, servers, metaStore, bucket } = this;
    const { durability, objectBytes, story, network } = world;
    const { clock, random, name } = from ?? world.process('operator');
    const repository = bucket.open(from, this);
    const tell = (message: string) => story.tell(() => `${name}: ${message}`);
    // A killed process never returns what it has taken. In the smallest budget, a task that asks twice waits forever.
    const budget = new Budget(random.below(2) === 0 ? 1 : undefined);
    return {
      clusterId,
      name: this.name,
      budget,
      logServers: from ? new Map([...servers].map(([id, one]) => [id, this.#seenBy(from, one)])) : servers,
      locations: new Map([...servers].map(([id, { disk }]) => [id, disk.server.location])),
      metaStore: ofCluster(clusterId, from ? metaStore.seenBy(from, network) : metaStore.registers),
      snapshots: new Snapshots({ repository, clusterId, clock, random, writtenBy: name }),
      archive: new LogArchive({
        repository,
        clusterId,
        objectBytes,
        budget,
        compression: random.below(2) === 0,
      }),
      policy: {
        durability,
        nodesetSize: durability.kind === 'all' ? 2 : 3,
        nextRules: [{ durability, minNodesetSize: 2, minZones: 0 }],
        snapshots: { mode: 'best-effort', repositoryId: bucket.repositoryId },
      },
      clock,
      random,
      reporter: {
        stage: () => ({ update: () => {}, done: () => {}, failed: () => {} }),
        text: () => {},
        note: tell,
        warn: tell,
      },
    };
  }

  client(logId: LogId, from?: SimProcess): VirtualLog {
    return new VirtualLog({
      ...clientPorts(this.open(from)),
      logId,
      patience: { appendTimeoutMs: 3_000, suspectMs: 500, installTimeoutMs: 2_000 },
      append: { retryUnknown: false },
    });
  }

  /** Creates those of the logs that do not exist yet. */
  async createLogs(logIds = this.world.logIds): Promise<void> {
    const existing = await this.metaStore.registers.list();
    for (const logId of logIds)
      if (!existing.includes(logId)) await this.client(logId).create({ clusterId: this.clusterId });
  }

  startAll(): void {
    for (const server of this.servers.values()) if (!server.running) server.restart();
  }

  killAll(): void {
    for (const server of this.servers.values()) server.kill();
  }

  #seenBy(from: SimProcess, server: LogServer): LogServer {
    const { network, scheduler } = this.world;
    const parts = { network, watch: UNWATCHED, cutStreams: () => false, elapsed: () => scheduler.elapsed };
    return logServerSeenBy(from, server, parts);
  }
}
