import { z } from 'zod';
import type { Chain } from './chain.ts';
import type { Frozen } from './codec/common.ts';
import type { Location } from './durability.ts';
import type { Generation } from './generation.ts';
import type { ClusterId, LogId, Position, ServerId, StoreId } from './ids.ts';
import type { DamagedRecord, LogletState, LogTrim, ServerStatus } from './logletState.ts';

export type AccessFailure = 'credentials' | 'tls';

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
      /** Read from the data directory of a stopped server: evidence, but it can be neither fenced nor sealed. */
      readonly offline: boolean;
      readonly trims: readonly LogTrim[];
      readonly loglets: readonly LogletState[];
      readonly damaged: readonly DamagedRecord[];
    }
  | {
      readonly kind: 'silent';
      readonly detail: string;
      /** The server is running, but it rejected our credentials, or the TLS handshake failed. */
      readonly accessFailure?: AccessFailure;
      /** Other servers can reach it. Only an assessment asks them; no proof rests on this. */
      readonly sighting?: Sighting;
    }
  /** A formatted store without a generation: its disk is new, it knows nothing and proves nothing. */
  | { readonly kind: 'unadmitted'; readonly status: ServerStatus }
  | { readonly kind: 'other cluster'; readonly status: ServerStatus };

/** One server of the universe: configured, or named in any descriptor. */
export interface ObservedServer {
  readonly serverId: ServerId;
  readonly location: Location;
  readonly configured: boolean;
  readonly answer: ServerAnswer;
}

/** Whether a server is demonstrably running, although this machine could not examine it. With `storeId`: and is not known to have another disk. */
export function isRunningUnseen(server: ObservedServer | undefined, storeId?: StoreId): boolean {
  if (server?.answer.kind !== 'silent') return false;
  const { accessFailure, sighting } = server.answer;
  if (sighting === undefined) return accessFailure !== undefined;
  return storeId === undefined || sighting.storeId === storeId;
}

/** A chain that somebody read from the register once: a snapshot, a client's cache, a surviving MetaStore member. */
export interface ChainEvidence {
  readonly source: 'snapshot' | 'cache' | 'metastore' | 'register';
  /** Where it was found, for people. */
  readonly name: string;
  readonly chain: Chain;
  /** When a snapshot was taken, by its writer's clock. For people only; nothing is decided by it. */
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
  /** Complete, strongly consistent, enforcing put-if-absent: probed in this very place. */
  readonly canFence: boolean;
  readonly whyNot?: string;
  /** Why nothing can be written to it, though it can be read: it is full, or this account may only read. */
  readonly readOnly?: string;
  readonly greatestClaim?: Generation;
  /** Only what trusted keys signed is read from it. */
  readonly isSigned?: true;
}

/** What is known of a cluster at one moment. Values only; planning is a function of this. */
export interface Observation {
  readonly clusterId: ClusterId;
  readonly servers: readonly ObservedServer[];
  readonly chains: readonly ChainEvidence[];
  readonly rejected: readonly RejectedEvidence[];
  readonly repository?: RepositoryEvidence;
  /** The greatest number that a recovery took in the repository: no other gets it, whatever else can be read there. */
  readonly numberTaken?: number;
  /** What the target register of each log holds; a log that is absent here has an empty register. */
  readonly registers: readonly { readonly logId: LogId; readonly chain: Chain }[];
  /** False when the target MetaStore did not answer. */
  readonly registerReadable: boolean;
}

/** A copy of a loglet on one store of those that answered. */
export interface Copy {
  readonly serverId: ServerId;
  readonly storeId: StoreId;
  readonly offline: boolean;
  /** Its store was taken out of service: it shows what it holds, and gives and does nothing. */
  readonly retired?: true;
  readonly state: LogletState;
}

/** A half-open interval of positions; `to` is absent when nobody knows where it ends. */
export interface Interval {
  readonly from: bigint;
  readonly to?: bigint;
}

export function isWithin(intervals: readonly Interval[], position: Position): boolean {
  return intervals.some(({ from, to }) => from <= position && (to === undefined || position < to));
}

/**
 * The evidence beyond the live servers that an operator named. Kept with the plan: the apply looks at the same things
 * again, on this machine or another one.
 */
export const evidenceOptionsSchema = z.strictObject({
  /** False: the repository is not asked. */
  useRepository: z.boolean(),
  /** Snapshots by their identity, beside the newest ones. */
  backups: z.array(z.string().max(1024)),
  caches: z.array(z.string().max(4096)),
  metaStores: z.array(z.string().max(4096)),
  dataDirs: z.array(z.string().max(4096)),
  /** Another MetaStore than the configured one. */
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
