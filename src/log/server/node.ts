import type { Descriptor } from '../../core/descriptor.ts';
import type { Generation } from '../../core/generation.ts';
import {
  type Incarnation,
  incarnation,
  type LogId,
  type LogletId,
  type Position,
  type ServerId,
  type StoreId,
} from '../../core/ids.ts';
import type { CloseRecord, LogletState, LogTrim, ServerStatus } from '../../core/logletState.ts';
import type { Clock, Random } from '../../system/ports.ts';
import type {
  Answer,
  AppendOutcome,
  InventoryItem,
  LogServer,
  PausedLoglet,
  ReachedPeer,
  Refusal,
  SealedLoglet,
} from '../logServer.ts';
import type { StoredLoglet } from '../wire/frames.ts';
import type { QuarantineItem } from '../wire/logServer.ts';
import { GroupCommit } from './groupCommit.ts';
import { type EntryCheck, listInventory, listQuarantine, listStoredInventory } from './inventory.ts';
import type { CommandKind, Commands, Replies } from './machine/commands.ts';
import { digest, type ReadRequest, read, states } from './machine/read.ts';
import { Sequencers } from './sequencers.ts';
import type { LogStore, ServerRecord } from './store.ts';
import { StripeMerger } from './stripeMerger.ts';

type InventoryQuery = NonNullable<Parameters<LogServer['inventory']>[0]>;

/** Shorter than a client's timeout, so that a hung peer does not make this server look unreachable too. */
const PEER_TIMEOUT_MS = 1_000;

export interface NodeOptions {
  readonly store: LogStore;
  readonly clock: Clock;
  readonly random: Random;
  /** Looks up another server. It is called on every use, so that a changed address takes effect. */
  readonly connect: (serverId: ServerId) => LogServer | undefined;
  readonly software: string;
  readonly appendTimeoutMs?: number;
  readonly queueBytes?: number;
  readonly observe?: (batch: { readonly commands: number; readonly writes: number }) => void;
}

/** One LogServer process: a store, the state machine in front of it, and the sequencers that run in this process. */
export class LogServerNode implements LogServer {
  readonly serverId: ServerId;
  readonly incarnation: Incarnation;
  readonly sequencers: Sequencers;
  readonly #store: LogStore;
  readonly #commands: GroupCommit;
  readonly #merger: StripeMerger;
  readonly #software: string;
  readonly #clock: Clock;
  readonly #connect: NodeOptions['connect'];

