import type { z } from 'zod';
import type { Span } from '../core/archive.ts';
import type { Frozen } from '../core/codec/common.ts';
import type { ClusterId, LogId, LogletId, Position, ServerId, StoreId } from '../core/ids.ts';
import type { Entry } from '../core/native/chain.ts';
import type { Descriptor } from '../core/native/descriptor.ts';
import type { Generation } from '../core/native/generation.ts';
import type { CloseRecord, LogletState, LogTrim, ServerStatus } from '../core/native/logletState.ts';
import type {
  appendOutcomeSchema,
  inventoryItemSchema,
  inventoryQuerySchema,
  JsonBody,
  JsonReply,
  pausedLogletSchema,
  refusalSchema,
  sealedLogletSchema,
} from './wire/logServer.ts';

/**
 * The reason why a server refused a request. A refusal is definite: the request had no effect, and the
 * refusal reports the actual state.
 */
export type Refusal = Frozen<z.infer<typeof refusalSchema>>;

export type Answer<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly refusal: Refusal };

/**
 * One line of an inventory. The first is always `server` and the last is always `end`, so a truncated stream
 * is detected.
 */
export type InventoryItem = Frozen<z.infer<typeof inventoryItemSchema>>;
export interface InventoryQuery extends Frozen<z.infer<typeof inventoryQuerySchema>> {
  /** Loglets that the caller does not need, in ascending order. A server may list them all the same. */
  readonly except?: readonly LogletId[];
}

/** The outcome for one loglet of a batched `seal`. */
export type SealedLoglet = Frozen<z.infer<typeof sealedLogletSchema>>;
/** The outcome for one loglet of a batched `pause` or `resume`. */
export type PausedLoglet = Frozen<z.infer<typeof pausedLogletSchema>>;
export type Tails = JsonReply<'tails'>;
export type CopyTail = NonNullable<Tails['loglets'][number]['copy']>;
/** A digest of consecutive entries. */
export type EntriesDigest = JsonReply<'digest'>;
/** A server that another server could reach. */
export type ReachedPeer = JsonReply<'reachPeers'>['peers'][number];
/** Whether a server could store entries on one of its peers. */
export type ProbedPeer = JsonReply<'probePeers'>['peers'][number];
/** The outcome of an append that reached the sequencer. Positions are consecutive from `from`. */
export type AppendOutcome = Frozen<z.infer<typeof appendOutcomeSchema>>;

/**
 * One stripe's share of a batch that has reserved the positions [from, from + count). The share may be empty.
 */
export interface StripePart {
  readonly stripe: number;
  readonly from: Position;
  readonly count: number;
}

export interface RepairOptions {
  /** The preceding entries are still under way, so a server may wait for them before it refuses with `gap`. */
  readonly mayWait?: boolean;
  /** The link is so fast that compression would only cost time. */
  readonly isPlain?: boolean;
}

/**
 * One LogServer. Every call that changes control state carries the caller's generation. The server refuses a
 * lower generation than its own with `staleGeneration`, and durably adopts a higher one before it executes
 * the call.
 *
 * Everything that is acknowledged is durable. Every call may throw `PortError`. All calls except `append` and
 * `reserve` are idempotent, and may be retried after `outcomeUnknown`.
 */
export interface LogServer {
  readonly serverId: ServerId;

  /** Every store responds to this call, even one that has no generation. */
  status(): Promise<ServerStatus>;

  /** Which of these peers this server can reach. It contacts only addresses from its own configuration. */
  reachPeers(serverIds: readonly ServerId[]): Promise<readonly ReachedPeer[]>;

  /**
   * Checks that a sequencer of this server could store entries on each of these peers. It contacts only
   * addresses from its own configuration, and changes nothing. A store without peers lacks this call.
   */
  probePeers?(serverIds: readonly ServerId[]): Promise<readonly ProbedPeer[]>;

  /**
   * Adopts the generation if it is greater than or equal to the current one. From then on, the server refuses
   * control calls with a lower generation. A store without a generation refuses this call, because only an
   * operator's `admit` can add it to the cluster.
   */
  adopt(generation: Generation): Promise<Answer<ServerStatus>>;

