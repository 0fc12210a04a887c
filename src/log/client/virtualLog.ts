import type { ClusterId, LogId, LogletId, Position } from '../../core/ids.ts';
import type { Chain, Entry } from '../../core/native/chain.ts';
import { refuseIfRestoring } from '../../core/native/restoreStatus.ts';
import { type Reporter, silentReporter } from '../../system/ports.ts';
import type { ChainCache } from '../metaStore.ts';
import { readRestoreStatus } from '../restoreState.ts';
import { type AppendOptions, type FinalEnd, finalEnd } from './append.ts';
import { AppendQueue, type AppendResult } from './appendQueue.ts';
import { ChainView, followed } from './chainView.ts';
import {
  assertTailObservable,
  type CheckTailOptions,
  checkTail,
  type Tail,
  type Unread,
  unreadFrom,
} from './checkTail.ts';
import { DEFAULT_PATIENCE, type LogContext, type Patience } from './context.ts';
import { assertOnNoServer, type CreateLogRequest, createLog } from './createLog.ts';
import { collectOrphans } from './orphans.ts';
import { type ReadOptions, read, readToEnd, readWhole } from './read.ts';
import { CursorCheck, CursorTracker } from './reader/cursorCheck.ts';
import { LogReader } from './reader/logReader.ts';
import {
  complete,
  type Reconfiguration,
  type ReconfigureRequest,
  reconfigure,
} from './reconfigure/reconfigure.ts';
import { assertTrimmable, type TrimResult, trim } from './trim.ts';

export interface VirtualLogOptions
  extends Omit<LogContext, 'reporter' | 'patience' | 'view' | 'knownActive'> {
  /** The cluster id from the configuration. A server of another cluster gives no evidence about this log. */
  readonly clusterId?: ClusterId;
  readonly chainCache?: ChainCache;
  readonly patience?: Partial<Patience>;
  /** How appends behave when the log does not accept them. A client that may not reconfigure only waits. */
  readonly append?: Partial<AppendOptions>;
  readonly reporter?: Reporter;
}

/**
 * The client of one log. It presents the loglets of the chain as one unbounded sequence (Delos §3). It throws
 * `DrError`, and never reports an operation as failed if it may have taken effect.
 */
export class VirtualLog {
  readonly logId: LogId;
  readonly #ctx: LogContext;
  readonly #queue: AppendQueue;
  #reconfiguring: Promise<unknown> = Promise.resolve();

  constructor(options: VirtualLogOptions) {
    const { clusterId, chainCache: cache, patience, append, reporter = silentReporter, ...rest } = options;
    const { logId, metaStore, logServers } = options;
    this.logId = logId;
    this.#ctx = {
      ...rest,
      reporter,
      patience: { ...DEFAULT_PATIENCE, ...patience },
      view: new ChainView({
        logId,
        metaStore,
        cache,
        reporter,
        follow: (chain) => followed(logServers, chain),
        assertUnknown: async () => {
          if (clusterId !== undefined) refuseIfRestoring(await readRestoreStatus({ metaStore, clusterId }));
          await assertOnNoServer(logServers.values(), { logId, ...(clusterId && { clusterId }) });
        },
      }),
      knownActive: new Set(),
    };
    this.#queue = new AppendQueue(this.#ctx, { retryUnknown: true, mayReconfigure: true, ...append });
  }

  /** Returns the known chain. If none is known yet, it reads the register or the cache. */
  chain(): Promise<Chain> {
    return this.#ctx.view.usable();
  }

  /** Reads the chain from the register. The read is linearizable. */
  refresh(): Promise<Chain> {
    return this.#ctx.view.fromRegister();
  }

  /**
   * Appends entries durably, in the order of the calls. Throws `E_APPEND_FAILED` if it is certain that none
   * of them is in the log.
   */
  append(payloads: readonly Uint8Array[]): Promise<AppendResult> {
    return this.#queue.append(payloads);
  }

  /**
   * Returns the final end of a loglet. If an append with an unknown outcome was assigned positions below that
   * end, those entries are in the log.
   */
  async finalEnd(logletId: LogletId): Promise<FinalEnd> {
    return finalEnd(this.#ctx, await this.#ctx.view.refreshed(), logletId);
  }

  read(options: ReadOptions = {}): AsyncGenerator<Entry> {
    return read(this.#ctx, options);
  }

  /**
   * Yields chunks of entries up to the end of the log. The generator's return value describes any entries that may
   * follow but cannot be read now. Throws `E_READER_DIVERGED` if a recovery gives up entries that it has yielded.
   */
  readToEnd(options: ReadOptions = {}): AsyncGenerator<readonly Entry[], Unread | undefined> {
    return readToEnd(this.#ctx, { tracker: new CursorTracker(new CursorCheck(this.#ctx)), ...options });
  }

  /** Creates a reader for an application, which must learn if a recovery gives up entries that it has read. */
  reader(): LogReader {
    return new LogReader(this.#ctx);
  }

  /** Yields chunks of entries. It either reaches the end of the log or throws `E_UNREACHABLE`. */
  readWhole(options: ReadOptions = {}): AsyncGenerator<readonly Entry[], void> {
    return readWhole(this.#ctx, options);
  }

  /**
   * Describes any entries that may exist at or above the position at which a reader stopped. Returns
   * `undefined` at the end of the log.
   */
  unreadFrom(position: Position): Promise<Unread | undefined> {
    return unreadFrom(this.#ctx, position);
  }

  checkTail(options: CheckTailOptions = {}): Promise<Tail> {
    return checkTail(this.#ctx, options);
  }

  /** Throws if no server of the last loglet responds, because the tail is then unknown. */
  assertTailObservable(): Promise<void> {
    return assertTailObservable(this.#ctx);
  }

  /**
   * Returns the chain if `trim` would succeed, and otherwise throws the error that `trim` would throw. It
   * changes nothing.
   */
  assertTrimmable(trimPoint: Position): Promise<Chain> {
    return assertTrimmable(this.#ctx, trimPoint);
  }

  trim(trimPoint: Position): Promise<TrimResult> {
    return trim(this.#ctx, trimPoint);
  }

  /**
   * Seals the last loglet and continues the log in a new one. Each client runs one reconfiguration at a time.
   */
  reconfigure(request: ReconfigureRequest = {}): Promise<Reconfiguration> {
    const next = this.#reconfiguring.then(() => reconfigure(this.#ctx, request));
    this.#reconfiguring = next.catch(() => undefined);
    return next;
  }

  /** Finishes a reconfiguration that another client left unfinished. It never starts a new one. */
  complete(): Promise<Chain> {
    return complete(this.#ctx);
  }

  /** Creates the log. Its register must be empty, and there must be no trace of the log anywhere else. */
  create(request: CreateLogRequest): Promise<Chain> {
    return createLog(this.#ctx, request);
  }

  /** Deletes loglets that lost their race for the register. */
  collectOrphans(): Promise<LogletId[]> {
    return collectOrphans(this.#ctx);
  }
}
