import { crc32c } from '../../core/codec/common.ts';
import { PortError } from '../../core/errors.ts';
import type { ClusterId, LogId, LogletId, Position } from '../../core/ids.ts';
import type { Entry } from '../../core/native/chain.ts';
import type { Descriptor } from '../../core/native/descriptor.ts';
import type { LogletState, LogTrim, Room, ServerStatus } from '../../core/native/logletState.ts';
import { isOwn, placeholder } from '../../core/native/stripes.ts';

/** A store's record of itself, first written when the store is formatted. */
export interface ServerRecord extends Omit<ServerStatus, 'incarnation' | 'software' | 'room'> {
  /** The copy number under which the next provisioned copy will store its entries. */
  readonly nextCopy: number;
  /** The ids that the store had before a restore gave it its current one. Its server may still be started with them. */
  readonly formerClusterIds?: readonly ClusterId[];
}

/**
 * The record of one loglet's copy, without the descriptor, which is large and immutable. Entries are keyed by
 * `copy`, a number that is never reused, so deleting a dropped copy's entries in the background cannot affect
 * a later copy.
 */
export interface LogletRecord extends Omit<LogletState, 'descriptor' | 'checkedTo'> {
  readonly logletId: LogletId;
  readonly logId: LogId;
  readonly copy: number;
  readonly start: Position;
  /**
   * Set if the copy was open when the store lost its journal. Its entries are valid, but it may have
   * acknowledged more of them, and it may have been activated. A partial copy is sealed and not closed.
   */
  readonly partial?: true;
}

/**
 * A store throws this instead of returning the record of a partial copy. The copy therefore counts as damaged,
 * and toward no quorum, for every caller that does not handle this error.
 */
export class PartialCopyError extends PortError {
  readonly record: LogletRecord;

  constructor(record: LogletRecord) {
    super('corrupt', {
      subject: `loglet ${record.logletId}`,
      message: `its entries from position ${record.localTail} on, if any, were lost with the store's journal`,
    });
    this.record = record;
  }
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
   * Applies the writes atomically, and resolves once they are durable. Throws `StoreFullError` if there is no
   * room, in which case nothing was written. After any other error the store must not be used again, because
   * it is unknown what was written.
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

/**
 * There is no room for a batch, and none of it was written. Reads still work, as do commits that need no new
 * space.
 */
export class StoreFullError extends Error {
  override readonly name = 'StoreFullError';
}

/**
 * Returns an entry of a copy, or `undefined` if it is missing or fails its checksum. In a copy of one stripe,
 * the other stripes' positions are placeholders.
 */
export function intactEntry(view: View, held: LogletRecord, position: Position): Entry | undefined {
  if (!isOwn(position, held.start, held.stripe)) return placeholder(position);
  const entry = view.entry(held.copy, position);
  return entry !== undefined && crc32c(entry.payload) === entry.crc ? entry : undefined;
}

const PAGE = 256;

/** Yields all ids of a listing. It reads in pages, so that memory use stays bounded for any number of ids. */
export function* paged<Id>(list: (page: { after?: Id; limit: number }) => Id[]): Iterable<Id> {
  for (let ids = list({ limit: PAGE }); ; ) {
    yield* ids;
    const after = ids[PAGE - 1];
    if (after === undefined) return;
    ids = list({ after, limit: PAGE });
  }
}
