import { z } from 'zod';
import type { MemberConfig } from '../../config/members.ts';
import type { Frozen } from '../../core/codec/common.ts';
import type { Chain } from '../../core/native/chain.ts';
import type { RegisterSet } from '../../core/registerSet.ts';
import type { MetaStore } from '../../log/metaStore.ts';
import type { RegisterStore } from '../../log/registerStore.ts';
import type { Voter } from './memberList/memberList.ts';
import type { PrivateRestore } from './privateRestore.ts';

/** An entry of a cluster's own member list. */
export const listingSchema = z.strictObject({
  id: z.string(),
  /** Empty for a member that was added, and has never started. */
  name: z.string(),
  peerUrls: z.array(z.string()),
  isLearner: z.boolean(),
  hasStarted: z.boolean(),
});
export type Listing = Frozen<z.infer<typeof listingSchema>>;

/** The status that one configured member reports. It is read from that member alone, so it may be stale. */
export interface MemberStatus extends MemberConfig {
  /**
   * `serves` means that a linearizable read through the member succeeds. `alone` means that it answers but
   * has no majority.
   */
  readonly state: 'serves' | 'alone' | 'silent';
  /** The engine's own ids, as it writes them. */
  readonly clusterId?: string;
  readonly memberId?: string;
  readonly revision?: string;
  /** The peer addresses of the voting members, according to this member. */
  readonly peers: readonly string[];
  /**
   * `false` for a learner, which has the data but no vote. Its state is `alone`, even while the others serve.
   */
  readonly isVoter?: false;
  /** etcd only: the member's version, its member list, and the number of keys that it serves. */
  readonly version?: string;
  readonly listed?: readonly Listing[];
  readonly keyCount?: number;
  /** Set if the configuration has a user, but the member has authentication disabled. */
  readonly lacksLogin?: true;
  /**
   * etcd only: set if the member's data differs from that of the majority, or from that of other members while
   * no majority agrees. Its state is then `alone`, because its answers cannot be trusted.
   */
  readonly differsFrom?: 'majority' | 'others';
  /** Set for a ZooKeeper server that runs without the other configured members. */
  readonly isStandalone?: true;
  /** Present if the member runs on this machine and its process is known to have exited. */
  readonly ended?: true;
  readonly detail?: string;
}

/** Data of the old MetaStore that could not be read. `name` is what `--set-aside` takes, and `problem` is a sentence. */
export interface UnreadData {
  readonly name: string;
  readonly problem: string;
  /** Set for a voter that the configuration lacks. */
  readonly isVoter?: true;
}

/** A ZooKeeper observer or an etcd learner. It has all data of the cluster, but no vote. */
export interface NonVoter {
  /** `server.MYID` or `learner.NAME`. */
  readonly name: string;
  /** An observer's host, or a learner's peer URL. */
  readonly address: string;
}

/** A member's host, and what a recovery would change there. */
export const memberHostSchema = z.strictObject({
  name: z.string(),
  host: z.string(),
  /**
   * `ready`, `down` and `blocked` are the results of an inspection. An `unchecked` host is left to the
   * operator, and its details come from the configuration.
   */
  state: z.enum(['ready', 'down', 'blocked', 'unchecked']),
  /** The driver, such as `systemd over ssh`. */
  through: z.string().exactOptional(),
  /** Why the host is `down` or `blocked`. */
  obstacle: z.string().exactOptional(),
  service: z.string().exactOptional(),
  dataDir: z.string().exactOptional(),
  /** The separate directory of the write-ahead log or transaction log. */
  logDir: z.string().exactOptional(),
  /** The user who gets the new files. */
  owner: z.string().exactOptional(),
  hasData: z.boolean().exactOptional(),
  /** Whether the service starts at boot. */
  isEnabled: z.boolean().exactOptional(),
  /** Docker only: the container's restart policy, if that does not start it at boot. */
  restartPolicy: z.string().exactOptional(),
  /** etcd only: the version of the service's program, and the size limit of its database. */
  version: z.string().exactOptional(),
  quotaBytes: z.number().exactOptional(),
  /** ZooKeeper only: the observers that the member's settings list. */
  observers: z.array(z.strictObject({ myid: z.number(), host: z.string() })).exactOptional(),
});
export type MemberHost = Frozen<z.infer<typeof memberHostSchema>> & {
  /** The free space in the data directory. Plans omit it, because it keeps changing. */
  readonly freeBytes?: number;
  /** Set unless the host reports the member as stopped. Plans omit it too. */
  readonly isRunning?: true;
  /** ZooKeeper only: the voters that the member's settings list. Plans omit them too. */
  readonly voters?: readonly Voter[];
  /** Present if only the configuration names the member's directories. Plans omit it too. */
  readonly assumed?: AssumedDirectories;
};

