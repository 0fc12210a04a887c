// The public API of the `vlog-dr` package. This file imports nothing, because the package's type declarations
// and docs/reference/library.md are generated from it.

export interface ConnectOptions {
  /** The path of the configuration file. By default it is found as the `vlog-dr` command finds it. */
  readonly config?: string;
  /** The name of the cluster, if the file describes several. */
  readonly cluster?: string;
  /**
   * Called with problems that do not fail a call, such as an unreachable repository or a chain that cannot be
   * cached.
   */
  readonly onWarning?: (message: string) => void;
}

/**
 * Reads the configuration. It does not contact the cluster, so connection errors appear at the first call.
 * The host needs the repository's keys and credentials only if `repository.mode` is `required`.
 */
export declare function connect(options?: ConnectOptions): Promise<Cluster>;

export interface Cluster extends AsyncDisposable {
  /**
   * Returns a client for one log. Keep and reuse it: the entries of one client appear in the log in the order
   * of its calls.
   */
  log(name: string): Log;
  /**
   * Creates a log. Fails if the cluster has any trace of a log with that name. While the cluster is being
   * restored, it throws `E_RESTORING`, and so does a log that is not open yet. Such a call can be retried.
   * A host without access to the repository cannot create the cluster's first log.
   */
  createLog(name: string): Promise<Log>;
  /** Waits for pending calls, and ends all followers. Later calls are refused. */
  close(): Promise<void>;
}

export interface Entry {
  readonly position: bigint;
  readonly payload: Uint8Array;
}

export interface ReadEntry extends Entry {
  /**
   * Identifies this entry and the history before it. Save it together with the application's state, and pass it
   * as `after` to continue. It is opaque ASCII text of less than 4 KiB, and is valid on any machine.
   */
  readonly cursor: string;
}

export interface ReadOptions {
  /**
   * The `cursor` of the last entry that the application has applied. Reading continues after that entry, or at
   * `from` if that is given too, which must not be lower.
   */
  readonly after?: string | undefined;
  /** The first position to read. Defaults to the first entry that has not been trimmed. */
  readonly from?: bigint;
  /** The position at which to stop, exclusive. Defaults to the end of the log. */
  readonly to?: bigint;
}

export interface FollowOptions {
  /**
   * The `cursor` of the last entry that the application has applied. Reading continues after that entry, or at
   * `from` if that is given too, which must not be lower.
   */
  readonly after?: string | undefined;
  /** The first position to read. Defaults to the first entry that has not been trimmed. */
  readonly from?: bigint;
  /** Ends the iteration without an error. */
  readonly signal?: AbortSignal;
}

export interface ReconfigureOptions {
  /**
   * The kind of the new loglet. By default the log keeps its kind. `zookeeper` fails unless the last loglet
   * was created with the ensemble in the configuration. If it was not, first reconfigure without options.
   */
  readonly kind?: 'native' | 'striped' | 'zookeeper';
  /** The servers of the new loglet. By default the configured policy chooses them. */
  readonly servers?: readonly string[];
  /** Servers that the new loglet must not use. */
  readonly exclude?: readonly string[];
}

export interface Log {
  readonly name: string;
  /**
   * Resolves with the entry's position once it is durable. Appends continue while the MetaStore is down, and
   * when servers fail. After `E_APPEND_FAILED` the entry is certainly not in the log. After
   * `E_OUTCOME_UNKNOWN` it may be, so a retry can duplicate it. After `E_WRONG_CLUSTER`, a retry cannot
   * succeed until the client connects with the right configuration.
   */
  append(entry: Uint8Array | string): Promise<bigint>;
  /**
   * Yields entries in order and without gaps, up to the current end of the log. Throws `E_UNREACHABLE` if
   * unreachable servers may have more entries. An entry that has been returned disappears only if an operator
   * accepts its loss. A read that continues after such an entry throws `E_READER_DIVERGED`, whose
   * `context.position` is the first position that differs. On a host without access to the repository, a restored
   * entry that no server has yet causes `E_REPOSITORY_UNAVAILABLE`, and the read can be retried. It can also be
   * retried after `E_RESTORING`.
   */
  read(options?: ReadOptions): AsyncIterable<ReadEntry>;
  /**
   * Like `read`, but then waits for new entries until the signal is aborted. On a host without access to the
   * repository, it also waits for restored entries to reach the servers.
   */
  follow(options?: FollowOptions): AsyncIterable<ReadEntry>;
  /**
   * Returns the position after the last entry. Every entry that was acknowledged before the call is below it.
   */
  checkTail(): Promise<bigint>;
  /** Permanently deletes all entries below a position. It first waits up to ten seconds for a follower to archive them. */
  trim(before: bigint): Promise<void>;
  /**
   * Seals the last loglet and continues in a new one, for example to leave a slow server. Appends wait in the
   * meantime.
   */
  reconfigure(options?: ReconfigureOptions): Promise<void>;
}

/**
 * The error that any call may throw. The meaning of a `code` never changes; docs/reference/errors.md lists them all.
 */
export interface LogError extends Error {
  readonly code: string;
  /** The suggested next step. */
  readonly hint: string;
  /** Details for programs. */
  readonly context: Readonly<Record<string, unknown>>;
}
