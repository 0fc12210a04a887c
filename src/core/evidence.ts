import { z } from 'zod';
import type { Span } from './archive.ts';
import type { Frozen, verdictSchema } from './codec/common.ts';
import type { Location } from './durability.ts';
import type { ClusterId, Interval, LogId, LogletId, Position, ServerId, StoreId } from './ids.ts';
import type { Chain } from './native/chain.ts';
import type { Generation } from './native/generation.ts';
import type { StoreKind } from './native/logletKinds.ts';
import type { DamagedRecord, LogletState, LogTrim, ServerStatus } from './native/logletState.ts';
import type { RegisterLimit } from './native/registerSize.ts';

/** Why this machine cannot use a running server. `reply` stands for an answer that it did not expect. */
export type AccessFailure = 'credentials' | 'tls' | 'reply';

/** A server that other servers can reach. */
export interface Sighting {
  readonly storeId: StoreId;
  readonly seenBy: readonly ServerId[];
}

/** What a server told us when it was asked for everything it knows. */
export type ServerAnswer =
  | {
      readonly kind: 'answered';
      readonly status: ServerStatus;
      /**
       * True if this was read from the data directory of a stopped server. It counts as evidence, but cannot
       * be fenced or sealed.
       */
      readonly offline: boolean;
      readonly trims: readonly LogTrim[];
      readonly loglets: readonly LogletState[];
      readonly damaged: readonly DamagedRecord[];
    }
  | {
      readonly kind: 'silent';
      readonly detail: string;
      readonly accessFailure?: AccessFailure;
      /**
       * Present if other servers can reach this one. Only an assessment asks them, and no proof depends on
       * it.
       */
      readonly sighting?: Sighting;
    }
  /** A formatted store without a generation. Its disk is new, so it holds nothing and proves nothing. */
  | { readonly kind: 'unadmitted'; readonly status: ServerStatus }
  | { readonly kind: 'other cluster'; readonly status: ServerStatus };

/** A known server: one that is configured, or that any evidence names. */
export interface ObservedServer {
  readonly serverId: ServerId;
  /** Where the server is today. Proofs are about the past, and use `pastLocations.ts` instead. */
  readonly location: Location;
  readonly configured: boolean;
  /** Absent for a LogServer. */
  readonly kind?: StoreKind;
  readonly answer: ServerAnswer;
}

/**
 * Reports whether a server is known to be running although this machine could not examine it. If `storeId` is
 * given, the server must also not be known to have a different disk.
 */
export function isRunningUnseen(server: ObservedServer | undefined, storeId?: StoreId): boolean {
  if (server?.answer.kind !== 'silent') return false;
  const { accessFailure, sighting } = server.answer;
  if (sighting === undefined) return accessFailure !== undefined;
  return storeId === undefined || sighting.storeId === storeId;
}

/**
 * A chain that was once read from the register. It comes from a snapshot, a client's cache or a surviving
 * MetaStore member.
 */
export interface ChainEvidence {
  readonly source: 'snapshot' | 'cache' | 'metastore' | 'register';
  /** Where the chain was found, for display. */
  readonly name: string;
  readonly chain: Chain;
  /** When a snapshot was taken, by its writer's clock. It is informational, and no decision depends on it. */
  readonly takenAt?: number;
}

/** Evidence that was found and is not used, and why. */
export interface RejectedEvidence {
  readonly source: ChainEvidence['source'] | 'descriptor' | 'object';
  readonly name: string;
  readonly problem: string;
}

export interface RepositoryEvidence {
  readonly repositoryId: string;
  /**
   * True if a probe of this very location showed that it is complete, is strongly consistent and enforces
   * put-if-absent.
   */
  readonly canFence: boolean;
  /**
   * The reason why the repository is readable but not writable: it is full, or this account has read-only
   * access.
   */
  readonly readOnly?: string;
  /** Present if it rejects writes because it is full or over its quota. */
  readonly isFull?: true;
  readonly greatestClaim?: Generation;
  /** Only objects signed by a trusted key are read from the repository. */
  readonly isSigned?: true;
}

