import type { HostedServer, Service } from '../../hosts/driver.ts';
import type { Voter } from '../memberList/memberList.ts';

/** The directories and the user of a member. The paths are on the member's host. */
export interface MemberLayout {
  readonly dataDir: string;
  /** The separate directory of etcd's write-ahead log, or of ZooKeeper's transaction log. */
  readonly logDir?: string;
  /** Set if the member may have such a directory, although `logDir` is absent. */
  readonly isLogDirUnknown?: true;
  /** Set if the directories come from vlog-dr's configuration, because the service does not show them. */
  readonly isAssumed?: true;
  /** The name or uid of the service's user, if its settings show it. */
  readonly user?: string;
  /** A directory with the product's tools, which may not be in the PATH of a remote shell. */
  readonly programDir?: string;
  /** ZooKeeper's id of the member. */
  readonly myid?: number;
  /** ZooKeeper's observers, if it has any. */
  readonly observers?: readonly { readonly myid: number; readonly host: string }[];
  /** ZooKeeper's voters, which may be newer than those in the member's data. */
  readonly voters?: readonly Voter[];
  /** The size limit of etcd's database, if its settings are known and set one. */
  readonly quotaBytes?: number;
}

/** A file on a member's host, and its path in a copy of the member's data directory. */
export interface DataFile {
  readonly path: string;
  readonly copyAs: string;
}

export type ReadFile = (path: string) => Promise<string | undefined>;

/**
 * How etcd and ZooKeeper differ on a host. The shell fragments may use the variables `data` and `logs` for
 * the two directories, and the functions of `installScript`.
 */
export interface MemberProduct<Member> {
  /** The user that the product's packages create. */
  readonly account: string;
  /** The entry of the data directory that holds all of a member's state. */
  readonly stateDir: string;
  /** Shell patterns for the member's data files. */
  readonly filePatterns: string;
  /** A shell pattern for the entries of `logs` that a new member must not find. */
  readonly logPattern: string;
  /** Shell lines that fail if the host lacks one of the product's tools. */
  readonly toolChecks: readonly string[];
  /** The program in `programDir` that prints the product's version for `--version`. */
  readonly versionProgram?: string;
  /**
   * Shell lines that set `file` to the file that changes with every write to the member, or to nothing if the
   * member has never stored a key.
   */
  findData(layout: Partial<MemberLayout>): readonly string[];
  /**
   * Shell lines that fail if the member's settings contradict `data`, `logs` or the `known` voters. They are for hosts that vlog-dr
   * cannot inspect. They can use the member's `$command_line`, and the function `settings PROGRAM`, which prints
   * the program's variables and flags in their order of precedence.
   */
  checkSettings(member: Member, known?: KnownVoters<Member>): readonly string[];
  /**
   * Shell lines that test an assumed layout of a member that has data. They print `fault` and a clause for each sign
   * that the member uses other directories. `isRunning` means that a process of the member must exist.
   * etcd's also print `log` with the start of its write-ahead log, and `age` with the seconds since its last write.
   */
  checkAssumed(layout: MemberLayout, isRunning: boolean): readonly string[];
  /** etcd only: returns the cluster id from the first bytes of a write-ahead log. */
  readClusterId?(logHead: Buffer): string | undefined;
  locate(member: Member): HostedServer;
  /** The layout that vlog-dr's configuration states. It is used for hosts that vlog-dr cannot inspect. */
  assumeLayout(member: Member): Partial<MemberLayout>;
  /** Shell lines that set `data` and `logs` on such a host. */
  findDirectories(member: Member): readonly string[];
  /**
   * Reads the layout from the member's real settings. Throws `PortError` if the member could not take part in
   * the new cluster with these settings. `readFile` returns `undefined` for a file that does not exist.
   */
  readLayout(member: Member, service: Service, readFile: ReadFile): Promise<MemberLayout>;
  /** Chooses the files from which the member's state can be read. Returns none if it has no state. */
  chooseFiles(paths: readonly string[]): readonly DataFile[];
}

/** The data with which a member of the new cluster starts. */
export interface NewData {
  /** A file on this machine that the host needs. The script finds it at `$input`. */
  readonly input?: string;
  /** Shell lines that fail if the host cannot take this data. They run after `findData`, and change nothing. */
  check?(layout: Partial<MemberLayout>): readonly string[];
  /** Shell lines that create the product's `stateDir` in the directory `$new`. They change nothing else. */
  prepare(layout: Partial<MemberLayout>): readonly string[];
  /** Shell lines that run when the old data has been moved aside, just before the new data takes its place. */
  finish(layout: Partial<MemberLayout>): readonly string[];
  /** Remarks for an operator who runs the script by hand. */
  readonly remarks: readonly string[];
}

export interface KnownVoters<Member> {
  readonly members: readonly Member[];
  /** The voters that the configuration lacks. */
  readonly others: readonly { readonly name: string; readonly address: string }[];
}
