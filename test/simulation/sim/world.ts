import type { RebuildPlan } from '../../../src/commands/rebuild-metastore/native/schema.ts';
import { decodeExportedLine } from '../../../src/core/codec/exportedEntry.ts';
import type { Location, SuccessorRule } from '../../../src/core/durability.ts';
import type { DrError } from '../../../src/core/errors.ts';
import type { Observation } from '../../../src/core/evidence.ts';
import {
  clusterId,
  type LogId,
  type LogletId,
  logId,
  type Position,
  type ServerId,
  serverId,
} from '../../../src/core/ids.ts';
import type { Chain, SnapshotPolicy } from '../../../src/core/native/chain.ts';
import {
  compareGenerations,
  FIRST_GENERATION,
  type Generation,
} from '../../../src/core/native/generation.ts';
import { isOwn } from '../../../src/core/native/stripes.ts';
import type { Cluster } from '../../../src/engines/native/cluster.ts';
import type { LogletPolicy } from '../../../src/log/client/context.ts';
import { VirtualLog } from '../../../src/log/client/virtualLog.ts';
import type { LogServer } from '../../../src/log/logServer.ts';
import type { ChainCache } from '../../../src/log/metaStore.ts';
import { ensureRepositoryIdentity } from '../../../src/repository/identity.ts';
import { Snapshots } from '../../../src/repository/native/snapshots/snapshots.ts';
import { Budget } from '../../../src/system/budget.ts';
import { MemoryChainCache } from '../../support/chainCache.ts';
import { memoryExports } from '../../support/memory/exports.ts';
import { MemoryLogServer } from '../../support/memory/logServer.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { soundCopyExists } from '../oracle/disks.ts';
import { Oracle, textOf } from '../oracle/oracle.ts';
import type { Scenario } from '../scenario.ts';
import { SimEnsemble } from './ensemble.ts';
import { logServerSeenBy, type ServerWatch } from './logServer.ts';
import { SimMetaStore } from './metaStore.ts';
import { Network } from './network.ts';
import { SimRepository } from './repository.ts';
import { Rng } from './rng.ts';
import { Scheduler } from './scheduler.ts';
import { SimProcess } from './simProcess.ts';
import { Story } from './story.ts';

export const CLUSTER_ID = clusterId('00000000-0000-4000-8000-0000000000c1');
const REPOSITORY_ID = '00000000-0000-4000-8000-0000000000f1';

/**
 * One simulated cluster: the production code running on the in-memory drivers, and the oracle that observes
 * it.
 */
export class World {
  readonly seed: number;
  readonly scenario: Scenario;
  readonly scheduler: Scheduler;
  readonly story: Story;
  readonly network: Network;
  readonly oracle: Oracle;
  readonly repository = new SimRepository();
  readonly metaStores = new Map<string, SimMetaStore>();
  readonly servers = new Map<ServerId, MemoryLogServer>();
  /** The ensemble for ZooKeeper loglets, if the scenario has one. */
  readonly ensemble: SimEnsemble | undefined;
  /** The LogServers in the configuration, with the locations that it gives them. */
  readonly configured = new Map<ServerId, Location>();
  /** The operator's changes to the scenario's policy. */
  editedPolicy: Partial<Pick<LogletPolicy, 'durability' | 'nodesetSize'>> = {};
  /** The successor rules in the configuration. */
  rules: readonly SuccessorRule[];
  readonly logIds: readonly LogId[];
  readonly wiped = new Set<ServerId>();
  /** Servers that were killed permanently and are never restarted. */
  readonly destroyed = new Set<ServerId>();
  /** Servers that were unreachable and have come back. */
  readonly answering = new Set<ServerId>();
  readonly operatorNames = new Set<string>();
  /** For each log, the error with which the final read failed, if any. */
  readonly finalErrors = new Map<LogId, DrError | undefined>();
  /**
   * The ranges that were reported to the final reader as lost. Other checkers verify that they really are
   * lost.
   */
  readonly finalHoles = new Map<LogId, readonly { readonly from: Position; readonly to: Position }[]>();
  /** The export files for the discarded sides of forks, with the entries in each file. */
  readonly files = new Map<string, ReadonlySet<string>>();
  /** Once this is set, no more faults are injected. */
  scenarioOver = false;
  /** The chain cache of the machine on which the operator follows advice. */
  readonly chainCache = new MemoryChainCache();
  readonly exports = memoryExports();
  /** The observation of each recovery, and the plan that was made from it without any consent. */
  readonly observations: {
    /** The time at which the first server was queried. */
    readonly from: number;
    readonly observation: Observation;
    readonly plan: RebuildPlan;
  }[] = [];
  readonly #processes = new Map<string, SimProcess>();
  readonly #accidents: Rng;
  readonly #lost = new Map<string, number>();
  #names = 0;