  constructor(options: NodeOptions) {
    this.#store = options.store;
    this.#software = options.software;
    this.#clock = options.clock;
    this.#connect = options.connect;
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
      appendTimeoutMs: options.appendTimeoutMs ?? 5_000,
      queueBytes: options.queueBytes ?? 64 * 1024 * 1024,
    });
  }

  /** The reason why the store can no longer be written, or `undefined` if it can. */
  get failure(): Error | undefined {
    return this.#commands.failure;
  }

  async status(): Promise<ServerStatus> {
    return this.#statusOf(this.#store.server());
  }

  async reachPeers(serverIds: readonly ServerId[]): Promise<ReachedPeer[]> {
    const reached: ReachedPeer[] = [];
    const asked = [...new Set(serverIds)].map(async (peer) => {
      const status = await this.#connect(peer)?.status();
      if (status?.serverId === peer)
        reached.push({ serverId: peer, storeId: status.storeId, clusterId: status.clusterId });
    });
    const done = new AbortController();
    await Promise.race([Promise.allSettled(asked), this.#clock.sleep(PEER_TIMEOUT_MS, done.signal)]);
    done.abort();
    return [...reached];
  }

  async adopt(generation: Generation): Promise<Answer<ServerStatus>> {
    return this.#withStatus(await this.#submit('adopt', { generation }));
  }

  async admit(generation: Generation, storeId: StoreId): Promise<Answer<ServerStatus>> {
    return this.#withStatus(await this.#submit('admit', { generation, storeId }));
  }

  async pledge(generation: Generation): Promise<Answer<ServerStatus>> {
    return this.#withStatus(await this.#submit('pledge', { generation }));
  }

  async retire(...[generation, storeId, pledged]: Parameters<LogServer['retire']>) {
    const answer = await this.#submit('retire', {
      generation,
      storeId,
      ...(pledged !== undefined && { pledged }),
    });
    if (answer.ok) this.sequencers.stopAll({ code: 'retired' }, 'the server was retired');
    return this.#withStatus(answer);
  }

  inventory(query: InventoryQuery = {}): AsyncIterable<InventoryItem> {
    return listInventory(this.#store, this.#statusOf(this.#store.server()), this.#checked(query));
  }

  /**
   * Like `inventory`, but leaves descriptors as stored bytes for forwarding. It is not part of the `LogServer` port.
   */
  storedInventory(query: InventoryQuery = {}): AsyncIterable<InventoryItem | StoredLoglet> {
    return listStoredInventory(this.#store, this.#statusOf(this.#store.server()), this.#checked(query));
  }

  #checked({ checkMs, ...query }: InventoryQuery): { readonly logId?: LogId; readonly check?: EntryCheck } {
    if (checkMs === undefined) return query;
    const until = this.#clock.now() + checkMs;
    const note = (logletId: LogletId, position: Position) => this.#noteCorrupt(logletId, position);
    return { ...query, check: { clock: this.#clock, until, note } };
  }

  /** Lets an operator inspect the entries that a recovery set aside. It is not part of the `LogServer` port. */
  quarantine(query: { readonly logId?: LogId } = {}): AsyncIterable<QuarantineItem> {
    return listQuarantine(this, query);
  }

  provision(generation: Generation, descriptor: Descriptor): Promise<Answer<LogletState>> {
    return this.#submit('provision', { generation, descriptor });
  }

  provisionCopy(...[generation, copy]: Parameters<LogServer['provisionCopy']>): Promise<Answer<LogletState>> {
    return this.#submit('provisionCopy', { generation, ...copy });
  }

  activate(generation: Generation, logletId: LogletId, chainVersion: number): Promise<Answer<LogletState>> {
    return this.#submit('activate', { generation, logletId, chainVersion });
  }

  async seal(generation: Generation, logletIds: readonly LogletId[]): Promise<SealedLoglet[]> {
    const sealed = await this.#submit('seal', { generation, logletIds });
    for (const { logletId, answer } of sealed) if (answer.ok) this.#sealed(logletId);
    return sealed;
  }

  async close(generation: Generation, logletId: LogletId, close: CloseRecord): Promise<Answer<LogletState>> {
    const answer = await this.#submit('close', { generation, logletId, close });
    if (answer.ok) this.#sealed(logletId);
    return answer;
  }

  repair(
    generation: Generation,
    logletId: LogletId,
    entries: Commands['repair']['entries'],
  ): Promise<Answer<LogletState>> {
    return this.#submit('repair', { generation, logletId, entries }, sizeOf(entries));
  }

  trim(generation: Generation, logId: LogId, trimPoint: Position): Promise<Answer<LogTrim>> {
    return this.#submit('trim', { generation, logId, trimPoint });
  }

  async drop(generation: Generation, logletId: LogletId): Promise<Answer<null>> {
    const answer = await this.#submit('drop', { generation, logletId });
    if (answer.ok) this.sequencers.dropped(logletId);
    return answer;
  }

  async states(logletIds: readonly LogletId[]): Promise<SealedLoglet[]> {
    return states(this.#store, logletIds);
  }

  store({ stripe, ...request }: Commands['store']): Promise<Replies['store']> {
    if (stripe !== undefined) return this.#merger.store(stripe, request);
    return this.#submit('store', request, sizeOf(request.entries));
  }

  async read(request: ReadRequest): ReturnType<LogServer['read']> {
    return this.#noting(request.logletId, read(this.#commands.view, request));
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
    await this.#submit('noteCorrupt', { logletId, position }).catch(() => undefined);
  }

  #submit<Kind extends CommandKind>(
    kind: Kind,
    command: Commands[Kind],
    sizeBytes = 0,
  ): Promise<Replies[Kind]> {
    const full = (detail: string) => fullReply(kind, command, { code: 'full', detail });
    return this.#commands.submit(kind, command, { full, sizeBytes });
  }

  #withStatus(answer: Answer<ServerRecord>): Answer<ServerStatus> {
    return answer.ok ? { ok: true, value: this.#statusOf(answer.value) } : answer;
  }

  #statusOf({ nextCopy: _, ...server }: ServerRecord): ServerStatus {
    // After a failed commit the store accepts no entries, so report no room. Clients of every release then place new
    // loglets elsewhere.
    const room = this.failure === undefined ? this.#store.room() : 'none';
    return {
      incarnation: this.incarnation,
      software: this.#software,
      ...server,
      ...(room !== undefined && { room }),
    };
  }
}

function sizeOf(entries: Commands['store']['entries']): number {
  return entries.reduce((sum, entry) => sum + entry.payload.length, 0);
}

/** Builds the reply for a full store. `seal` has one answer per loglet; every other command has a single answer. */
function fullReply<Kind extends CommandKind>(
  kind: Kind,
  command: Commands[Kind],
  refusal: Refusal,
): Replies[Kind] {
  const answer = { ok: false, refusal } as const;
  const reply =
    kind === 'seal'
      ? (command as Commands['seal']).logletIds.map((logletId) => ({ logletId, answer }))
      : answer;
  return reply as Replies[Kind];
}
