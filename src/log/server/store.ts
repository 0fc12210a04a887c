import type { Entry } from '../../core/chain.ts';
import type { Descriptor } from '../../core/descriptor.ts';
import { isPortError } from '../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../core/ids.ts';
import type { LogletState, LogTrim, Room, ServerStatus } from '../../core/logletState.ts';
import { isOwn, placeholder } from '../../core/stripes.ts';

/** A store's record of itself, first written when the store is formatted. */
export interface ServerRecord extends Omit<ServerStatus, 'incarnation' | 'software' | 'room'> {
  /** The copy number under which the next provisioned copy will store its entries. */
  readonly nextCopy: number;
}

/**
 * The record of one loglet's copy, without the descriptor, which is large and immutable. Entries are keyed by `copy`, a
 * number that is never reused, so deleting a dropped copy's entries in the background cannot affect a later copy.
 */
export interface LogletRecord extends Omit<LogletState, 'descriptor' | 'checkedTo'> {
  readonly logletId: LogletId;
  readonly logId: LogId;
  readonly copy: number;
  readonly start: Position;
}

/** One change to the store. The changes of a batch are applied atomically. */
export type Write =
  | { readonly write: 'server'; readonly record: ServerRecord }
  | { readonly write: 'trim'; readonly trim: LogTrim }
  | { readonly write: 'descriptor'; readonly descriptor: Descriptor }
  | { readonly write: 'loglet'; readonly record: LogletRecord }
  | { readonly write: 'entry'; readonly copy: number; readonly entry: Entry }
  | { readonly write: 'forget'; readonly logletId: LogletId; readonly logId: LogId }
  /** Entries that are no longer referenced. They may be deleted later, a few at a time. */
  | {
      readonly write: 'discard';
      readonly copy: number;
      readonly from: Position;
      readonly to: Position;
    };

/** Synchronous look-ups. Throws `PortError` `corrupt` for a record that fails its checksum. */
export interface View {
  server(): ServerRecord;
  trim(logId: LogId): LogTrim | undefined;
  loglet(logletId: LogletId): LogletRecord | undefined;
  descriptor(logletId: LogletId): Descriptor | undefined;
  logletsOf(logId: LogId): Iterable<LogletId>;
  /** Returns the entry unverified. The caller must check `crc` against the payload. */
  entry(copy: number, position: Position): Entry | undefined;
}

/** A record, plus the position up to which its entries were just verified against their checksums. */
export type CheckedRecord = LogletRecord & Pick<LogletState, 'checkedTo'>;

/** The storage of a LogServer. Its view shows only committed, durable data, so a reply may rely on it. */
export interface LogStore extends View {
  /**
   * Applies the writes atomically, and resolves once they are durable. Throws `StoreFullError` if there is no room, in
   * which case nothing was written. After any other error the store must not be used again, because it is unknown what
   * was written.
   */
  commit(writes: readonly Write[]): Promise<void>;

  /** The stored bytes of a descriptor's JSON. They are canonical unless an older version wrote them. */
  descriptorBytes(logletId: LogletId): Uint8Array | undefined;

  /** Loglet ids in ascending order, after the one given. */
  logletIds(query: { readonly after?: LogletId; readonly limit: number; readonly logId?: LogId }): LogletId[];

  /** Log ids that have a trim point, in ascending order, after the one given. */
  trimmedLogs(query: { readonly after?: LogId; readonly limit: number }): LogId[];

  /** Evaluated on every call, because entries may have been trimmed or the disk enlarged. */
  room(): Room | undefined;

  close(): Promise<void>;
}

/** There is no room for a batch, and none of it was written. Reads still work, as do commits that need no new space. */
export class StoreFullError extends Error {
  constructor(detail: string) {
    super(detail);
    this.name = 'StoreFullError';
  }
}

/** Returns an entry of a copy, unverified. In a copy of one stripe, the other stripes' positions are placeholders. */
export function entryOf(
  view: Pick<View, 'entry'>,
  held: LogletRecord,
  position: Position,
): Entry | undefined {
  return isOwn(position, held.start, held.stripe) ? view.entry(held.copy, position) : placeholder(position);
}

/** Runs a synchronous look-up, and returns `undefined` if the record is damaged. */
export function ignoreCorruption<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (isPortError(error, 'corrupt')) return undefined;
    throw error;
  }
}
