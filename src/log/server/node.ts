import { omitUndefined } from '../../core/compare.ts';
import {
  type Incarnation,
  incarnation,
  type LogId,
  type LogletId,
  type Position,
  type ServerId,
} from '../../core/ids.ts';
import type { Generation } from '../../core/native/generation.ts';
import type { CloseRecord, LogletState, LogTrim, ServerStatus } from '../../core/native/logletState.ts';
import { waitAtMost } from '../../system/hedge.ts';
import type { Clock, Random } from '../../system/ports.ts';
import type {
  Answer,
  AppendOutcome,
  InventoryItem,
  InventoryQuery,
  LogletRange,
  LogServer,
  PausedLoglet,
  ProbedPeer,
  ReachedPeer,
  SealedLoglet,
  StoredEntries,
  Tails,
} from '../logServer.ts';
import type { StoredLoglet } from '../wire/frames.ts';
import { type BatchObserver, GroupCommit } from './groupCommit.ts';
import { type EntryCheck, listInventory, listStoredInventory } from './inventory.ts';
import type { CommandKind, Commands, Replies } from './machine/commands.ts';
import { digest, type ReadRequest, read, readMany, states } from './machine/read.ts';
import { MachineServer } from './machineServer.ts';
import { probePeer } from './peerProbe.ts';
import { Sequencers } from './sequencers.ts';
import type { LogStore, ServerRecord } from './store.ts';
import { StripeMerger } from './stripeMerger.ts';

/** Shorter than a client's timeout, so that a hung peer does not make this server look unreachable too. */
const PEER_TIMEOUT_MS = 1_000;
const APPEND_TIMEOUT_MS = 5_000;

export interface NodeOptions {
  readonly store: LogStore;
  readonly clock: Clock;
  readonly random: Random;
  /** Looks up another server. It is called on every use, so that a changed address takes effect. */
  readonly connect: (serverId: ServerId) => LogServer | undefined;
  /** Resolves once `connect` reflects the current configuration. */
  readonly reloadPeers?: () => Promise<void>;
  readonly software: string;
  readonly appendTimeoutMs?: number;
  readonly queueBytes?: number;
  readonly observe?: BatchObserver;
}

/**
 * One LogServer process: a store, the state machine in front of it, and the sequencers that run in this
 * process.
 */
export class LogServerNode extends MachineServer implements LogServer {
  readonly serverId: ServerId;
  readonly incarnation: Incarnation;
  readonly sequencers: Sequencers;
  readonly #store: LogStore;
  readonly #commands: GroupCommit;
  readonly #merger: StripeMerger;
  readonly #options: NodeOptions;

