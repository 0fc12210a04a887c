import type { Chain, Entry } from '../../core/chain.ts';
import type { ClusterId, LogId, LogletId, Position } from '../../core/ids.ts';
import { type Reporter, silentReporter } from '../../system/ports.ts';
import type { ChainCache } from '../MetaStore.ts';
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
import { type ReadOptions, read, readToEnd, readWhole } from './read.ts';
import {
  complete,
  type Reconfigured,
  type ReconfigureRequest,
  reconfigure,
} from './reconfigure/reconfigure.ts';
import { assertTrimmable, collectOrphans, type Trimmed, trim } from './trim.ts';

export interface VirtualLogOptions
  extends Omit<LogContext, 'reporter' | 'patience' | 'view' | 'knownActive'> {
  /** Of the configuration: a server of another cluster tells nothing of this log. */
  readonly clusterId?: ClusterId;
  readonly chainCache?: ChainCache;
  readonly patience?: Partial<Patience>;
  /** What appends do when the log does not take them; a client that may not reconfigure only waits. */
  readonly append?: Partial<AppendOptions>;
  readonly reporter?: Reporter;
}

/**
 * One log's client: the loglets of its chain as one unbounded sequence (Delos §3). Errors are `DrError`; nothing
 * is ever said to have failed that may have been done.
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
        assertUnknown: () =>
          assertOnNoServer(logServers.values(), { logId, ...(clusterId && { clusterId }) }),
      }),
      knownActive: new Set(),
    };
    this.#queue = new AppendQueue(this.#ctx, { retryUnknown: true, mayReconfigure: true, ...append });
  }

  /** The chain known; read from the register, or the cache, when none is. */
  chain(): Promise<Chain> {
    return this.#ctx.view.usable();
  }

  /** The register's chain, linearizable. */
  refresh(): Promise<Chain> {
    return this.#ctx.view.fromRegister();
  }

  /** Durable and in the order of the calls. Throws `E_APPEND_FAILED` when certainly nothing is in the log. */
  append(payloads: readonly Uint8Array[]): Promise<AppendResult> {
    return this.#queue.append(payloads);
  }

  /** Where a loglet ended for good: what an unknown append was given below it is in the log. */
  async finalEnd(logletId: LogletId): Promise<FinalEnd> {
    return finalEnd(this.#ctx, await this.#ctx.view.refreshed(), logletId);
  }

  read(options: ReadOptions = {}): AsyncGenerator<Entry> {
    return read(this.#ctx, options);
  }

  /** As `read`, to the end of the log. Answers with what may follow and cannot be read now. */
  readToEnd(options: ReadOptions = {}): AsyncGenerator<Entry, Unread | undefined> {
    return readToEnd(this.#ctx, options);
  }

  /** As `read`, to the end of the log, or `E_UNREACHABLE`. */
  readWhole(options: ReadOptions = {}): AsyncGenerator<Entry, void> {
    return readWhole(this.#ctx, options);
  }

  /** What may lie at or above the position where a reader came to an end; `undefined` at the end of the log. */
  unreadFrom(position: Position): Promise<Unread | undefined> {
    return unreadFrom(this.#ctx, position);
  }

  checkTail(options: CheckTailOptions = {}): Promise<Tail> {
    return checkTail(this.#ctx, options);
  }

  /** Throws if no server of the last loglet answers: the tail is unknown then. */
  assertTailObservable(): Promise<void> {
    return assertTailObservable(this.#ctx);
  }

  /** The chain, where `trim` would be done; throws as it would. Changes nothing. */
  assertTrimmable(trimPoint: Position): Promise<Chain> {
    return assertTrimmable(this.#ctx, trimPoint);
  }

  trim(trimPoint: Position): Promise<Trimmed> {
    return trim(this.#ctx, trimPoint);
  }

  /** Ends the last loglet and goes on in a new one. One at a time in each client. */
  reconfigure(request: ReconfigureRequest = {}): Promise<Reconfigured> {
    const next = this.#reconfiguring.then(() => reconfigure(this.#ctx, request));
    this.#reconfiguring = next.catch(() => undefined);
    return next;
  }

  /** Finishes what another client left; starts nothing. */
  complete(): Promise<Chain> {
    return complete(this.#ctx);
  }

  /** The register must be empty, and nothing may be known of this log anywhere. */
  create(request: CreateLogRequest): Promise<Chain> {
    return createLog(this.#ctx, request);
  }

  /** Deletes loglets that lost their race for the register. */
  collectOrphans(): Promise<LogletId[]> {
    return collectOrphans(this.#ctx);
  }
}
