import type { Span } from '../../core/archive.ts';
import { sameDurability } from '../../core/durability.ts';
import { DrError, PortError } from '../../core/errors.ts';
import type { LogId, LogletId, Position, ServerId } from '../../core/ids.ts';
import type { Segment } from '../../core/native/chain.ts';
import { type Descriptor, descriptorDigest, knownKind } from '../../core/native/descriptor.ts';
import { describeGeneration, type Generation } from '../../core/native/generation.ts';
import type { CloseRecord, LogletState, LogTrim } from '../../core/native/logletState.ts';
import { copiesOf, membersOf, separateStripes, storedStripes } from '../../core/native/stripes.ts';
import { agreed, askAll, type Reply } from '../askAll.ts';
import type { Answer, LogServer } from '../logServer.ts';
import { type LogletRead, type ReadRequest, readCopy, readStripes, type Sources } from './readCopy.ts';

/** One store's copy of a loglet. Its descriptor has been checked against the chain's segment. */
export interface Copy {
  readonly serverId: ServerId;
  readonly state: LogletState;
}

/**
 * The responses of a loglet's stores. `replies` has an item for every member, and `copies` only for those
 * that hold the loglet.
 */
export interface Responses {
  readonly copies: readonly Copy[];
  readonly replies: readonly Reply<LogletState>[];
}

export type Servers = ReadonlyMap<ServerId, LogServer>;

/**
 * The stores of one loglet. Every kind of loglet keeps its descriptor, its seal and its marks on stores in
 * the same way, so the calls in this class do not depend on the kind.
 *
 * Control calls carry the generation, and throw `E_STALE_GENERATION` if they meet the fence of a later
 * recovery. Other refusals and unreachable servers are reported in the result.
 */
export class LogletStores {
  readonly segment: Segment;
  readonly #servers: Servers;
  /**
   * The member that served the last read. It is tried first, so that a reader keeps one server's cache warm.
   */
  #preferred: ServerId | undefined;

  constructor(segment: Segment, servers: Servers) {
    this.segment = segment;
    this.#servers = servers;
  }

  async states(): Promise<Responses> {
    const ids = [this.segment.logletId];
    return this.#collect(await this.#askMembers(async (server) => only(await server.states(ids))));
  }

