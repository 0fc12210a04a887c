import { grouped, largest } from '../../../core/compare.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import type { LogletId, Position, ServerId } from '../../../core/ids.ts';
import { endOfSegment, type Segment } from '../../../core/native/chain.ts';
import { committedLowerBound, inferTailWithoutSeal } from '../../../core/native/tail.ts';
import { containsCommitQuorum, quorumSystem } from '../../../core/quorum.ts';
import type { Servers } from '../../../log/loglets/stores.ts';
import type { CopyTail, LogServer, Tails } from '../../../log/logServer.ts';
import { toCopyTail } from '../../../log/server/tails.ts';

/** What one poll shows about the end of a log's last loglet. */
export interface Bounds {
  /** Every position below it was committed when the poll ended. */
  readonly committed: Position;
  /** No position from here on was committed when the poll began. Absent if that cannot be shown. */
  readonly limit?: Position;
  /** True if the ends of the earlier segments are final. */
  readonly isActive: boolean;
  /** True if the loglet has a successor, so the chain is out of date. */
  readonly isClosed: boolean;
}

/** Follows the tails of many loglets with one request to each server, whose reply omits the idle loglets. */
export class TailWatch {
  readonly #servers: Servers;
  readonly #watches = new Map<ServerId, ServerWatch>();
  readonly #known = new WeakMap<Segment, { copies: (CopyTail | undefined)[]; bounds: Bounds }>();
  #answered = new Map<ServerId, ServerWatch>();

  constructor(servers: Servers) {
    this.#servers = servers;
    for (const [serverId, server] of servers) this.#watches.set(serverId, new ServerWatch(server));
  }

  /** The servers, except those that have failed to answer. A request to one of those could take a timeout. */
  get responsive(): Servers {
    return new Map([...this.#servers].filter(([serverId]) => !this.#watches.get(serverId)?.isFailing));
  }

  async poll(segments: readonly Segment[]): Promise<void> {
    const members = segments.flatMap(({ logletId, nodeset }) =>
      nodeset.map(({ serverId }) => ({ serverId, logletId })),
    );
    const byServer = grouped(members, ({ serverId }) => serverId);
    const answered = new Map<ServerId, ServerWatch>();
    await Promise.all(
      [...this.#watches].map(async ([serverId, watch]) => {
        const logletIds = (byServer.get(serverId) ?? []).map(({ logletId }) => logletId);
        if (await watch.poll(logletIds)) answered.set(serverId, watch);
      }),
    );
    this.#answered = answered;
  }

  /** Returns the result of the last poll. */
  bounds(segment: Segment): Bounds {
    const { logletId, nodeset } = segment;
    const copies = nodeset.map(({ serverId }) => this.#answered.get(serverId)?.copies.get(logletId));
    const known = this.#known.get(segment);
    if (known?.copies.every((copy, index) => copy === copies[index])) return known.bounds;
    const bounds = findBounds(segment, copies);
    this.#known.set(segment, { copies, bounds });
    return bounds;
  }
}

function findBounds(segment: Segment, copies: readonly (CopyTail | undefined)[]): Bounds {
  const { nodeset, durability, start, index } = segment;
  // After an accepted loss, the stores no longer decide where the loglet ends.
  if (endOfSegment(segment) !== undefined) return { committed: start, isActive: false, isClosed: false };
  const answers = nodeset.flatMap(({ serverId }, at) => (copies[at] ? { serverId, ...copies[at] } : []));
  const told = answers.map(({ knownCommitted }) => knownCommitted);
  const committed = told.reduce(largest, committedLowerBound(segment, answers));
  const active = new Set(answers.filter(({ isActive }) => isActive).map(({ serverId }) => serverId));
  const isClosed = answers.some(({ closedAt }) => closedAt !== undefined);
  const inferred = inferTailWithoutSeal(segment, answers);
  return {
    committed,
    isClosed,
    isActive:
      index === 0 || committed > start || containsCommitQuorum(quorumSystem(durability, nodeset), active),
    ...(inferred.kind === 'tail' && !inferred.contradiction && !isClosed && { limit: inferred.tail }),
  };
}

class ServerWatch {
  copies = new Map<LogletId, CopyTail | undefined>();
  isFailing = false;
  readonly #server: LogServer;
  #cursor: string | undefined;
  #isProbing = false;

  constructor(server: LogServer) {
    this.#server = server;
  }

  /** Returns whether `copies` is current. A failing server is probed in the background, so it delays no poll. */
  async poll(logletIds: readonly LogletId[]): Promise<boolean> {
    if (this.isFailing) void this.#probe();
    if (this.isFailing || logletIds.length === 0) return false;
    const since = logletIds.every((logletId) => this.copies.has(logletId)) ? this.#cursor : undefined;
    const reply = await attempt(() => this.#ask(logletIds, since));
    this.isFailing = isPortError(reply);
    if (isPortError(reply)) return false;
    this.copies = new Map(logletIds.map((logletId) => [logletId, this.copies.get(logletId)]));
    for (const { logletId, copy } of reply.loglets) this.copies.set(logletId, copy);
    this.#cursor = reply.cursor;
    return true;
  }

  async #probe(): Promise<void> {
    if (this.#isProbing) return;
    this.#isProbing = true;
    const [status] = await Promise.allSettled([this.#server.status()]);
    this.#isProbing = false;
    // Any other error, such as the refusal of an old server, is thrown by the next poll.
    this.isFailing = status.status === 'rejected' && isPortError(status.reason);
  }

  async #ask(logletIds: readonly LogletId[], since: string | undefined): Promise<Tails> {
    if (this.#server.tails) return await this.#server.tails(logletIds, since);
    const loglets = (await this.#server.states(logletIds)).map(({ logletId, answer }) => ({
      logletId,
      ...toCopyTail(answer.ok ? answer.value : undefined),
    }));
    return { cursor: '', loglets };
  }
}