  constructor(seed: number, scenario: Scenario, told: boolean) {
    this.seed = seed;
    this.scenario = scenario;
    this.scheduler = new Scheduler(new Rng(seed, 'order'));
    this.story = new Story(this.scheduler, told);
    this.network = new Network(this.scheduler, new Rng(seed, 'network'), this.story);
    this.oracle = new Oracle(() => this.scheduler.elapsed);
    this.#accidents = new Rng(seed, 'accidents');
    this.logIds = Array.from({ length: scenario.logs }, (_, index) => logId(`log${index + 1}`));
    for (let index = 1; index <= scenario.servers; index += 1) this.addServer(FIRST_GENERATION);
    this.ensemble = scenario.ensemble ? new SimEnsemble(CLUSTER_ID, this.process('ensemble')) : undefined;
    this.rules = scenario.rules;
    this.addMetaStore('metastore');
    const slow = new Rng(seed, 'repository');
    this.repository.delay = (from) => this.#repositoryDelay(from, slow);
    this.repository.onWrite = (key) => this.oracle.written(key);
  }

  /** Delays repository access for clients only. Operators are assumed to be close to the repository. */
  #repositoryDelay(from: SimProcess, rng: Rng): Promise<void> {
    const { repositoryDelayMs } = this.scenario;
    if (repositoryDelayMs === 0 || !from.isClient || this.scenarioOver) return Promise.resolve();
    return new Promise((resolve) => this.scheduler.after(rng.next() * repositoryDelayMs, resolve));
  }

  async setAside(file: string, lines: AsyncIterable<string>): Promise<void> {
    const payloads = new Set<string>();
    for await (const line of lines) {
      const decoded = decodeExportedLine(Buffer.from(line));
      if (decoded.kind === 'entry') payloads.add(textOf(decoded.payload));
    }
    this.files.set(file, payloads);
  }

  async prepare(): Promise<void> {
    await ensureRepositoryIdentity(this.repository.objects, {
      repositoryId: REPOSITORY_ID,
      now: this.scheduler.now,
    });
    await this.ensemble?.admit(FIRST_GENERATION);
  }

  rng(stream: string): Rng {
    return new Rng(this.seed, stream);
  }

  process(name: string): SimProcess {
    this.#names += 1;
    const process = new SimProcess(`${name}.${this.#names}`, this.scheduler, this.seed);
    this.#processes.set(process.name, process);
    return process;
  }

  addMetaStore(name: string, registers = new MemoryMetaStore()): SimMetaStore {
    const store = new SimMetaStore(name, registers, (from, chain, by) => {
      const last = chain.segments.at(-1);
      const members = last?.nodeset ?? [];
      const held = members.filter((member) =>
        this.#disk(member.serverId)?.loglets.has(last?.logletId as LogletId),
      );
      this.story.tell(
        () =>
          `${from} takes version ${chain.version} of ${chain.logId}: ${chain.segments.map((one) => `${one.index}:${one.logletId.slice(-4)}@${one.start}`).join(' ')}`,
      );
      this.oracle.install(from, chain, held.length);
      this.#mustBeCompleted(chain, by);
    });
    this.metaStores.set(name, store);
    return store;
  }

  /**
   * Protocol §3.1: every copy that answered the seal must hold all entries up to the tail before the
   * successor is installed.
   */
  #mustBeCompleted(chain: Chain, by: SimProcess): void {
    const [before, last] = chain.segments.slice(-2);
    const round = before && by.sealed.get(before.logletId);
    if (before === undefined || last === undefined || round === undefined) return;
    if (by.troubledAt >= round.asked) return;
    const copies = [...round.servers].map((id) => ({
      id,
      held: this.#disk(id)?.loglets.get(before.logletId),
    }));
    // If no copy that answered is complete, the others cannot be completed from it. That is a loss, which the
    // plan must report.
    const whole = copies.flatMap(({ held }) =>
      held && held.localTail >= last.start ? [held.stripe?.index] : [],
    );
    for (const { id, held } of copies) {
      if (held !== undefined && held.localTail < last.start && whole.includes(held.stripe?.index))
        this.oracle.violate(
          'every copy that was sealed is completed',
          `${id} answered the seal of ${before.logletId} and holds it up to ${held.localTail}; ` +
            `${by.name} installed a successor from ${last.start}`,
        );
    }
  }

  metaStore(name: string): SimMetaStore {
    const store = this.metaStores.get(name);
    if (store === undefined) throw new Error(`no MetaStore ${name}`);
    return store;
  }

  /** Returns the clients that are alive. */
  clients(): SimProcess[] {
    return [...this.#processes.values()].filter((one) => one.isClient && !one.dead);
  }

  serverList(): MemoryLogServer[] {
    return [...this.servers.values()];
  }

  server(id: ServerId): MemoryLogServer {
    const server = this.servers.get(id);
    if (server === undefined) throw new Error(`no server ${id}`);
    return server;
  }

  snapshotPolicy(): SnapshotPolicy {
    const { mode } = this.scenario.snapshots;
    return mode === 'off' ? { mode } : { mode, repositoryId: REPOSITORY_ID };
  }

  policy(turn: number): LogletPolicy {
    const { policies, nodesetSize } = this.scenario;
    const durability = policies[turn % policies.length] ?? { kind: 'all' };
    return {
      durability,
      nodesetSize,
      ...this.editedPolicy,
      nextRules: this.rules,
      snapshots: this.snapshotPolicy(),
    };
  }

  logServersFor(process: SimProcess): Map<ServerId, LogServer> {
    const servers = [...this.configured.keys()].map((id) => this.server(id));
    const stores = [...servers, ...(this.ensemble ? [this.ensemble.storeFor(process)] : [])];
    return new Map(stores.map((store) => [store.serverId, this.#seenBy(process, store)]));
  }

  snapshotsFor(process: SimProcess): Snapshots | undefined {
    if (this.scenario.snapshots.mode === 'off') return undefined;
    return new Snapshots({
      repository: this.repository.seenBy(process, this.network),
      clusterId: CLUSTER_ID,
      clock: process.clock,
      random: process.random,
      writtenBy: process.name,
    });
  }

  /** Creates a client of one log that runs in the given process. */
  client(
    log: LogId,
    options: {
      metaStore: string;
      process: SimProcess;
      turn?: number;
      mayReconfigure?: boolean;
      retryUnknown?: boolean;
    },
  ): VirtualLog {
    const { process } = options;
    const snapshots = this.snapshotsFor(process);
    return new VirtualLog({
      logId: log,
      metaStore: this.metaStore(options.metaStore).seenBy(process, this.network),
      logServers: this.logServersFor(process),
      ...(snapshots && { snapshots }),
      clock: process.clock,
      random: process.random,
      policy: this.policy(options.turn ?? 0),
      patience: { appendTimeoutMs: 12_000, suspectMs: 1_500, installTimeoutMs: 6_000 },
      append: { mayReconfigure: options.mayReconfigure ?? true, retryUnknown: options.retryUnknown ?? false },
    });
  }

  /** The cluster as an operator's process sees it. */
  cluster(process: SimProcess, metaStore: string, chainCache?: ChainCache): Cluster {
    const snapshots = this.snapshotsFor(process);
    return {
      clusterId: CLUSTER_ID,
      name: 'simulated',
      budget: new Budget(),
      logServers: this.logServersFor(process),
      locations: new Map([
        ...this.configured,
        ...(this.ensemble ? [[this.ensemble.serverId, this.ensemble.location] as const] : []),
      ]),
      ...(this.ensemble && { ensemble: this.ensemble }),
      metaStore: this.metaStore(metaStore).seenBy(process, this.network),
      ...(snapshots && { snapshots }),
      ...(chainCache && { chainCache }),
      exports: this.exports,
      policy: this.policy(0),
      clock: process.clock,
      random: process.random,
      reporter: {
        stage: () => ({ update: () => {}, done: () => {}, failed: () => {} }),
        text: () => {},
        note: (message) => this.story.tell(() => `${process.name}: ${message}`),
        warn: (message) => this.story.tell(() => `${process.name} warns: ${message}`),
      },
    };
  }

  /** The greatest generation that any server holds. */
  greatestGeneration(): Generation {
    return this.serverList().reduce((greatest, { disk }) => {
      const { generation } = disk.server;
      return generation !== undefined && compareGenerations(generation, greatest) > 0 ? generation : greatest;
    }, FIRST_GENERATION);
  }

  wipe(id: ServerId): void {
    // Corruption is unknown until the entry is read, so a corrupt copy still counts as a copy here.
    const before = this.oracle.acked.filter(
      (one) => one.logletId && this.exists(one.logletId, one.position, true),
    );
    this.server(id).wipe();
    this.wiped.add(id);
    this.watchDisk(id);
    for (const { logletId, position } of before) {
      if (logletId !== undefined && !this.exists(logletId, position, true))
        this.#lost.set(`${logletId}/${position}`, this.scheduler.elapsed);
    }
  }

  /**
   * Returns the time at which an accident (never a trim) destroyed the last copy of an entry. Returns
   * undefined if a copy that was in flight at that time has arrived since.
   */
  destroyedAt(logletId: LogletId, position: Position): number | undefined {
    const at = this.#lost.get(`${logletId}/${position}`);
    return at !== undefined && this.exists(logletId, position, true) ? undefined : at;
  }

  /** Whether any disk that has not been discarded holds an intact copy of the entry. */
  exists(logletId: LogletId, position: Position, rottenToo = false): boolean {
    return soundCopyExists(this.serverList(), logletId, position, rottenToo);
  }

  /** Installs the oracle's hooks on a disk, and injects crashes between a batch of writes and its reply. */
  watchDisk(id: ServerId): void {
    const server = this.server(id);
    const { disk } = server;
    disk.beforeCommit = async () => {
      if (this.#mayCrash()) {
        this.story.tell(() => `${id} crashes before a commit`);
        this.#crash(server);
        return;
      }
      await new Promise<void>((resolve) =>
        this.scheduler.after(this.#accidents.next() * this.scenario.diskMs, resolve),
      );
    };
    disk.afterCommit = async (writes) => {
      this.oracle.wrote(id, disk.server.storeId, writes);
      if (writes.some((write) => write.write === 'server' && write.record.retired)) this.#retired(id);
      if (this.#mayCrash()) {
        this.story.tell(() => `${id} crashes after a commit, before it answers`);
        this.#crash(server);
      }
    };
  }

  /** Checks that a server that was just retired did not hold the only copy of an acknowledged entry. */
  #retired(id: ServerId): void {
    const inForce = this.logIds.flatMap((log) => this.#chainInForce(log)?.segments ?? []);
    // Entries beyond a segment's end, or beyond an accepted loss, do not belong to any log.
    const isInALog = (loglet: LogletId, position: Position) =>
      inForce.some(
        ({ logletId, end, loss }) =>
          logletId === loglet && position < (end ?? loss?.from ?? Number.POSITIVE_INFINITY),
      );
    for (const { logletId, position, logId: log } of this.oracle.acked) {
      if (logletId === undefined || !isInALog(logletId, position) || position < this.oracle.trimPoint(log))
        continue;
      const held = this.#disk(id)?.loglets.get(logletId);
      if (held === undefined || position < held.firstHeld || position >= held.localTail) continue;
      if (!isOwn(position, held.start, held.stripe)) continue;
      if (!this.exists(logletId, position, true))
        this.oracle.violate(
          'nothing is retired that is needed',
          `${id} was taken out of service; position ${position} of ${log} was nowhere else`,
        );
    }
  }

  /**
   * If there are several control planes, the register of the latest recovery counts. An older register may
   * still list data that was given up.
   */
  #chainInForce(log: LogId): Chain | undefined {
    const chains = [...this.metaStores.keys()].flatMap((name) => this.oracle.registerAt(name, log) ?? []);
    return chains.reduce<Chain | undefined>(
      (best, chain) =>
        best === undefined || compareGenerations(chain.generation, best.generation) > 0 ? chain : best,
      undefined,
    );
  }

  #mayCrash(): boolean {
    return !this.scenarioOver && this.#accidents.chance(this.scenario.crashAtCommit);
  }

  #crash(server: MemoryLogServer): void {
    server.kill();
    this.scheduler.after(200 + this.#accidents.next() * 3_000, () => {
      if (!server.running && !this.destroyed.has(server.serverId) && !this.kept.has(server.serverId))
        server.restart();
    });
  }

  /** Servers that stay down until they are started explicitly. */
  readonly kept = new Set<ServerId>();

  #disk(id: ServerId) {
    return this.servers.get(id)?.disk;
  }

  #seenBy(process: SimProcess, server: LogServer): LogServer {
    return logServerSeenBy(process, server, {
      network: this.network,
      watch: this.#watch,
      elapsed: () => this.scheduler.elapsed,
      cutStreams: () => !this.scenarioOver && this.#accidents.chance(this.scenario.cutStreams),
    });
  }

  /** Adds a server to the configuration. Without a generation, it must be admitted. */
  addServer(generation?: Generation): ServerId {
    const index = this.servers.size + 1;
    const id = serverId(`s${index}`);
    const process = new SimProcess(id, this.scheduler, this.seed);
    const peers = new Map<ServerId, LogServer>();
    const server = new MemoryLogServer({
      serverId: id,
      clusterId: CLUSTER_ID,
      location: `r1/z${((index - 1) % this.scenario.zones) + 1}`,
      ...(generation && { generation }),
      clock: process.clock,
      random: process.random,
      appendTimeoutMs: 2_000,
      connect: (peer) => {
        const known = peers.get(peer);
        if (known !== undefined) return known;
        const target = this.servers.get(peer);
        if (target === undefined) return undefined;
        const seen = this.#seenBy(process, target);
        peers.set(peer, seen);
        return seen;
      },
    });
    this.#processes.set(id, process);
    this.servers.set(id, server);
    this.configured.set(id, server.disk.server.location);
    this.watchDisk(id);
    return id;
  }

  processNamed(name: string): SimProcess | undefined {
    return this.#processes.get(name);
  }

  readonly #watch: ServerWatch = {
    stored: (server, request, ok, wasSealed) => {
      if (ok && wasSealed && request.entries.length > 0)
        this.oracle.violate(
          '4 a sealed loglet acknowledges nothing',
          `${server} stored entries of ${request.logletId} although it was sealed there`,
        );
    },
    trimPoint: (logletId) => this.oracle.trimPointOf(logletId),
    sealedOnQuorum: (logletId) => this.oracle.wasSealed(logletId),
    appended: (server, { logletId, payloads, part, sealedBefore, trimPoint }, outcome) => {
      if (outcome.outcome !== 'acknowledged') return;
      const log = this.oracle.loglets.get(logletId)?.descriptor.logId;
      if (log === undefined) return;
      if (sealedBefore)
        this.oracle.violate(
          '4 a sealed loglet acknowledges nothing',
          `${server} acknowledged an append to ${logletId} that began when it was sealed on a seal quorum`,
        );
      const batch = part === undefined ? payloads : this.oracle.ackPart(logletId, part, payloads);
      batch.forEach((payload, offset) => {
        this.oracle.ack(log, outcome.from + BigInt(offset), textOf(payload), { logletId, trimPoint });
      });
    },
  };
}