  /** Seals the loglet on every reachable store. */
  seal(generation: Generation): Promise<Responses> {
    const ids = [this.segment.logletId];
    return this.#control(generation, async (server) => {
      const [status, sealed] = await Promise.all([server.status(), server.seal(generation, ids)]);
      // A member is a store, not a server. A replaced disk counts as unreachable, whatever it responds.
      const member = this.segment.nodeset.find((one) => one.serverId === server.serverId);
      if (member?.storeId !== status.storeId)
        return { ok: false, refusal: { code: 'wrongStore', held: status.storeId } };
      return only(sealed);
    });
  }

  async activate(generation: Generation, chainVersion: number): Promise<Responses> {
    return this.#control(generation, (server) =>
      server.activate(generation, this.segment.logletId, chainVersion),
    );
  }

  async close(generation: Generation, record: CloseRecord): Promise<Responses> {
    return this.#control(generation, (server) => server.close(generation, this.segment.logletId, record));
  }

  /**
   * Copies [localTail, tail) to every copy that lacks it. Returns the servers whose copies now reach the
   * tail.
   */
  async repair(generation: Generation, copies: readonly Copy[], tail: Position): Promise<Set<ServerId>> {
    const whole = copies.filter((copy) => copy.state.localTail >= tail);
    const lagging = copies.filter((copy) => copy.state.localTail < tail);
    const replies = await askAll(
      this.#servers,
      lagging.map((copy) => copy.serverId),
      (server) => this.#repairOne(generation, server, lagging, { copies: whole, tail }),
    );
    stopIfFenced(generation, replies);
    return new Set([...whole.map((copy) => copy.serverId), ...agreed(replies)]);
  }

  /**
   * Records a trim point on every store that holds a copy. Each store then deletes the log's entries below
   * it.
   */
  async trim(generation: Generation, logId: LogId, trimPoint: Position): Promise<readonly Reply<LogTrim>[]> {
    const replies = await askAll(this.#servers, this.holders(), (server) =>
      server.trim(generation, logId, trimPoint),
    );
    stopIfFenced(generation, replies);
    return replies;
  }

  async drop(generation: Generation): Promise<readonly Reply<null>[]> {
    const replies = await askAll(this.#servers, this.holders(), (server) =>
      server.drop(generation, this.segment.logletId),
    );
    stopIfFenced(generation, replies);
    return replies;
  }

  /** Reads at least one entry, starting at `from`, from any copy that has it. */
  async read(request: ReadRequest): Promise<LogletRead> {
    const { nodeset, copies = [], start } = this.segment;
    if (separateStripes(nodeset) !== undefined) {
      const stripes = storedStripes(nodeset).map((stripe) => membersOf([...nodeset, ...copies], stripe));
      const sources = stripes.map((members) =>
        this.#sources([...new Set(members.map(({ serverId }) => serverId))]),
      );
      return await readStripes(sources, start, request);
    }
    const holders = this.holders();
    const order =
      this.#preferred === undefined
        ? holders
        : [this.#preferred, ...holders.filter((id) => id !== this.#preferred)];
    const found = await readCopy(this.#sources(order), request);
    if (found.read === 'entries') this.#preferred = found.from;
    return found;
  }

  async #repairOne(
    generation: Generation,
    target: LogServer,
    lagging: readonly Copy[],
    source: { copies: readonly Copy[]; tail: Position },
  ): Promise<Answer<LogletState>> {
    const state = lagging.find((copy) => copy.serverId === target.serverId)?.state;
    const peers = copiesOf(source.copies, state?.stripe).map((copy) => copy.serverId);
    const sources = { ...this.#sources(peers), stripe: state?.stripe?.index };
    let from = state?.localTail ?? source.tail;
    for (;;) {
      // Any copy will do, because a single sequencer assigned each position once, so all copies of a loglet
      // agree.
      const chunk = await readCopy(sources, { from, to: source.tail, determined: true });
      if (chunk.read === 'none')
        throw new PortError('unavailable', { subject: 'repair', message: `no copy has position ${from}` });
      const answer = await target.repair(generation, this.segment.logletId, chunk.entries);
      if (!answer.ok || answer.value.localTail >= source.tail) return answer;
      if (answer.value.localTail <= from)
        throw new PortError('corrupt', {
          subject: 'repair',
          message: `${target.serverId} does not advance beyond ${from}`,
        });
      from = answer.value.localTail;
    }
  }

  /**
   * Returns the members, followed by the servers with later copies. A server whose disk was replaced can be
   * both.
   */
  holders(): ServerId[] {
    const { nodeset, copies = [] } = this.segment;
    return [...new Set([...nodeset, ...copies].map(({ serverId }) => serverId))];
  }

  #sources(serverIds: readonly ServerId[]): Sources {
    return { servers: this.#servers, serverIds, logletId: this.segment.logletId };
  }

  async #control(
    generation: Generation,
    ask: (server: LogServer) => Promise<Answer<LogletState>>,
  ): Promise<Responses> {
    const replies = await this.#askMembers(ask);
    stopIfFenced(generation, replies);
    return this.#collect(replies);
  }

  #askMembers<T>(ask: (server: LogServer) => Promise<Answer<T>>): Promise<Reply<T>[]> {
    return askAll(
      this.#servers,
      this.segment.nodeset.map((member) => member.serverId),
      ask,
    );
  }

  #collect(replies: readonly Reply<LogletState>[]): Responses {
    const checked = replies.map((reply) => (reply.kind === 'yes' ? asMember(this.segment, reply) : reply));
    const copies = checked.flatMap((reply) =>
      reply.kind === 'yes' ? [{ serverId: reply.serverId, state: reply.value }] : [],
    );
    return { copies, replies: checked };
  }
}

/**
 * Validates a member's response. A later copy on the member's replaced disk is rejected, because it must not
 * count toward a quorum.
 */
function asMember(segment: Segment, reply: Extract<Reply<LogletState>, { kind: 'yes' }>): Reply<LogletState> {
  const { serverId, value } = reply;
  if (value.later === true)
    return { serverId, kind: 'no', refusal: { code: 'notProvisioned', logletId: segment.logletId } };
  if (describes(segment, value)) return reply;
  return { serverId, kind: 'no', refusal: { code: 'descriptorDiffers', heldDigest: value.descriptorDigest } };
}