  constructor(options: NodeOptions) {
    super();
    this.#store = options.store;
    this.#options = options;
    this.serverId = options.store.server().serverId;
    this.incarnation = incarnation(options.random.uuid());
    this.#commands = new GroupCommit(options.store, options.observe);
    this.#merger = new StripeMerger({
      view: this.#commands.view,
      clock: options.clock,
      store: (request) => this.store(request),
    });
    this.sequencers = new Sequencers({
      view: this.#commands.view,
      self: this.serverId,
      incarnation: this.incarnation,
      connect: (serverId) => (serverId === this.serverId ? this : options.connect(serverId)),
      clock: options.clock,
      appendTimeoutMs: options.appendTimeoutMs ?? APPEND_TIMEOUT_MS,
      queueBytes: options.queueBytes ?? 64 * 1024 * 1024,
    });
  }

  /** The reason why the store can no longer be written, or `undefined` if it can. */
  get failure(): Error | undefined {
    return this.#commands.failure;
  }

  async status(): Promise<ServerStatus> {
    return this.toStatus(this.#store.server());
  }

  async reachPeers(serverIds: readonly ServerId[]): Promise<ReachedPeer[]> {
    const reached: ReachedPeer[] = [];
    const asked = [...new Set(serverIds)].map(async (peer) => {
      const status = await this.#options.connect(peer)?.status();
      if (status?.serverId === peer)
        reached.push({ serverId: peer, storeId: status.storeId, clusterId: status.clusterId });
    });
    await waitAtMost(this.#options.clock, PEER_TIMEOUT_MS, Promise.allSettled(asked));
    return [...reached];
  }

  /** A peer gets as much time as a sequencer would give it, so that a slow peer is not reported as lost. */
  async probePeers(serverIds: readonly ServerId[]): Promise<ProbedPeer[]> {
    await this.#options.reloadPeers?.();
    const { connect, clock, appendTimeoutMs: timeoutMs = APPEND_TIMEOUT_MS } = this.#options;
    return await Promise.all(
      [...new Set(serverIds)].map((id) => probePeer(id, connect(id), { clock, timeoutMs })),
    );
  }

  override async retire(...args: Parameters<LogServer['retire']>): Promise<Answer<ServerStatus>> {
    const answer = await super.retire(...args);
    if (answer.ok) this.sequencers.stopAll({ code: 'retired' }, 'the server was retired');
    return answer;
  }

  inventory(query: InventoryQuery = {}): AsyncIterable<InventoryItem> {
    return listInventory(this.#store, this.toStatus(this.#store.server()), this.#checked(query));
  }

  /**
   * Like `inventory`, but leaves descriptors as stored bytes for forwarding. It is not part of the
   * `LogServer` port.
   */
  storedInventory(query: InventoryQuery = {}): AsyncIterable<InventoryItem | StoredLoglet> {
    return listStoredInventory(this.#store, this.toStatus(this.#store.server()), this.#checked(query));
  }

  #checked({
    checkMs,
    ...query
  }: InventoryQuery): Omit<InventoryQuery, 'checkMs'> & { readonly check?: EntryCheck } {
    if (checkMs === undefined) return query;
    const until = this.#options.clock.now() + checkMs;
    const note = (logletId: LogletId, position: Position) => this.#noteCorrupt(logletId, position);
    return { ...query, check: { clock: this.#options.clock, until, note } };
  }

  provisionCopy(...[generation, copy]: Parameters<LogServer['provisionCopy']>): Promise<Answer<LogletState>> {
    return this.run('provisionCopy', { generation, ...copy });
  }

  async seal(generation: Generation, logletIds: readonly LogletId[]): Promise<SealedLoglet[]> {
    const sealed = await this.run('seal', { generation, logletIds });
    for (const { logletId, answer } of sealed) if (answer.ok) this.#sealed(logletId);
    return sealed;
  }

  async close(generation: Generation, logletId: LogletId, close: CloseRecord): Promise<Answer<LogletState>> {
    const answer = await this.run('close', { generation, logletId, close });
    if (answer.ok) this.#sealed(logletId);
    return answer;
  }

  trim(generation: Generation, logId: LogId, trimPoint: Position): Promise<Answer<LogTrim>> {
    return this.run('trim', { generation, logId, trimPoint });
  }

  async drop(generation: Generation, logletId: LogletId): Promise<Answer<null>> {
    const answer = await this.run('drop', { generation, logletId });
    if (answer.ok) this.sequencers.dropped(logletId);
    return answer;
  }

  async states(logletIds: readonly LogletId[]): Promise<SealedLoglet[]> {
    return states(this.#store, logletIds);
  }

  async tails(logletIds: readonly LogletId[], since?: string): Promise<Tails> {
    return this.#commands.changed.readTails(this.#store, this.incarnation, logletIds, since);
  }

  store(request: Commands['store']): Promise<Replies['store']> {
    if (request.stripe !== undefined) return this.#merger.store(request.stripe, request);
    return this.run('store', request);
  }

  async read(request: ReadRequest): ReturnType<LogServer['read']> {
    return this.#noting(request.logletId, read(this.#commands.view, request));
  }

  async readMany(ranges: readonly LogletRange[]): Promise<StoredEntries[]> {
    return readMany(this.#commands.view, ranges);
  }

  async digest(request: Parameters<LogServer['digest']>[0]): ReturnType<LogServer['digest']> {
    return this.#noting(request.logletId, digest(this.#commands.view, request));
  }

  async append(...args: Parameters<LogServer['append']>): Promise<AppendOutcome> {
    return this.sequencers.append(...args);
  }

  async reserve(logletId: LogletId, count: number): Promise<Answer<{ readonly from: Position }>> {
    return this.sequencers.reserve(logletId, count);
  }

  async acknowledgedTail(logletId: LogletId, stripe?: number): Promise<Answer<{ readonly tail: Position }>> {
    return this.sequencers.acknowledgedTail(logletId, stripe);
  }

  async pause(...[pauseId, logletIds, forMs]: Parameters<LogServer['pause']>): Promise<PausedLoglet[]> {
    return await this.sequencers.pause(pauseId, logletIds, forMs);
  }

  async resume(pauseId: string, logletIds: readonly LogletId[]): Promise<PausedLoglet[]> {
    return this.sequencers.resume(pauseId, logletIds);
  }

  /** Does nothing, because this is the server itself and not a connection to it. See `stop`. */
  async disconnect(): Promise<void> {}

  /** Waits for accepted appends and commands to finish, then closes the store. */
  async stop(): Promise<void> {
    await this.sequencers.drain();
    await this.#commands.idle();
    await this.#store.close();
  }

  #sealed(logletId: LogletId): void {
    this.sequencers.sealed(logletId);
    this.#merger.advance(logletId);
  }

  /** Returns the answer unchanged, after recording any entry that failed its checksum. */
  async #noting<T>(logletId: LogletId, answer: Answer<T>): Promise<Answer<T>> {
    if (!answer.ok && answer.refusal.code === 'corrupt')
      await this.#noteCorrupt(logletId, answer.refusal.position);
    return answer;
  }

  /** Ignores failures, because the reader's answer is valid whether or not the damage could be recorded. */
  async #noteCorrupt(logletId: LogletId, position: Position): Promise<void> {
    await this.run('noteCorrupt', { logletId, position }).catch(() => undefined);
  }

  protected run<Kind extends CommandKind>(kind: Kind, command: Commands[Kind]): Promise<Replies[Kind]> {
    return this.#commands.submit(kind, command);
  }

  protected toStatus({ nextCopy: _, formerClusterIds: __, ...server }: ServerRecord): ServerStatus {
    // After a failed commit the store accepts no entries, so report no room. Clients of every release then
    // place new loglets elsewhere.
    const room = this.failure === undefined ? this.#store.room() : 'none';
    const { software } = this.#options;
    return { incarnation: this.incarnation, software, ...server, ...omitUndefined({ room }) };
  }
}
