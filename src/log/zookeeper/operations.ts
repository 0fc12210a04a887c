/** The metadata of a znode. The fields have ZooKeeper's own names. */
export interface ZnodeStat {
  /** The number of writes to the data. It restarts at 0 if the znode is deleted and created again. */
  readonly version: number;
  /** The transaction that last wrote the data. */
  readonly mzxid: bigint;
  /** The transaction that last changed the list of children. */
  readonly pzxid: bigint;
  /** The time of the last write by the leader's clock, in milliseconds since 1970. */
  readonly mtime: number;
  readonly dataLength: number;
}

/** One operation of a transaction. Without a `version`, it accepts any version of an existing znode. */
export type Operation =
  | {
      readonly type: 'create';
      readonly path: string;
      readonly data?: Uint8Array | undefined;
      /**
       * If true, every user may list the znode and create children, in addition to the creator's full access.
       */
      readonly isShared?: boolean;
    }
  | {
      readonly type: 'set';
      readonly path: string;
      readonly data: Uint8Array;
      readonly version?: number | undefined;
    }
  | { readonly type: 'delete' | 'check'; readonly path: string; readonly version?: number | undefined };

/** Why ZooKeeper rejected an operation. For `create`, `noNode` means that the parent is missing. */
export type Rejection = 'noNode' | 'nodeExists' | 'badVersion' | 'notEmpty';

export type WriteOutcome =
  /** `stats` has one element for each operation, which is defined only for `set`. */
  | { readonly ok: true; readonly stats: readonly (ZnodeStat | undefined)[] }
  /** Nothing was written. `index` is the first operation that failed. */
  | { readonly ok: false; readonly reason: Rejection; readonly index: number };

/** The servers add headers to a request when they replicate it. */
export const REPLICATION_BYTES = 1024;

/**
 * The largest request that is sent. A server drops the connection instead of returning an error if a request
 * exceeds `jute.maxbuffer`, which is 1 MiB minus one byte by default.
 */
export const MAX_REQUEST_BYTES: number = 1024 * 1024 - REPLICATION_BYTES;

/** An upper bound for the header, lengths, flags and ACL of one operation. */
const OPERATION_OVERHEAD = 128;

/**
 * Returns an upper bound for the bytes that an operation adds to a request, if paths are relative to `root`.
 */
export function operationBytes(operation: Operation, root: string): number {
  const data = 'data' in operation ? (operation.data?.byteLength ?? 0) : 0;
  return OPERATION_OVERHEAD + Buffer.byteLength(root + operation.path) + data;
}
