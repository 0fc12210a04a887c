import type { LogletId, ServerId } from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import type { Entry } from '../../../core/native/chain.ts';
import type { Generation } from '../../../core/native/generation.ts';
import type { LogletState } from '../../../core/native/logletState.ts';
import { askAll, type Reply } from '../../../log/askAll.ts';
import { stopIfFenced } from '../../../log/loglets/stores.ts';
import type { LogServer } from '../../../log/logServer.ts';
import { weighEntry } from '../../../system/budget.ts';
import type { SendWindow } from '../../../system/sendWindow.ts';

export interface CopyTargets {
  readonly servers: ReadonlyMap<ServerId, LogServer>;
  readonly serverIds: readonly ServerId[];
  readonly generation: Generation;
  readonly logletId: LogletId;
  readonly window: SendWindow;
  /** Returns the form of a chunk that this server stores, or `undefined` if it has the chunk. */
  readonly select?: (serverId: ServerId, entries: readonly Entry[]) => readonly Entry[] | undefined;
  /** Called in order, for each chunk that these servers have stored. */
  readonly onWritten?: (entries: readonly Entry[], serverIds: readonly ServerId[]) => void;
}

type Written = Reply<LogletState>;

/**
 * Writes entries to sealed copies, with several requests under way to each server. It stops when a server fails, and
 * returns only when no request is under way. The result has each server's first failure, or else its last reply.
 * It is idempotent, because a server compares the entries that it already has.
 */
export async function writeCopies(
  targets: CopyTargets,
  source: AsyncIterable<Iterable<Entry>>,
): Promise<Written[]> {
  const { generation, window, select = (_, entries) => entries, onWritten } = targets;
  const writers = targets.serverIds.map((serverId) => new CopyWriter(targets, serverId));
  const write = async (entries: readonly Entry[]): Promise<void> => {
    const sent = writers.flatMap((writer) => {
      const own = select(writer.serverId, entries);
      return own === undefined ? [] : writer.write(own);
    });
    const stored = (await Promise.all(sent)).filter(({ kind }) => kind === 'yes');
    const serverIds = stored.map(({ serverId }) => serverId);
    if (stored.length > 0) onWritten?.(entries, serverIds);
  };
  const underWay = new Set<Promise<unknown>>();
  const errors: unknown[] = [];
  try {
    for await (const { entries, bytes } of toChunks(source, window)) {
      if (errors.length > 0 || writers.some(({ hasFailed }) => hasFailed)) break;
      const send = await window.reserve(bytes);
      const sending: Promise<unknown> = send(() => write(entries))
        .catch((error: unknown) => errors.push(error))
        .finally(() => underWay.delete(sending));
      underWay.add(sending);
    }
  } finally {
    await Promise.all(underWay);
  }
  if (errors.length > 0) throw errors[0];
  const replies = await Promise.all(writers.flatMap(({ last }) => last ?? []));
  stopIfFenced(generation, replies);
  return replies;
}

/** A server that has refused an early request gets this many more one at a time. */
const TURNS_AFTER_GAP = 16;

/** Sends the chunks of one copy in order. Once one has failed, all later ones have that failure. */
class CopyWriter {
  readonly serverId: ServerId;
  last: Promise<Written> | undefined;
  hasFailed = false;
  readonly #targets: CopyTargets;
  #turnsLeft = 0;

  constructor(targets: CopyTargets, serverId: ServerId) {
    this.#targets = targets;
    this.serverId = serverId;
  }

  write(entries: readonly Entry[]): Promise<Written> {
    this.last = this.#writeAfter(this.last, entries);
    return this.last;
  }

  async #writeAfter(previous: Promise<Written> | undefined, entries: readonly Entry[]): Promise<Written> {
    const isEarly = previous !== undefined && this.#turnsLeft === 0 && !this.hasFailed;
    this.#turnsLeft = Math.max(0, this.#turnsLeft - 1);
    const early = isEarly ? await this.#send(entries, true) : undefined;
    const hasOvertaken = early?.kind === 'no' && early.refusal.code === 'gap';
    if (hasOvertaken) this.#turnsLeft = TURNS_AFTER_GAP;
    const before = await previous;
    if (before !== undefined && before.kind !== 'yes') return before;
    const reply = early === undefined || hasOvertaken ? await this.#send(entries, false) : early;
    this.hasFailed ||= reply.kind !== 'yes';
    return reply;
  }

  async #send(entries: readonly Entry[], mayWait: boolean): Promise<Written> {
    const { servers, generation, logletId, window } = this.#targets;
    const [reply] = await askAll(servers, [this.serverId], (server) =>
      server.repair(generation, logletId, entries, { mayWait, isPlain: window.isFast }),
    );
    return reply as Written;
  }
}

interface Chunk {
  readonly entries: Entry[];
  bytes: number;
}

/** Regroups entries into requests of consecutive positions. If the source fails, the entries before that still follow. */
async function* toChunks(source: AsyncIterable<Iterable<Entry>>, window: SendWindow): AsyncGenerator<Chunk> {
  let chunk: Chunk = { entries: [], bytes: 0 };
  const take = (): Chunk => {
    const full = chunk;
    chunk = { entries: [], bytes: 0 };
    return full;
  };
  try {
    for await (const entries of source) {
      let before = chunk.entries.at(-1);
      for (const entry of entries) {
        if (before !== undefined && entry.position !== before.position + 1n) yield take();
        before = undefined;
        chunk.entries.push(entry);
        chunk.bytes += weighEntry(entry);
        if (chunk.bytes >= window.chunkBytes || chunk.entries.length === LIMITS.batchEntries) yield take();
      }
    }
  } catch (error) {
    if (chunk.entries.length > 0) yield take();
    throw error;
  }
  if (chunk.entries.length > 0) yield take();
}
