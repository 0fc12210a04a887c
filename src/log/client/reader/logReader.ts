import { omitUndefined, smallest } from '../../../core/compare.ts';
import { DrError } from '../../../core/errors.ts';
import type { LogId, Position } from '../../../core/ids.ts';
import type { Chain, Entry } from '../../../core/native/chain.ts';
import {
  type Cursor,
  createCursorEncoder,
  decodeCursor,
  findCommonEnd,
  findSeenGap,
} from '../../../core/native/cursor.ts';
import type { LogContext } from '../context.ts';
import { readChunks, readWhole } from '../read.ts';
import { CursorCheck, CursorTracker, ReaderDiverged } from './cursorCheck.ts';

export interface CursorEntry extends Entry {
  readonly cursor: string;
}

export interface ReaderOptions {
  /** The cursor of the last entry that the application has applied. */
  readonly after?: string | undefined;
  readonly from?: Position;
  readonly to?: Position;
}

type Chunks = AsyncGenerator<readonly CursorEntry[], void>;

/**
 * Reads a log for an application, and throws `E_READER_DIVERGED` if the application continues after entries that
 * a recovery has given up. An application that passes only a position is assumed to continue this object's
 * furthest read.
 */
export class LogReader {
  readonly #ctx: LogContext;
  readonly #check: CursorCheck;
  #furthest: Cursor | undefined;
  /** The first differing position that was reported, until the application reads from somewhere else. */
  #reported: Position | undefined;

  constructor(ctx: LogContext) {
    this.#ctx = ctx;
    this.#check = new CursorCheck(ctx);
  }

  /** Reads to the end of the log, or throws `E_UNREACHABLE`. */
  readWhole(options: ReaderOptions = {}): Chunks {
    return this.#read(readWhole, options);
  }

  /** Reads as far as positions are determined. */
  readAvailable(options: ReaderOptions = {}): Chunks {
    return this.#read(readChunks, options);
  }

  async *#read(read: typeof readChunks, options: ReaderOptions): Chunks {
    const saved = parseCursor(this.#ctx.logId, options);
    const from = options.from ?? saved?.next;
    const tracker = new CursorTracker(this.#check, saved ?? this.#inferCursor(from));
    try {
      for await (const entries of read(this.#ctx, { tracker, ...omitUndefined({ from, to: options.to }) })) {
        const { cursor, chain } = tracker;
        if (cursor === undefined || chain === undefined)
          throw new Error('entries were read without a cursor');
        this.#remember(cursor, chain);
        const encode = createCursorEncoder(cursor);
        yield entries.map(({ position, payload, crc }) => ({
          position,
          payload,
          crc,
          cursor: encode(position + 1n),
        }));
      }
    } catch (failure) {
      const error = await this.#explain(failure, tracker);
      if (error instanceof ReaderDiverged) this.#reported = error.position;
      throw error;
    }
  }

  /** A failed read may have found a newer chain. A divergence matters more than the trim or gap that it met. */
  async #explain(failure: unknown, tracker: CursorTracker): Promise<unknown> {
    if (!(failure instanceof DrError) || failure instanceof ReaderDiverged || tracker.chain === undefined)
      return failure;
    try {
      await tracker.verify(await this.#ctx.view.usable());
      return failure;
    } catch (error) {
      return error;
    }
  }

  /** A mere retry must fail again, or an application that ignores the error would skip the new entries. */
  #inferCursor(from: Position = 0n): Cursor | undefined {
    const furthest = this.#furthest;
    const reported = this.#reported;
    if (reported !== undefined && (furthest === undefined || from <= reported || from > furthest.next)) {
      this.#furthest = undefined;
      this.#reported = undefined;
      return undefined;
    }
    return furthest && from > 0n ? { ...furthest, next: smallest(from, furthest.next) } : undefined;
  }

  /** A cursor that the chain refutes is kept until it is reported, because another consumer may continue there. */
  #remember(cursor: Cursor, chain: Chain): void {
    const furthest = this.#furthest;
    if (furthest === undefined || (cursor.next >= furthest.next && !isRefuted(furthest, chain)))
      this.#furthest = cursor;
  }
}

function isRefuted(cursor: Cursor, chain: Chain): boolean {
  const end = findCommonEnd(cursor, chain) ?? chain.segments[0]?.start ?? 0n;
  return end < cursor.next || findSeenGap(cursor, chain) !== undefined;
}

function parseCursor(logId: LogId, { after, from }: ReaderOptions): Cursor | undefined {
  if (after === undefined) return undefined;
  const invalid = (problem: string) =>
    new DrError('E_USAGE', {
      message: `${problem} Nothing was read.`,
      hint: 'Pass the unchanged `cursor` of the last entry that was applied as `after`.',
    });
  const cursor = decodeCursor(after);
  if (cursor === undefined) throw invalid('The value of `after` is not a cursor that this release can read.');
  if (cursor.logId !== logId)
    throw invalid(`The cursor belongs to log ${cursor.logId}, not to log ${logId}.`);
  if (from !== undefined && from < cursor.next)
    throw invalid(`\`from\` is ${from}, but the cursor continues at ${cursor.next}.`);
  return cursor;
}