  /**
   * Gives a newly formatted store its first generation. `storeId` guards against admitting another disk. With
   * `clusterId`, the store also moves to that cluster, unless a client has ever relied on it.
   */
  admit(generation: Generation, storeId: StoreId, clusterId?: ClusterId): Promise<Answer<ServerStatus>>;

  /**
   * Records that the caller relies on this store. An operator who has inspected the store in order to retire
   * it must then inspect it again. A pledge is not a lock and is never released. It increments `pledged` in
   * the store's status, as each new loglet also does.
   */
  pledge(generation: Generation): Promise<Answer<ServerStatus>>;

  /**
   * Takes the store out of service permanently, after which it refuses every generation. `pledged` is the
   * value in the store's status when the decision was made. The store refuses if a client has come to rely on
   * it since then.
   */
  retire(generation: Generation, storeId: StoreId, pledged?: number): Promise<Answer<ServerStatus>>;

  /**
   * Streams everything that the store knows except the entries, for all logs or for one. With `checkMs`, the
   * store spends that long verifying the checksums of its entries, and reports how far it got in each loglet.
   */
  inventory(query?: InventoryQuery): AsyncIterable<InventoryItem>;

  /**
   * Writes the descriptor. The call is refused if this store is not in the nodeset, or holds a different
   * descriptor for the loglet. If a copy's descriptor was damaged, the call restores the descriptor and the
   * copy returns to its previous state.
   *
   * Only the loglet of a restore point may have `lost` entries, which the copy treats as in `provisionCopy`.
   */
  provision(
    generation: Generation,
    descriptor: Descriptor,
    lost?: readonly Span[],
  ): Promise<Answer<LogletState>>;

  /**
   * Creates an additional copy of a loglet whose end is final, on a store outside its nodeset. The copy
   * starts out sealed, closed and empty, and `repair` fills it starting at `from`. Entries below `from` are
   * no longer needed. A repeated call with a greater `from` moves the start there, unless the copy already
   * holds entries from that position on. If the loglet's stripes have separate nodesets, the copy holds the
   * given `stripe`.
   *
   * `lost` lists, in ascending order, the entries that no source can supply. The copy skips them, reports
   * them as damaged, and accepts them if they are found later.
   */
  provisionCopy(
    generation: Generation,
    copy: Omit<Frozen<JsonBody<'provisionCopy'>>, 'generation'>,
  ): Promise<Answer<LogletState>>;

  /** Allows the loglet to accept `store` calls on this server. */
  activate(generation: Generation, logletId: LogletId, chainVersion: number): Promise<Answer<LogletState>>;

  /** Permanently stops appends to these loglets on this server. */
  seal(generation: Generation, logletIds: readonly LogletId[]): Promise<SealedLoglet[]>;

  /** Records the loglet's final end, seals the loglet, and raises `knownCommitted` to that end. */
  close(generation: Generation, logletId: LogletId, close: CloseRecord): Promise<Answer<LogletState>>;

  /** Adds entries to a sealed copy, at its local tail. Never counts toward an acknowledgement. */
  repair(
    generation: Generation,
    logletId: LogletId,
    entries: readonly Entry[],
    options?: RepairOptions,
  ): Promise<Answer<LogletState>>;

  /** Records the log's trim point, then drops the data below it. */
  trim(generation: Generation, logId: LogId, trimPoint: Position): Promise<Answer<LogTrim>>;

  /**
   * Deletes this server's copy of an orphan, or of a segment below the trim point. The caller must have
   * proved that this is safe.
   */
  drop(generation: Generation, logletId: LogletId): Promise<Answer<null>>;

  /** Returns the states of these loglets. Each loglet that is not provisioned here gets its own refusal. */
  states(logletIds: readonly LogletId[]): Promise<SealedLoglet[]>;

  /** Returns the size that a `repair` of these entries has on the network. Only a remote server has this call. */
  measureRepair?(entries: readonly Entry[]): Promise<number>;

  /** Sends a request of this size, at most 512 KiB, that changes nothing. Only a remote server has this call. */
  sendPadding?(bytes: number): Promise<void>;