export interface AssumedDirectories {
  /** A clause that says why the member must be using other directories, and which setting to correct. */
  readonly fault?: string;
  /** etcd only: the cluster to which the data in these directories belongs. */
  readonly clusterId?: string;
  /** etcd only: the time of the last write to that data, by the clock of this machine. */
  readonly writtenAt?: number;
}

/**
 * The data that a member may have when it is replaced. `copied` data was read through the member's address, so
 * it must be in the expected directory. `expendable` data may be set aside without a check. If data is
 * `unexpected`, it is set aside only if the operator has passed a copy of it.
 */
export const oldDataSchema = z.enum(['copied', 'expendable', 'unexpected']);

export interface Expectation {
  readonly oldData: z.infer<typeof oldDataSchema>;
  /** The digests of the copies that the operator has passed. */
  readonly digests: readonly string[];
  /** Present for a new cluster: the voters that the configuration lacks, and that the plan has accounted for. */
  readonly otherVoters?: readonly { readonly name: string; readonly address: string }[] | undefined;
}

/** The data that the plan expects on each member's host, by name. */
export type Expectations = ReadonlyMap<string, Expectation>;

export function describeObstacles(hosts: readonly MemberHost[]): string {
  return hosts.map(({ name, obstacle }) => `${name} (${obstacle})`).join(', ');
}

/**
 * A possible source of surviving data: a member (by name), or a path that the operator gives.
 */
export interface SurvivorSource {
  readonly origin: 'member' | 'data directory' | 'snapshot';
  readonly name: string;
  /**
   * Set for the result of an unfinished run. It has the newest registers even if that run started from old data
   * or from none, so it is only evidence. The run has also kept the copies that it started from.
   */
  readonly isRebuilt?: true;
}

/** The writes that etcd has not compacted, in ascending order. Both lists have one element for each revision. */
export interface WriteHistory {
  readonly revisions: readonly number[];
  readonly checksums: readonly number[];
}

export interface SurvivorCopy {
  readonly engine: 'etcd' | 'zookeeper' | 'file';
  readonly revision?: string;
  /**
   * The number of keys that vlog-dr does not manage. A cluster built from this survivor keeps them unchanged.
   */
  readonly otherKeys: number;
  /** As the survivor's own member list names them. */
  readonly nonVoters?: readonly NonVoter[];
  readonly voters?: readonly Voter[];
  /** etcd only, and only if it has keys of other applications. */
  readonly writes?: WriteHistory;
  /** etcd only, and only for a data directory. */
  readonly logTail?: LogTail | undefined;
  /** A checksum for each of those keys. Absent if they cannot be distinguished from the registers. */
  readonly checksums?: ReadonlyMap<string, number>;
  /** etcd only: the revision of the last write to each of those keys. */
  readonly modifiedAt?: ReadonlyMap<string, bigint>;
  /**
   * False if a register is damaged. The intact registers still serve as evidence, but no new cluster is built
   * from this survivor.
   */
  readonly sound: boolean;
  /** Full sentences that say which parts cannot be used. */
  readonly problems: readonly string[];
}

/** A survivor with the data that vlog-dr manages: the chains of native logs, or the registers of Restate. */
export type SurvivorContents = SurvivorCopy & { readonly chains: readonly Chain[] };
export type SurvivorSet = SurvivorCopy & { readonly registers: RegisterSet };

/**
 * A new cluster. It has a new token, so its members and those of an older cluster cannot join each
 * other.
 */
export interface NewCluster {
  readonly runId: string;
  readonly token: string;
  readonly first: MemberConfig;
  /** The members that start together with the first one, from the same data. */
  readonly cofounders: readonly MemberConfig[];
  /** A survivor of which this run has saved a copy. If absent, the cluster starts empty. */
  readonly from?: SurvivorSource;
  /** The keys of an etcd survivor that the recovery deletes on purpose. */
  readonly removedKeys?: readonly string[];
  readonly expected?: Expectations;
}