/** The entries of one loglet in the repository, judging by the names of its objects. */
export interface BackedUpLoglet {
  readonly logId: LogId;
  readonly logletId: LogletId;
  /** The position after the last entry. Every position below it was committed. */
  readonly to: Position;
  /** Whether a manifest declares the segment complete. */
  readonly hasManifest: boolean;
}

/** The state of the objects from which a restored segment is read. */
export interface ObservedArchive {
  readonly logletId: LogletId;
  /** The positions in objects that exist, and that are not known to be damaged. */
  readonly spans: readonly Span[];
  /** The reason why the repository could not be examined. It may still hold the entries. */
  readonly unreachable?: string;
}

/**
 * Everything that is known about a cluster at one moment. It is plain data, and planning is a function of it.
 */
export interface Observation {
  readonly clusterId: ClusterId;
  readonly servers: readonly ObservedServer[];
  readonly chains: readonly ChainEvidence[];
  readonly rejected: readonly RejectedEvidence[];
  readonly repository?: RepositoryEvidence;
  /** Listed before the servers were asked, so a loglet that ends below its backup has lost entries. */
  readonly backedUp?: readonly BackedUpLoglet[];
  /** For a log that survives only in the repository, where it begins without the trims that may follow its backup. */
  readonly restorable?: readonly { readonly logId: LogId; readonly from: Position }[];
  /** The archives that the chains name. An archive that is not listed here counts as no copy. */
  readonly archives?: readonly ObservedArchive[];
  /**
   * The highest generation number that a recovery has taken in the repository. No other recovery may use it,
   * regardless of what else is readable there.
   */
  readonly numberTaken?: number;
  /** What the target register of each log holds; a log that is absent here has an empty register. */
  readonly registers: readonly { readonly logId: LogId; readonly chain: Chain }[];
  /** False when the target MetaStore did not answer. */
  readonly registerReadable: boolean;
  /** The size limit of the target MetaStore, if it has one. */
  readonly registerLimit?: RegisterLimit;
}

/** A copy of a loglet on one of the stores that answered. */
export interface Copy {
  readonly serverId: ServerId;
  readonly storeId: StoreId;
  readonly offline: boolean;
  /** The store is retired. It reports what it holds, but serves no entries and performs no operations. */
  readonly retired?: true;
  readonly state: LogletState;
}

export function isWithin(intervals: readonly Interval[], position: Position): boolean {
  return intervals.some(({ from, to }) => from <= position && (to === undefined || position < to));
}

/**
 * The sources of evidence that an operator named in addition to the live servers. They are saved with the
 * plan, so that the apply reads the same sources again, on this machine or another.
 */
export const evidenceOptionsSchema = z.strictObject({
  /** If false, the repository is not read. */
  useRepository: z.boolean(),
  /** The ids of snapshots to read in addition to the newest ones. */
  backups: z.array(z.string().max(1024)),
  caches: z.array(z.string().max(4096)),
  metaStores: z.array(z.string().max(4096)),
  dataDirs: z.array(z.string().max(4096)),
  /** A MetaStore to use instead of the configured one. */
  into: z.string().max(4096).exactOptional(),
});
export type EvidenceOptions = Frozen<z.infer<typeof evidenceOptionsSchema>>;

export const NO_EVIDENCE: EvidenceOptions = {
  useRepository: true,
  backups: [],
  caches: [],
  metaStores: [],
  dataDirs: [],
};

/** The copies of loglets on all servers that answered. */
export function listLoglets({ servers }: Pick<Observation, 'servers'>): LogletState[] {
  return servers.flatMap(({ answer }) => (answer.kind === 'answered' ? answer.loglets : []));
}

/** How well the evidence supports a rebuilt log. */
export type Verdict = z.infer<typeof verdictSchema>;

export function decideVerdict(problems: readonly { readonly weighs: string }[]): Verdict {
  if (problems.some((problem) => problem.weighs === 'contradiction')) return 'contradiction';
  return problems.length > 0 ? 'unproven' : 'proven';
}
