import type { z } from 'zod';
import type { Span } from '../core/archive.ts';
import type { Entry } from '../core/chain.ts';
import type { Frozen } from '../core/codec/common.ts';
import type { Descriptor } from '../core/descriptor.ts';
import type { Generation } from '../core/generation.ts';
import type { LogId, LogletId, Position, ServerId, StoreId } from '../core/ids.ts';
import type { CloseRecord, LogletState, LogTrim, ServerStatus } from '../core/logletState.ts';
import type {
  appendOutcomeSchema,
  inventoryItemSchema,
  JsonReply,
  pausedLogletSchema,
  refusalSchema,
  sealedLogletSchema,
} from './wire/logServer.ts';

/** Why a server said no. A refusal is an answer: it was certainly not done, and it says what is true instead. */
export type Refusal = Frozen<z.infer<typeof refusalSchema>>;

export type Answer<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly refusal: Refusal };

/** One line of an inventory. The first is always `server`, the last always `end`: a cut stream is noticed. */
export type InventoryItem = Frozen<z.infer<typeof inventoryItemSchema>>;
/** What became of one loglet in a `seal` of many. */
export type SealedLoglet = Frozen<z.infer<typeof sealedLogletSchema>>;
/** What became of one loglet in a `pause` or `resume` of many. */
export type PausedLoglet = Frozen<z.infer<typeof pausedLogletSchema>>;
/** Of consecutive entries. */
export type EntriesDigest = JsonReply<'digest'>;
/** A server that another server could reach. */
export type ReachedPeer = JsonReply<'reachPeers'>['peers'][number];
/** What became of an append that reached the sequencer. Positions are consecutive from `from`. */
export type AppendOutcome = Frozen<z.infer<typeof appendOutcomeSchema>>;

/**
 * One LogServer. Every call that changes control state carries the caller's generation: the server answers
 * `staleGeneration` below its own, and adopts a greater one durably before it obeys. All calls are idempotent but
 * `append`. Everything acknowledged is durable. Every call may throw `PortError`; after `outcomeUnknown` the same
 * call may be sent again (but `append`).
 */
export interface LogServer {
  readonly serverId: ServerId;

  /** Answered by every store, also one without a generation. */
  status(): Promise<ServerStatus>;

  /** Which of these peers this server can reach. It contacts only addresses from its own configuration. */
  reachPeers(serverIds: readonly ServerId[]): Promise<readonly ReachedPeer[]>;

  /**
   * Takes the generation if it is greater than the one held (or the same). From then on control calls of smaller
   * ones are refused. A store without a generation refuses: only an operator's `admit` brings it in.
   */
  adopt(generation: Generation): Promise<Answer<ServerStatus>>;

  /** Gives a newly formatted store its first generation. `storeId` guards against admitting another disk. */
  admit(generation: Generation, storeId: StoreId): Promise<Answer<ServerStatus>>;

  /**
   * Promises to stay: whoever looked at this store before, in order to retire it, must look again. Not a lock, and never
   * taken back: `pledged` of its status goes up, as it does with each loglet the store is given.
   */
  pledge(generation: Generation): Promise<Answer<ServerStatus>>;

  /**
   * Takes the store out of service for good: afterwards it refuses every generation. `pledged`: as its status said when
   * that was decided; a store on which somebody has come to rely since refuses.
   */
  retire(generation: Generation, storeId: StoreId, pledged?: number): Promise<Answer<ServerStatus>>;

  /**
   * Everything the store knows, but entries; of one log if given. Streamed. With `checkMs` it reads its entries for so
   * long, and says of each loglet up to where they were held against their checksums.
   */
  inventory(query?: { readonly logId?: LogId; readonly checkMs?: number }): AsyncIterable<InventoryItem>;

  /**
   * Writes the descriptor. Refused when this store is not in its nodeset, or holds another one for that loglet. A copy whose
   * descriptor was damaged gets it back, and is then what it was.
   */
  provision(generation: Generation, descriptor: Descriptor): Promise<Answer<LogletState>>;