/** The result of working on a new cluster in isolation, and the file to which the cluster was saved. */
export type Isolated<T> = { readonly value: T; readonly clusterId: string; readonly savedAs: string };

/** The serving cluster that a member joins. */
export interface Joined {
  /** Set if a majority of the configured members may not be a quorum yet, because the ensemble has further voters. */
  readonly mayLackQuorum?: boolean;
  readonly runId: string;
  readonly clusterId: string;
  readonly through: readonly MemberConfig[];
  readonly expected?: Expectations;
}

/** A member that was started, and where its previous data directory was moved to. */
export const startedMemberSchema = z.strictObject({ name: z.string(), movedTo: z.string().exactOptional() });
export type StartedMember = Frozen<z.infer<typeof startedMemberSchema>>;

export const openedClusterSchema = startedMemberSchema.extend({
  cofounders: z.array(startedMemberSchema).exactOptional(),
});
export type OpenedCluster = Frozen<z.infer<typeof openedClusterSchema>>;

/**
 * Manages the processes and data directories of a MetaStore's members, for recovery from a lost majority. It
 * makes no decisions. Every call is idempotent within a run, even after a crash partway through the call. It
 * throws `PortError` if a member misbehaves, and `DrError` if a path that the operator gave cannot be used.
 */
export interface MetaStoreAdmin<Registers = MetaStore, Contents = SurvivorContents>
  extends PrivateRestore<Registers, Contents> {
  readonly kind: 'etcd' | 'zookeeper' | 'file';
  /**
   * Who starts and stops members. With `operator`, vlog-dr prints instructions and waits for them to take
   * effect.
   */
  readonly controlledBy: 'tool' | 'operator';
  readonly members: readonly MemberConfig[];

  /** Asks every configured address. Changes nothing. */
  observe(): Promise<readonly MemberStatus[]>;

  /** Inspects the members' hosts. Returns none if the members run on this machine. Changes nothing. */
  inspectHosts(): Promise<readonly MemberHost[]>;
  /** ZooKeeper: the observers that the members' settings name. */
  listObservers?(): Promise<readonly NonVoter[]>;

  /**
   * Finds survivors that the operator has not named. It looks in the data directories of these members, if it
   * can reach them, and in the copies saved by the last run that stopped before opening its cluster. Those
   * copies matter because that run may already have moved the only survivor aside.
   */
  findUnnamed(silent: readonly MemberConfig[]): Promise<readonly SurvivorSource[]>;

  /**
   * Copies a survivor and reads the copy. The original is never opened. With `keep` the copy stays in that
   * run's directory, and a later call of the run reads the same copy.
   */
  read(source: SurvivorSource, keep?: { readonly runId: string }): Promise<Contents>;

  /**
   * Starts the new cluster on loopback, where no client or other member can reach it, and passes its
   * registers to `use`. It then saves the cluster to a file and stops it. `clusterId` is the engine's own id,
   * which the cluster keeps after `open`.
   */
  isolated<T>(cluster: NewCluster, use: (registers: Registers) => Promise<T>): Promise<Isolated<T>>;

  /**
   * Stops any process on the addresses of the first member and its cofounders, and starts the saved cluster
   * there. The old data is moved, not deleted.
   */
  open(cluster: NewCluster & { readonly clusterId: string }): Promise<OpenedCluster>;

  /**
   * Adds one member to the serving cluster. The member has no vote until it has caught up, so a wrong address
   * cannot cost the quorum. Resolves once a linearizable read through the member succeeds.
   */
  add(member: MemberConfig, to: Joined): Promise<StartedMember>;

  /** Removes an entry from the serving cluster's member list. Absent if the membership is fixed. */
  remove?(listing: Listing, through: readonly MemberConfig[]): Promise<void>;

  /** Returns a client for the registers that these members serve. The caller must close it. */
  registers(members: readonly MemberConfig[]): Registers;

  /** Says where copies of the data stay on this machine, if there are any. */
  describeCopies(): Promise<string | undefined>;

  close(): Promise<void>;
}

/** The admin for an engine that keeps its registers in its own etcd. */
export type RegisterStoreAdmin = MetaStoreAdmin<RegisterStore, SurvivorSet>;

/** The end of an etcd member's log, as far as a copy has applied it. */
export interface LogTail {
  /** The Raft term of the last entry. */
  readonly term: number;
  /** The number of entries whose commit the member had not recorded. */
  readonly unconfirmed: number;
}
