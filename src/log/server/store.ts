import type { Entry } from '../../core/chain.ts';
import type { Descriptor } from '../../core/descriptor.ts';
import { isPortError } from '../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../core/ids.ts';
import type { LogletState, LogTrim, Room, ServerStatus } from '../../core/logletState.ts';

/** What a store knows about itself. Written when it is formatted. */
export interface ServerRecord extends Omit<ServerStatus, 'incarnation' | 'software' | 'room'> {
  /** The number that the next provisioned copy keeps its entries under. */
  readonly nextCopy: number;
}

/**
 * One loglet's copy, without its descriptor: that one is large and never changes. Entries lie under `copy`, a number
 * never used twice, so that deleting a dropped copy's entries in the background cannot touch a later copy's.
 */
export interface LogletRecord extends Omit<LogletState, 'descriptor' | 'checkedTo'> {
  readonly logletId: LogletId;
  readonly logId: LogId;
  readonly copy: number;
  readonly start: Position;
}

/** One change to the store. Those of a batch happen together or not at all. */
export type Write =
  | { readonly write: 'server'; readonly record: ServerRecord }
  | { readonly write: 'trim'; readonly trim: LogTrim }
  | { readonly write: 'descriptor'; readonly descriptor: Descriptor }
  | { readonly write: 'loglet'; readonly record: LogletRecord }
  | { readonly write: 'entry'; readonly copy: number; readonly entry: Entry }
  | { readonly write: 'forget'; readonly logletId: LogletId; readonly logId: LogId }
  /** Entries that nothing refers to any more. May be deleted later, a few at a time. */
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
  /** As stored: the caller compares `crc` with the payload. */
  entry(copy: number, position: Position): Entry | undefined;
}

/** A record, and how far the entries that it stands for were just held against their checksums. */
export type CheckedRecord = LogletRecord & Pick<LogletState, 'checkedTo'>;

/**
 * Where a LogServer keeps everything. The view shows committed data only, and what it shows is durable: a reply may
 * rest on it.
 */
export interface LogStore extends View {
  /**
   * Atomic; durable when it resolves. Throws `StoreFullError` when there is no room: then nothing was written. After
   * any other error the store must not be used again: it is not known what was written.
   */
  commit(writes: readonly Write[]): Promise<void>;

  /** The bytes of a descriptor's JSON, as stored; canonical but where an older version wrote them. */
  descriptorBytes(logletId: LogletId): Uint8Array | undefined;

  /** Loglet ids in ascending order, after the one given. */
  logletIds(query: { readonly after?: LogletId; readonly limit: number; readonly logId?: LogId }): LogletId[];

  /** Log ids that have a trim point, in ascending order, after the one given. */
  trimmedLogs(query: { readonly after?: LogId; readonly limit: number }): LogId[];

  /** Looked at anew each time: entries may have been trimmed, or a disk have grown. */
  room(): Room | undefined;

  close(): Promise<void>;
}

/** No room for a batch. Nothing of it was written; reads go on, and so do commits that need no new room. */
export class StoreFullError extends Error {
  constructor(detail: string) {
    super(detail);
    this.name = 'StoreFullError';
  }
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