  /**
   * Begins a later copy: of a loglet whose end is final, on a store that is not in its nodeset. It is sealed and closed
   * from the start, and holds nothing: `repair` fills it from `from` on. What is below, nobody needs any more. Again with
   * a greater `from` it begins there, unless it holds entries from there on already. `lost`: what nobody can give, ascending. The copy
   * goes on without them, lists them as damaged, and takes them when they are found.
   */
  provisionCopy(
    generation: Generation,
    copy: {
      readonly descriptor: Descriptor;
      readonly close: CloseRecord;
      readonly from: Position;
      readonly lost?: readonly Span[];
    },
  ): Promise<Answer<LogletState>>;

  /** From now on the loglet takes `store` here. */
  activate(generation: Generation, logletId: LogletId, chainVersion: number): Promise<Answer<LogletState>>;

  /** Ends appends to these loglets here, for good. */
  seal(generation: Generation, logletIds: readonly LogletId[]): Promise<SealedLoglet[]>;

  /** Records the final end; seals too, and raises `knownCommitted` to it. */
  close(generation: Generation, logletId: LogletId, close: CloseRecord): Promise<Answer<LogletState>>;

  /** Adds entries to a sealed copy, at its local tail. Never counts toward an acknowledgement. */
  repair(generation: Generation, logletId: LogletId, entries: readonly Entry[]): Promise<Answer<LogletState>>;

  /** Records the log's trim point, then drops the data below it. */
  trim(generation: Generation, logId: LogId, trimPoint: Position): Promise<Answer<LogTrim>>;

  /** Deletes a loglet here: an orphan, or a segment below the trim point. The caller has proved that it may. */
  drop(generation: Generation, logletId: LogletId): Promise<Answer<null>>;

  /** The states of these loglets; those not provisioned here are refused one by one. */
  states(logletIds: readonly LogletId[]): Promise<SealedLoglet[]>;

  /**
   * Data plane; sent by a sequencer only. Entries are consecutive; `knownCommitted` is what it has acknowledged.
   * The order of checks is `protocol.md` §3.
   */
  store(request: {
    readonly logletId: LogletId;
    readonly entries: readonly Entry[];
    readonly knownCommitted: Position;
  }): Promise<Answer<{ readonly localTail: Position }>>;

  /**
   * Entries in [from, to), as many as fit in `maxBytes` (at least one), ascending. Serves positions below
   * `knownCommitted` only, unless `uncommitted` is set: then the caller must itself have seen the position on a
   * commit quorum, or must not serve it. `givenUp`: also what lies behind an end at which a loss was accepted. It is in no
   * log, and read only to be kept elsewhere.
   */
  read(request: {
    readonly logletId: LogletId;
    readonly from: Position;
    readonly to: Position;
    readonly maxBytes?: number;
    readonly uncommitted?: boolean;
    readonly givenUp?: boolean;
  }): Promise<Answer<{ readonly entries: readonly Entry[]; readonly knownCommitted: Position }>>;

  /**
   * Reads entries from `from` on and tells them by their digest. Copies that hold the same give the same answer. Refused
   * where `read` with `uncommitted` is, and when any of them is damaged.
   */
  digest(request: {
    readonly logletId: LogletId;
    readonly from: Position;
    readonly to: Position;
  }): Promise<Answer<EntriesDigest>>;

  /** To the sequencer of the loglet. Not idempotent: after `outcomeUnknown` the entries may or may not be stored. */
  append(logletId: LogletId, payloads: readonly Uint8Array[]): Promise<AppendOutcome>;

  /** What the loglet's sequencer has acknowledged, exclusive. */
  acknowledgedTail(logletId: LogletId): Promise<Answer<{ readonly tail: Position }>>;

  /**
   * The sequencers of these loglets send no further entries to any store, until `resume`, for `forMs` at most. Appends wait meanwhile.
   * Answered once all that was sent before is acknowledged; refused where that takes longer, or another pause lasts. Changes no store.
   */
  pause(pauseId: string, logletIds: readonly LogletId[], forMs: number): Promise<PausedLoglet[]>;

  /** Ends a pause. Refused, loglet by loglet, where it had ended before. */
  resume(pauseId: string, logletIds: readonly LogletId[]): Promise<PausedLoglet[]>;

  disconnect(): Promise<void>;
}

/** The data directory of a LogServer that does not run, open for reading. */
export interface StoppedServer {
  readonly dataDir: string;
  readonly serverId: ServerId;
  inventory(): AsyncIterable<InventoryItem>;
  readonly read: LogServer['read'];
}
