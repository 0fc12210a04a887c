import { chunked, largest, smallest } from '../../../core/compare.ts';
import { ignorePortError, PortError } from '../../../core/errors.ts';
import {
  type ClusterId,
  incarnation,
  type LogId,
  type LogletId,
  type Position,
  type ServerId,
  storeId,
} from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import type { Entry } from '../../../core/native/chain.ts';
import type { Generation } from '../../../core/native/generation.ts';
import type { CloseRecord, LogletState, LogTrim, ServerStatus } from '../../../core/native/logletState.ts';
import type {
  Answer,
  AppendOutcome,
  InventoryItem,
  InventoryQuery,
  LogServer,
  PausedLoglet,
  ReachedPeer,
  SealedLoglet,
} from '../../logServer.ts';
import type { CommandKind, Commands, Replies, Step } from '../../server/machine/commands.ts';
import { step } from '../../server/machine/machine.ts';
import { digest, type ReadRequest, read, states } from '../../server/machine/read.ts';
import { MachineServer } from '../../server/machineServer.ts';
import type { ServerRecord } from '../../server/store.ts';
import { Appender } from './appender.ts';
import { listContents } from './inventory.ts';
import { findAppendable, Pauses } from './pause.ts';
import { sweep } from './sweep.ts';
import { RECORDS_PER_TRANSACTION, Transactions, type TransactionsOptions } from './transactions.ts';
import { FetchedView } from './view.ts';
import { type OpenStore, Znodes } from './znodes.ts';

export interface ZooKeeperStoreOptions extends Omit<TransactionsOptions, 'open'> {
  /** The identity with which an empty ensemble is formatted. */
  readonly serverId: ServerId;
  readonly clusterId: ClusterId;
  readonly location: string;
  /** The version of this client, which is the only software that the store has. */
  readonly software: string;
}

/** The default size of a read, and the size of a digest. */
const READ_BYTES = LIMITS.batchBytes / 4;

/**
 * A ZooKeeper ensemble as one store of the cluster (`protocol.md` §11). No server process runs the state
 * machine of a LogServer here, so every client runs it over the znodes. An empty ensemble is formatted on
 * first contact, and must then be admitted like any new disk.
 */
export class ZooKeeperStore extends MachineServer implements LogServer {
  readonly serverId: ServerId;
  readonly #options: ZooKeeperStoreOptions;
  readonly #deps: TransactionsOptions;
  readonly #transactions: Transactions;
  readonly #pauses: Pauses;
  readonly #appenders = new Map<LogletId, Appender>();
  #znodes: Znodes | undefined;

  constructor(options: ZooKeeperStoreOptions) {
    super();
    this.serverId = options.serverId;
    this.#options = options;
    this.#deps = { ...options, open: () => this.#open() };
    this.#transactions = new Transactions(this.#deps);
    this.#pauses = new Pauses(options.clock);
  }