  /**
   * A cheap form of `states` for frequent polls. With the cursor of an earlier reply, it omits the loglets that
   * have not changed since then. A store that does not see all of its writes lacks this call.
   */
  tails?(logletIds: readonly LogletId[], since?: string): Promise<Tails>;

  /**
   * Stores consecutive entries. This is a data-plane call that only a sequencer sends, and `knownCommitted`
   * is the tail that the sequencer has acknowledged. `protocol.md` §3 gives the order of the checks.
   *
   * If several stripes share this store, each sequencer names its `stripe`. The store responds once the other
   * stripes have filled in the placeholders.
   */
  store(request: {
    readonly logletId: LogletId;
    readonly entries: readonly Entry[];
    readonly knownCommitted: Position;
    readonly stripe?: number;
  }): Promise<Answer<{ readonly localTail: Position }>>;

  /**
   * Reads the entries in [from, to) in ascending order, as many as fit in `maxBytes` but at least one.
   *
   * The server returns only positions below `knownCommitted` unless `uncommitted` is set. In that case, the
   * caller must not serve a position unless it has seen that position on a commit quorum.
   *
   * `givenUp` also returns entries beyond an end at which a loss was accepted. They belong to no log, and are
   * read only to be saved elsewhere.
   *
   * A copy that holds one stripe responds only if the request names that `stripe`, so that no caller can
   * mistake its placeholders for entries.
   */
  read(request: {
    readonly logletId: LogletId;
    readonly from: Position;
    readonly to: Position;
    readonly maxBytes?: number;
    readonly uncommitted?: boolean;
    readonly givenUp?: boolean;
    readonly stripe?: number;
  }): Promise<Answer<StoredEntries>>;

  /**
   * Reads the beginning of each range, like `read` with `uncommitted`. The result ends early once the reply is
   * full, and has no entries for a range that `read` would refuse.
   */
  readMany?(ranges: readonly LogletRange[]): Promise<StoredEntries[]>;

  /**
   * Returns a digest of the entries starting at `from`. Copies with the same entries return the same digest.
   * The call is refused whenever `read` with `uncommitted` would be, and if any of the entries is damaged.
   */
  digest(request: JsonBody<'digest'>): Promise<Answer<EntriesDigest>>;

  /**
   * Appends through the loglet's sequencer. It is not idempotent: after `outcomeUnknown`, the entries may or
   * may not be stored.
   *
   * With `part`, the call goes to the sequencer of one stripe, and carries only that stripe's payloads. The
   * batch is acknowledged once every stripe has acknowledged its part.
   */
  append(logletId: LogletId, payloads: readonly Uint8Array[], part?: StripePart): Promise<AppendOutcome>;

  /** Assigns consecutive positions in a striped loglet. A store that cannot host stripes lacks this call. */
  reserve?(logletId: LogletId, count: number): Promise<Answer<{ readonly from: Position }>>;

  /**
   * Returns the position after the last entry that the loglet's sequencer has acknowledged. For a striped
   * loglet, that is the first gap in any stripe, unless the call asks about one `stripe`.
   */
  acknowledgedTail(logletId: LogletId, stripe?: number): Promise<Answer<{ readonly tail: Position }>>;

  /**
   * Stops the sequencers of these loglets from sending entries to any store until `resume`, or for at most
   * `forMs`. Appends wait in the meantime. The call returns once all entries that were already sent are
   * acknowledged. It is refused if that takes longer than `forMs`, or if another pause is in effect. It
   * changes no store.
   */
  pause(pauseId: string, logletIds: readonly LogletId[], forMs: number): Promise<PausedLoglet[]>;

  /** Ends a pause. The call is refused for each loglet whose pause had already ended. */
  resume(pauseId: string, logletIds: readonly LogletId[]): Promise<PausedLoglet[]>;

  disconnect(): Promise<void>;
}

/** The data directory of a stopped LogServer, opened for reading. */
export interface StoppedServer {
  readonly dataDir: string;
  readonly serverId: ServerId;
  inventory(): AsyncIterable<InventoryItem>;
  readonly read: LogServer['read'];
}

export interface LogletRange extends Span {
  readonly logletId: LogletId;
}

export interface StoredEntries {
  readonly entries: readonly Entry[];
  readonly knownCommitted: Position;
}
