import type { Span } from '../../../core/archive.ts';
import { smallest } from '../../../core/compare.ts';
import { DrError, refusal } from '../../../core/errors.ts';
import type { Position } from '../../../core/ids.ts';
import type { Chain, Segment } from '../../../core/native/chain.ts';
import { advanceCursor, type Cursor, findCommonEnd, findSeenGap } from '../../../core/native/cursor.ts';
import { compareMoments, describeGeneration } from '../../../core/native/generation.ts';
import type { LogContext } from '../context.ts';
import type { ReadTracker } from '../read.ts';
import { type CommonHistory, type Obstacle, searchCommonHistory } from './commonHistory.ts';

/** Decides whether the log still contains the entries that a reader has seen (protocol §13). */
export class CursorCheck {
  readonly #ctx: LogContext;
  /** An idle follower presents the same cursor ten times a second, and a search may read the repository. */
  readonly #searched = new WeakMap<Chain, Map<string, CommonHistory>>();

  constructor(ctx: LogContext) {
    this.#ctx = ctx;
  }

  /** Returns `known` or a newer chain, with which the reader may continue. */
  async verify(cursor: Cursor, known: Chain): Promise<Chain> {
    for (let chain = known; ; ) {
      const problem = await this.#findProblem(cursor, chain);
      if (problem === undefined) return chain;
      // The chain may be outdated, or a trim may have deleted evidence during the search.
      const newer = await this.#ctx.view.refreshed();
      if (compareMoments(newer, chain) <= 0) {
        // If the register cannot be read, that is the reason why the chain is outdated.
        if (problem.code === 'E_STALE_REGISTER') await this.#ctx.view.fromRegister();
        throw problem;
      }
      chain = newer;
    }
  }

  async #findProblem(cursor: Cursor, chain: Chain): Promise<DrError | undefined> {
    const inChain = findCommonEnd(cursor, chain);
    const gap = findSeenGap(cursor, chain);
    if (inChain === cursor.next && gap === undefined) return undefined;
    if (chain.clusterId === cursor.clusterId && compareMoments(chain, cursor) < 0)
      return staleChain(cursor, chain);
    const { end, obstacles } =
      inChain === undefined ? await this.#search(cursor, chain) : { end: inChain, obstacles: [] };
    // A reader that has merely fallen behind a trim leaves no evidence either. Its read fails with `E_TRIMMED`.
    if (end === undefined) return cursor.next < chain.trimPoint ? undefined : unproven(cursor, obstacles);
    const position = smallest(end, gap ?? end);
    return position < cursor.next ? diverged(cursor, position) : undefined;
  }

  async #search(cursor: Cursor, chain: Chain): Promise<CommonHistory> {
    const searched = this.#searched.get(chain) ?? new Map<string, CommonHistory>();
    this.#searched.set(chain, searched);
    const key = `${cursor.loglets[0]?.id}/${cursor.next}`;
    const found = searched.get(key) ?? (await searchCommonHistory(this.#ctx, cursor, chain));
    if (found.end !== undefined || cursor.next < chain.trimPoint) searched.set(key, found);
    return found;
  }
}

/** Holds the cursor of one read, and checks it against every chain that the read uses. */
export class CursorTracker implements ReadTracker {
  readonly #check: CursorCheck;
  cursor: Cursor | undefined;
  /** The last chain that was checked, whatever the result. */
  chain: Chain | undefined;

  constructor(check: CursorCheck, cursor?: Cursor) {
    this.#check = check;
    this.cursor = cursor;
  }

  async verify(chain: Chain): Promise<Chain> {
    if (chain === this.chain) return chain;
    this.chain = chain;
    if (this.cursor !== undefined) this.chain = await this.#check.verify(this.cursor, chain);
    return this.chain;
  }

  advance(chain: Chain, segment: Segment, span: Span): void {
    this.cursor = advanceCursor(this.cursor, chain, segment, span);
  }
}

export class ReaderDiverged extends DrError {
  readonly position: Position;

  constructor(
    { logId, next }: Cursor,
    { position, isExact, message }: { position: Position; isExact: boolean; message: string },
  ) {
    super('E_READER_DIVERGED', {
      message,
      hint: isExact
        ? `Discard the state that was built from position ${position} on. Then read again from there, or from the start of the log.`
        : 'Discard the state that was built from this log, and read again from its start.',
      context: { logId, position: String(position), isExact, readTo: String(next) },
    });
    this.position = position;
  }
}

function diverged(cursor: Cursor, position: Position): DrError {
  const message =
    `This reader has read log ${cursor.logId} up to position ${cursor.next}, but a recovery has since given up ` +
    `some of those entries. The first position that differs is ${position}.`;
  return new ReaderDiverged(cursor, { position, isExact: true, message });
}

function unproven(cursor: Cursor, obstacles: readonly Obstacle[]): DrError {
  const { logId, next } = cursor;
  const obstacle = obstacles.find(({ code }) => code !== undefined) ?? obstacles[0];
  const message =
    `Cannot confirm that log ${logId} still contains the entries that this reader has read, up to position ` +
    `${next}. Its chain no longer has their loglets, and no other record of them was found` +
    `${obstacle === undefined ? '' : ` (${obstacle.reason})`}.`;
  if (obstacle?.code === undefined)
    return new ReaderDiverged(cursor, { position: 0n, isExact: false, message });
  return refusal(obstacle.code, {
    message,
    hint: "Try again when the outage is over, or discard the reader's state and read the log from its start.",
    context: { logId },
  });
}

function staleChain(cursor: Cursor, chain: Chain): DrError {
  return refusal('E_STALE_REGISTER', {
    message:
      `The register of log ${chain.logId} holds version ${chain.version} of generation ` +
      `${describeGeneration(chain.generation)}, but this reader has already read with version ${cursor.version} ` +
      `of generation ${describeGeneration(cursor.generation)}.`,
    context: { registerVersion: chain.version, knownVersion: cursor.version },
  });
}
