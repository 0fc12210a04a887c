import type { Durability, SuccessorRule } from '../../core/durability.ts';
import type { LogId, LogletId, ServerId } from '../../core/ids.ts';
import type { Chain, SnapshotPolicy } from '../../core/native/chain.ts';
import type { LogArchive } from '../../repository/native/data/logArchive.ts';
import type { EnsureOptions } from '../../repository/native/snapshots/write.ts';
import type { NoAccess } from '../../repository/optionalAccess.ts';
import type { Repository } from '../../repository/repository.ts';
import type { Clock, Random, Reporter } from '../../system/ports.ts';
import { backOffMs, jitter } from '../../system/retry.ts';
import type { LogServer } from '../logServer.ts';
import type { MetaStore } from '../metaStore.ts';
import type { ChainView } from './chainView.ts';

/** The state and dependencies that all parts of one log's client share. */
export interface LogContext {
  readonly logId: LogId;
  readonly metaStore: MetaStore;
  /** Every server of the cluster, by the name that descriptors use. */
  readonly logServers: ReadonlyMap<ServerId, LogServer>;
  /** Absent if there is no repository. A log that requires snapshots then cannot be reconfigured. */
  readonly snapshots?: LogSnapshots;
  /** The source for reading segments whose servers are lost. */
  readonly archive?: LogArchive;
  readonly clock: Clock;
  readonly random: Random;
  readonly reporter: Reporter;
  readonly policy: LogletPolicy;
  readonly patience: Patience;
  readonly view: ChainView;
  /** The loglets that were seen active on a commit quorum. Once that is true of a loglet, it stays true. */
  readonly knownActive: Set<LogletId>;
}

/** The policy for the loglets that this client creates. */
export interface LogletPolicy {
  readonly durability: Durability;
  /** The desired size of a nodeset. It may be smaller if too few servers are live and the rules allow it. */
  readonly nodesetSize: number;
  /** The rules that constrain the successor of a loglet that this client creates. */
  readonly nextRules: readonly SuccessorRule[];
  /** The snapshot policy that governs the activation of that successor. */
  readonly snapshots: SnapshotPolicy;
  /** True if this client cannot read the repository's identity. A new loglet then keeps its log's policy. */
  readonly inheritsSnapshots?: boolean;
  /** Called when a snapshot is left to the follower, because this host has no access to the repository. */
  readonly onNoAccess?: (error: NoAccess) => void;
  /**
   * Refreshes the policy before a loglet is created. Clients are long-lived, and the repository may have been
   * unavailable when this one connected.
   */
  readonly renew?: () => Promise<void>;
  /**
   * Runs the write of a snapshot that is not required, and limits its wait for a throttling store. The log may
   * be sealed in the meantime.
   */
  readonly withoutWaiting?: (write: () => Promise<void>) => Promise<void>;
}

/** The client's timeouts and retry delay, in milliseconds. */
export interface Patience {
  /** An append gives up if it is neither acknowledged nor permanently refused within this time. */
  readonly appendTimeoutMs: number;
  /** A sequencer that does not respond for this long is suspected of having failed. */
  readonly suspectMs: number;
  /** The initial delay between retries. It doubles up to sixteen times this value, with jitter. */
  readonly retryMs: number;
  /** How long to keep trying to learn the outcome of a compare-and-set that got no response. */
  readonly installTimeoutMs: number;
}

export const DEFAULT_PATIENCE: Patience = {
  appendTimeoutMs: 30_000,
  suspectMs: 3_000,
  retryMs: 50,
  installTimeoutMs: 30_000,
};

/** The repository operations that a log's client needs. */
export interface LogSnapshots {
  readonly repository: Pick<Repository, 'url'>;
  /** The id of the repository. Snapshots must be written to the repository that the descriptor names. */
  repositoryId(): Promise<string | undefined>;
  /**
   * Resolves when this chain version is in the repository, after every lower version of its generation. It is
   * idempotent. Throws `E_FENCED` if a recovery has occupied the snapshot's key.
   */
  ensureSnapshot(chain: Chain, options: EnsureOptions): Promise<unknown>;
  /**
   * Whether the repository has a snapshot of this log. If it has, an empty register means that the register
   * was lost.
   */
  knows(logId: LogId): Promise<boolean>;
}

const LONGEST_PAUSE_FACTOR = 16;

/** Sleeps before a retry, with exponential backoff and jitter. */
export async function pause({ clock, random, patience }: LogContext, tries: number): Promise<void> {
  const backOff = { firstMs: patience.retryMs, mostMs: LONGEST_PAUSE_FACTOR * patience.retryMs };
  await clock.sleep(jitter(random, backOffMs(backOff, tries)));
}
