import type { Observation } from '../../../src/core/evidence.ts';
import type { LogId, LogletId, ServerId, StoreId } from '../../../src/core/ids.ts';
import { type Chain, segmentAt } from '../../../src/core/native/chain.ts';
import { observe } from '../../../src/engines/native/observe/observe.ts';
import type { VirtualLog } from '../../../src/log/client/virtualLog.ts';
import { type Chore, chore } from '../chores.ts';
import { admit, start, wipe } from '../faults.ts';
import type { TrueEntry, TrueLoglet, Truth } from '../oracle/provenLoss.ts';
import type { Rng } from '../sim/rng.ts';
import type { World } from '../sim/world.ts';
import { expected, pause } from '../workload.ts';

/**
 * The cluster of a mixed history, with the operations that its steps share and the truth about its one log.
 */
export class MixedCluster {
  readonly world: World;
  readonly rng: Rng;
  readonly log: LogId;
  /** The MetaStore that the clients and the operator use now. */
  metaStore = 'metastore';
  entries: TrueEntry[] = [];
  readonly endedByConsent = new Set<LogletId>();
  isRepositoryRolledBack = false;

  constructor(world: World, log: LogId, rng = world.rng('mixed')) {
    this.world = world;
    this.rng = rng;
    this.log = log;
  }

  tell(text: string): void {
    this.world.story.tell(() => `== ${text}`);
  }

  /** The LogServers and the ensemble. */
  all(): ServerId[] {
    const { servers, ensemble } = this.world;
    return [...servers.keys(), ...(ensemble ? [ensemble.serverId] : [])];
  }

  /** The LogServers that can be given a loglet now. */
  usable(): ServerId[] {
    return this.world
      .serverList()
      .filter(({ running, disk }) => running && disk.server.generation && !disk.server.retired)
      .map(({ serverId }) => serverId);
  }

  chain(): Chain {
    const chain = this.world.oracle.registerAt(this.metaStore, this.log);
    if (chain === undefined) throw new Error(`${this.metaStore} has no register of ${this.log}`);
    return chain;
  }

  /** Stops exactly these servers, and waits until no message is in flight. */
  async setDown(down: readonly ServerId[]): Promise<void> {
    const { world } = this;
    this.tell(`down: ${down.join(', ') || 'none'}`);
    for (const server of world.serverList()) {
      if (down.includes(server.serverId)) server.kill();
      else start(world, server.serverId);
    }
    if (world.ensemble) world.ensemble.znodes.isDown = down.includes(world.ensemble.serverId);
    await pause(world, 3_000);
  }

  async replaceDisks(servers: readonly ServerId[]): Promise<void> {
    const { world } = this;
    for (const id of servers) {
      if (id === world.ensemble?.serverId) {
        this.tell('the ensemble loses its data');
        world.ensemble.znodes.wipe();
        world.wiped.add(id);
        if (this.rng.chance(0.8)) await world.ensemble.admit(world.greatestGeneration());
      } else if (!world.server(id).disk.server.retired) {
        wipe(world, id);
        start(world, id);
        if (this.rng.chance(0.8)) await admit(world, id);
      }
    }
  }

  /**
   * Runs a new client without a cached chain. It may be refused, and is sometimes killed if `mayDie` is set.
   */
  async asClient(work: (client: VirtualLog) => Promise<unknown>, { mayDie = false } = {}): Promise<void> {
    const { world, log, metaStore, rng } = this;
    const process = world.process('client');
    if (mayDie && rng.chance(0.15)) process.killAtCall(rng.between(10, 45), rng.chance(0.5));
    const client = world.client(log, { metaStore, process, mayReconfigure: false });
    const error = await process.whileAlive(expected(world, () => work(client)));
    if (error !== undefined) this.tell(`${process.name}: ${error === 'died' ? error : error.message}`);
    await pause(world, 100);
    this.forgetTrimmed();
  }

  asOperator(work: (chore: Chore) => Promise<unknown>): Promise<void> {
    return chore(this.world, { name: 'operator', metaStore: this.metaStore, isolate: () => {} }, work);
  }

  async append(count: number): Promise<void> {
    await this.asClient(async (client) => {
      const result = await client.append(Array.from({ length: count }, (_, n) => Uint8Array.of(n)));
      const acknowledged = result.outcome === 'unknown' ? result.acknowledged : result.positions.length;
      for (const position of result.positions.slice(0, acknowledged)) {
        const logletId = segmentAt(this.chain(), position)?.logletId;
        if (logletId !== undefined) this.entries.push({ logletId, position });
      }
      this.tell(`${acknowledged} of ${count} entries are acknowledged from ${result.positions[0]}`);
    });
  }

  /** Observes the cluster as a rebuild into an empty MetaStore would. */
  observe(): Promise<Observation> {
    const { world } = this;
    if (!world.metaStores.has('empty')) world.addMetaStore('empty');
    return observe(world.cluster(world.process('observer'), 'empty'));
  }

  truth(): Truth {
    const loglets = new Map<LogletId, TrueLoglet>();
    const trimmedAway = new Set<LogletId>();
    const retired = new Set<StoreId>();
    for (const { chain } of this.world.oracle.installed) {
      if (chain.logId !== this.log) continue;
      for (const [at, { logletId, index, nodeset }] of chain.segments.entries()) {
        const predecessor = chain.segments[at - 1]?.logletId;
        if (!loglets.has(logletId)) loglets.set(logletId, { logletId, index, nodeset, predecessor });
      }
      const first = chain.trimPoint > 0n ? chain.segments[0]?.logletId : undefined;
      for (let id = first && loglets.get(first)?.predecessor; id; id = loglets.get(id)?.predecessor)
        trimmedAway.add(id);
      for (const store of chain.retired) retired.add(store);
    }
    const { entries, endedByConsent, isRepositoryRolledBack } = this;
    return {
      loglets: [...loglets.values()],
      entries,
      trimmedAway,
      endedByConsent,
      retired,
      isRepositoryRolledBack,
    };
  }

  /**
   * Drops the entries that the register has trimmed. Another side of a fork keeps its entries at those
   * positions.
   */
  private forgetTrimmed(): void {
    const { trimPoint, segments } = this.chain();
    if (trimPoint === 0n) return;
    const { loglets } = this.truth();
    const side = new Set<LogletId>();
    for (let id = segments.at(-1)?.logletId; id; id = loglets.find((one) => one.logletId === id)?.predecessor)
      side.add(id);
    this.entries = this.entries.filter(
      ({ logletId, position }) => position >= trimPoint || !side.has(logletId),
    );
  }
}