  async status(): Promise<ServerStatus> {
    return this.toStatus((await this.#currentView()).server());
  }

  /** An ensemble never contacts the LogServers. */
  async reachPeers(): Promise<readonly ReachedPeer[]> {
    return [];
  }

  async *inventory({ logId, checkMs }: InventoryQuery = {}): AsyncIterable<InventoryItem> {
    const { clock } = this.#options;
    const view = await this.#currentView();
    yield { item: 'server', status: this.toStatus(view.server()) };
    const note = (logletId: LogletId, position: Position) => this.#noteCorrupt(logletId, position);
    const check = checkMs === undefined ? undefined : { clock, until: clock.now() + checkMs, note };
    yield* listContents(view.store, { logId, check });
  }

  /** An ensemble keeps all its data in memory, so it holds only its own loglets. */
  async provisionCopy(): Promise<Answer<LogletState>> {
    return { ok: false, refusal: { code: 'full', detail: 'a ZooKeeper ensemble takes no later copies' } };
  }

  seal(generation: Generation, logletIds: readonly LogletId[]): Promise<SealedLoglet[]> {
    return this.run('seal', { generation, logletIds });
  }

  close(generation: Generation, logletId: LogletId, close: CloseRecord): Promise<Answer<LogletState>> {
    return this.run('close', { generation, logletId, close });
  }

  store(request: Commands['store']): Promise<Replies['store']> {
    return this.run('store', request);
  }

  async trim(generation: Generation, logId: LogId, trimPoint: Position): Promise<Answer<LogTrim>> {
    const answer = await this.run('trim', { generation, logId, trimPoint });
    if (answer.ok) await sweep((await this.#open()).znodes, logId);
    return answer;
  }

  async drop(generation: Generation, logletId: LogletId): Promise<Answer<null>> {
    let logId: LogId | undefined;
    const answer = await this.#transactions.run(async (view) => {
      await view.fetchLoglets([logletId]);
      logId = view.loglet(logletId)?.logId;
      return step(view, 'drop', { generation, logletId });
    });
    if (answer.ok && logId !== undefined) await sweep((await this.#open()).znodes, logId);
    return answer;
  }

  async states(logletIds: readonly LogletId[]): Promise<SealedLoglet[]> {
    return states(await this.#currentView(logletIds), logletIds);
  }

  read(request: ReadRequest): ReturnType<LogServer['read']> {
    const maxBytes = Math.min(request.maxBytes ?? READ_BYTES, LIMITS.batchBytes);
    return this.#readEntries(request, maxBytes, (view, to) => read(view, { ...request, to }));
  }

  digest(request: Parameters<LogServer['digest']>[0]): ReturnType<LogServer['digest']> {
    return this.#readEntries(request, READ_BYTES, (view, to) => digest(view, { ...request, to }));
  }

  async append(logletId: LogletId, payloads: readonly Uint8Array[]): Promise<AppendOutcome> {
    const appender = this.#appenders.get(logletId) ?? new Appender(this.#deps, this.#pauses, logletId);
    this.#appenders.set(logletId, appender);
    const outcome = await appender.append(payloads);
    if (outcome.outcome === 'rejected' && outcome.refusal.code !== 'full') this.#appenders.delete(logletId);
    return outcome;
  }

  async acknowledgedTail(logletId: LogletId): Promise<Answer<{ readonly tail: Position }>> {
    const stored = findAppendable(await this.#currentView([logletId]), logletId);
    return 'code' in stored
      ? { ok: false, refusal: stored }
      : { ok: true, value: { tail: stored.value.localTail } };
  }

  pause(id: string, logletIds: readonly LogletId[], forMs: number): Promise<PausedLoglet[]> {
    return this.#inGroups(logletIds, (view, group) => this.#pauses.pause(view, { id, forMs }, group));
  }

  resume(id: string, logletIds: readonly LogletId[]): Promise<PausedLoglet[]> {
    return this.#inGroups(logletIds, (view, group) => this.#pauses.resume(view, id, group));
  }

  disconnect(): Promise<void> {
    return this.#options.session.close();
  }

  async #open(): Promise<OpenStore> {
    const known = this.#znodes;
    const knownServer = await known?.readServer();
    if (known && knownServer) return { znodes: known, server: knownServer };
    // This is the first call, or the ensemble was wiped.
    const { session, serverId, clusterId, location, random } = this.#options;
    const identity = { serverId, clusterId, location, retired: false, pledged: 0, nextCopy: 1 };
    const znodes = await Znodes.open(session, () => ({ ...identity, storeId: storeId(random.uuid()) }));
    const server = await znodes.readServer();
    if (server === undefined)
      throw new PortError('corrupt', { subject: 'zookeeper', message: `${znodes.serverPath} is missing` });
    this.#znodes = znodes;
    return { znodes, server };
  }

  /** Returns a view that includes every write that was acknowledged to any client before this call. */
  async #currentView(logletIds: readonly LogletId[] = []): Promise<FetchedView> {
    await this.#options.session.sync();
    const view = new FetchedView(await this.#open());
    await view.fetchLoglets(logletIds);
    return view;
  }

  protected run<Kind extends CommandKind>(kind: Kind, command: Commands[Kind]): Promise<Replies[Kind]> {
    return this.#transactions.run(async (view) => {
      await fetchFor(view, command);
      return step(view, kind, command);
    });
  }

  async #inGroups(
    logletIds: readonly LogletId[],
    decide: (view: FetchedView, group: readonly LogletId[]) => Step<PausedLoglet[]>,
  ): Promise<PausedLoglet[]> {
    const replies: PausedLoglet[] = [];
    for (const group of chunked([...new Set(logletIds)], RECORDS_PER_TRANSACTION)) {
      const reply = await this.#transactions.run(async (view) => {
        await view.fetchLoglets(group);
        return decide(view, group);
      });
      replies.push(...reply);
    }
    return replies;
  }

  async #readEntries<T>(
    range: Parameters<FetchedView['fetchEntries']>[0],
    maxBytes: number,
    answerFrom: (view: FetchedView, to: Position) => Answer<T>,
  ): Promise<Answer<T>> {
    const view = await this.#currentView([range.logletId]);
    const to = await view.fetchEntries(range, maxBytes);
    const first = answerFrom(view, to);
    if (first.ok || first.refusal.code !== 'corrupt') return first;
    // A trim or a drop may have deleted the entries since the record was read. The current record shows that.
    await view.fetchLoglets([range.logletId]);
    const answer = answerFrom(view, to);
    if (!answer.ok && answer.refusal.code === 'corrupt')
      await this.#noteCorrupt(range.logletId, answer.refusal.position);
    return answer;
  }

  /** Ignores failures, because the reader's answer is valid whether or not the damage could be recorded. */
  async #noteCorrupt(logletId: LogletId, position: Position): Promise<void> {
    await ignorePortError(() => this.run('noteCorrupt', { logletId, position }));
  }

  /** No process can restart, so the incarnation lasts as long as the store. */
  protected toStatus({ nextCopy: _, formerClusterIds: __, ...server }: ServerRecord): ServerStatus {
    const { software } = this.#options;
    return { ...server, kind: 'zookeeper', incarnation: incarnation(server.storeId), software };
  }
}

/** Fetches the records and entries that a command names. */
function fetchFor(view: FetchedView, command: Commands[CommandKind]): Promise<unknown> | undefined {
  if ('descriptor' in command) {
    const { logId, logletId } = command.descriptor;
    return Promise.all([view.fetchTrim(logId), view.fetchLoglets([logletId])]);
  }
  if ('entries' in command) return fetchAt(view, command.logletId, command.entries);
  if ('position' in command) return fetchAt(view, command.logletId, [command]);
  if ('logletId' in command) return view.fetchLoglets([command.logletId]);
  if ('logletIds' in command) return view.fetchLoglets(command.logletIds);
  return 'logId' in command ? view.fetchLog(command.logId) : undefined;
}

/** Fetches a loglet and the stored entries at these positions. */
async function fetchAt(
  view: FetchedView,
  logletId: LogletId,
  entries: readonly Pick<Entry, 'position'>[],
): Promise<void> {
  await view.fetchLoglets([logletId]);
  const positions = entries.map(({ position }) => position);
  if (positions.length === 0) return;
  const [from, last] = [positions.reduce(smallest), positions.reduce(largest)];
  await view.fetchEntries({ logletId, from, to: last + 1n });
}