/**
 * Whether the copy's descriptor matches the segment. A descriptor is immutable and identical on every store,
 * so a copy with a different one is not used.
 */
function describes(segment: Segment, { descriptor, descriptorDigest: claimed }: LogletState): boolean {
  return (
    descriptor.logletId === segment.logletId &&
    descriptor.index === segment.index &&
    descriptor.kind === (knownKind(segment) ?? descriptor.kind) &&
    descriptor.start === segment.start &&
    sameDurability(descriptor.durability, segment.durability) &&
    sameNodeset(descriptor.nodeset, segment.nodeset) &&
    // A rebuilt segment may not know its sequencer.
    (segment.sequencer === undefined || sameSequencer(descriptor.sequencer, segment.sequencer)) &&
    descriptorDigest(descriptor) === claimed
  );
}

function sameNodeset(a: Segment['nodeset'], b: Segment['nodeset']): boolean {
  return (
    a.length === b.length &&
    a.every((one, index) => {
      const other = b[index];
      return (
        one.serverId === other?.serverId &&
        one.storeId === other.storeId &&
        one.location === other.location &&
        one.stripe === other.stripe
      );
    })
  );
}

function sameSequencer(a: Descriptor['sequencer'], b: Descriptor['sequencer']): boolean {
  return a.serverId === b.serverId && a.incarnation === b.incarnation;
}

function only(results: readonly { readonly answer: Answer<LogletState> }[]): Answer<LogletState> {
  const first = results[0];
  if (first === undefined)
    throw new PortError('corrupt', { subject: 'states', message: 'the reply omits the requested loglet' });
  return first.answer;
}

/** Returns the tails of the members that refused because their copies are partial. */
export function partialTails({ replies }: Responses): { serverId: ServerId; localTail: Position }[] {
  return replies.flatMap((reply) =>
    reply.kind === 'no' && reply.refusal.code === 'corrupt' && reply.refusal.position > 0n
      ? { serverId: reply.serverId, localTail: reply.refusal.position }
      : [],
  );
}

/** Asks these servers for their state of a loglet, whether or not they are in its nodeset. */
export function askStates(servers: Servers, ids: Iterable<ServerId>, logletId: LogletId) {
  return askAll(servers, ids, async (server) => only(await server.states([logletId])));
}

/** Seals a loglet that is outside the chain, on these servers. */
export async function sealOn(
  servers: Servers,
  ids: Iterable<ServerId>,
  { generation, logletId }: { readonly generation: Generation; readonly logletId: LogletId },
): Promise<Reply<LogletState>[]> {
  const replies = await askAll(servers, ids, async (server) =>
    only(await server.seal(generation, [logletId])),
  );
  stopIfFenced(generation, replies);
  return replies;
}

/**
 * Writes a descriptor to every store of its nodeset. Refusals and unreachable stores are reported in the
 * replies.
 */
export async function provision(
  servers: Servers,
  generation: Generation,
  descriptor: Descriptor,
  lost?: readonly Span[],
): Promise<Reply<LogletState>[]> {
  const members = descriptor.nodeset.map((member) => member.serverId);
  const replies = await askAll(servers, members, (server) => server.provision(generation, descriptor, lost));
  stopIfFenced(generation, replies);
  return replies;
}

/**
 * Throws if any server is in a later generation. A recovery has then taken over the cluster, and this client
 * must stop.
 */
export function stopIfFenced(generation: Generation, replies: readonly Reply<unknown>[]): void {
  for (const reply of replies) {
    if (reply.kind !== 'no' || reply.refusal.code !== 'staleGeneration') continue;
    throw new DrError('E_STALE_GENERATION', {
      message:
        `${reply.serverId} is at generation ${describeGeneration(reply.refusal.held)}, ` +
        `but this chain is at generation ${describeGeneration(generation)}. ` +
        'The remaining steps were not performed; no entry was changed.',
      context: { serverId: reply.serverId, held: reply.refusal.held, generation },
    });
  }
}
