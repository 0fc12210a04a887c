import type { Durability, Location } from '../core/durability.ts';
import type { ClusterId, ServerId } from '../core/ids.ts';
import type { Tolerance } from '../core/placement/tolerance.ts';
import type { MemberConfig } from './members.ts';
import type { EtcdConfigInput, ZooKeeperConfigInput } from './schema/metaStore.ts';
import type { RepositoryConfigInput } from './schema/repository.ts';
import type { RestateConfigInput } from './schema/restate.ts';

/** A configuration file, which the operator may edit while the process runs. */
export interface ConfigSource {
  readonly file: string;
  /** The contents when the process first read the file. */
  readonly text: string;
  /** Reads the file again, with the same flags and environment. */
  reread(): Promise<AnyConfig>;
  /** Parses other contents as if the file held them. */
  parse(text: string): AnyConfig;
}

interface CommonConfig {
  readonly file: string;
  /** Absent unless the configuration came from a regular file. */
  readonly source?: ConfigSource;
  readonly repository?: RepositoryConfig;
  /** Journals, plans, locks and cached chains of this machine. */
  readonly stateDir: string;
  /** The user's own playbooks. */
  readonly playbooksDir?: string;
}

/**
 * A cluster's configuration as the rest of the program sees it: complete, validated, and with absolute paths.
 * It holds no secrets.
 */
export interface Config extends CommonConfig {
  readonly driver: 'native';
  readonly cluster: { readonly name: string; readonly id: ClusterId };
  readonly metaStore: MetaStoreConfig;
  readonly logServers: readonly {
    readonly id: ServerId;
    readonly url: string;
    readonly location: Location;
  }[];
  readonly zookeeper?: EnsembleConfig;
  readonly durability: Durability;
  readonly nodesetSize: number;
  /** The smallest nodeset, and the fewest zones, that a successor may have. */
  readonly minNodesetSize: number;
  readonly minZones: number;
  /**
   * The failures that every durability policy of this cluster must survive without losing acknowledged
   * entries.
   */
  readonly tolerate?: Tolerance;
  readonly timeouts: { readonly requestMs: number; readonly appendMs: number; readonly suspectMs: number };
  /** Where this client caches the chains that it last read. The default is in the state directory. */
  readonly chainCacheDir?: string;
  readonly credentials: CredentialFiles;
}

/**
 * The files with which this client authenticates to LogServers and the MetaStore server, and verifies them.
 */
export interface CredentialFiles {
  readonly tokenFile?: string;
  readonly caFile?: string;
  readonly certFile?: string;
  readonly keyFile?: string;
}

/** The ensemble for ZooKeeper loglets. It is one store of the cluster, but not a LogServer. */
export interface EnsembleConfig extends Omit<CredentialFiles, 'tokenFile'> {
  readonly id: ServerId;
  /** It always has a path. */
  readonly url: string;
  readonly username?: string;
  readonly passwordFile?: string;
}

export type MetaStoreConfig =
  | { readonly kind: 'file'; readonly dir: string }
  /** A file MetaStore behind its HTTP server. */
  | { readonly kind: 'file-http'; readonly url: string }
  | EtcdConfig
  /** Its URL always has a path. */
  | ZooKeeperMetaStoreConfig;

export type EtcdConfig = Omit<EtcdConfigInput, 'members' | 'processControl'> & {
  readonly processControl?: ProcessControl;
  /** The prefix of all keys. It begins with a slash and does not end with one. */
  readonly prefix: string;
  /** The members, if the configuration lists them. They are needed to recover from a lost majority. */
  readonly members?: readonly EtcdMemberConfig[];
};

/** Plans store only the `MemberConfig`, so a resumed run uses the current settings of a member's host. */
export type EtcdMemberConfig = MemberConfig &
  Pick<NonNullable<EtcdConfigInput['members']>[number], 'host' | 'unit' | 'container' | 'pod' | 'walDir'>;

export type ZooKeeperMetaStoreConfig = Omit<ZooKeeperConfigInput, 'processControl'> & {
  readonly processControl?: ProcessControl;
};

export type RepositoryConfig = RepositoryConfigInput & {
  /** Whether a chain version must be in the repository before its loglet takes appends. */
  readonly mode: 'required' | 'best-effort' | 'off';
  /** The address in the file or `no repository`, if a flag or a variable has named another. */
  readonly urlInFile?: string;
};

export type KeysConfig = NonNullable<RepositoryConfig['keys']>;

/** A Restate cluster. Holds no secret. */
export interface RestateConfig extends CommonConfig {
  readonly driver: 'restate';
  /** The file as it was read. Backups include it. */
  readonly text?: string;
  /** The fingerprint is Restate's identity for a cluster. It is absent if the cluster was never reachable. */
  readonly cluster: { readonly name: string; readonly fingerprint?: bigint };
  /** The addresses of some of the nodes. The other nodes are discovered through them. */
  readonly addresses: readonly string[];
  /** The address to dial for each advertised address that this machine cannot reach directly. */
  readonly dial?: Readonly<Record<string, string>>;
  /**
   * `builtin` is Restate's own store, inside its nodes. An object store is also read and written through the
   * nodes.
   */
  readonly metaStore: { readonly kind: 'builtin' | 'object-store' } | Omit<EtcdConfig, 'prefix'>;
  /** The nodes' processes, for procedures that stop them or read their data directories. */
  readonly nodes: NonNullable<RestateConfigInput['nodes']>;
  /** Present if all nodes run on this machine and vlog-dr may start and stop them. */
  readonly localRunDir?: string;
  /** How nodes that run elsewhere are stopped and started. */
  readonly processControl: ProcessControl;
  /** The location of the engine's own partition snapshots. */
  readonly partitionSnapshots?: RepositoryConfig;
  /** A URL, which is opened with the other settings of `partitionSnapshots`. */
  readonly snapshotCache?: string;
  /** The configuration file of this cluster's standby. */
  readonly standby?: string;
  /** How long a restore from the repository may take. */
  readonly recoveryTimeObjectiveMs?: number;
  readonly timeouts: { readonly requestMs: number };
  readonly tls?: { readonly caFile?: string; readonly certFile?: string; readonly keyFile?: string };
}

export type ProcessControl = SystemdControl | DockerControl | KubernetesControl | HooksControl;

type ControlInput<Kind> = Extract<RestateConfigInput['processControl'], { readonly kind: Kind }>;

export type SystemdControl = ControlInput<'systemd'> & { readonly unit: string };
export type DockerControl = ControlInput<'docker'> & { readonly helperImage?: string };
export type KubernetesControl = ControlInput<'kubernetes'> & {
  readonly namespace: string;
  readonly helperImage?: string;
};
/** The hooks run in `directory`, which holds the configuration file. */
export type HooksControl = ControlInput<'hooks'> & { readonly directory: string };
export type SshConfig = NonNullable<SystemdControl['ssh']>;
export type KubernetesTarget = Pick<KubernetesControl, 'namespace' | 'context' | 'kubeconfig'>;

export type AnyConfig = Config | RestateConfig;

/**
 * The id by which the engine knows the cluster, or `undefined` for a Restate cluster without a configured
 * fingerprint.
 */
export function clusterIdIn(config: AnyConfig): string | undefined {
  return config.driver === 'native' ? config.cluster.id : config.cluster.fingerprint?.toString();
}

/**
 * Whether a saved id and name refer to the configured cluster. The name is compared only if no fingerprint is
 * configured.
 */
export function isOfCluster(config: AnyConfig, { id, name }: { id: string; name: string }): boolean {
  const own = clusterIdIn(config);
  return own === undefined ? name === config.cluster.name : id === own;
}

export interface ConfigProblem {
  /** A dotted path, such as `logServers[1].url`. */
  readonly path: string;
  readonly expected: string;
  readonly received: string;
}

/**
 * Environment variables that can replace a flag or a setting. A flag overrides the variable, and the variable
 * overrides the file.
 */
export const ENVIRONMENT = {
  config: ['VLOG_DR_CONFIG', 'the configuration file, as `--config`'],
  cluster: ['VLOG_DR_CLUSTER', 'the cluster to use, as `--cluster`'],
  stateDir: ['VLOG_DR_STATE_DIR', 'the directory for run records, plans and locks'],
  chainCache: ['VLOG_DR_CHAIN_CACHE', 'the directory for cached chains'],
  repository: ['VLOG_DR_REPOSITORY', 'the address of the repository'],
  metastore: ['VLOG_DR_METASTORE', 'the address of the MetaStore'],
  durability: ['VLOG_DR_DURABILITY', 'the durability policy of new loglets'],
  requestTimeout: ['VLOG_DR_REQUEST_TIMEOUT', 'the timeout for one request, in milliseconds'],
  tokenFile: ['VLOG_DR_TOKEN_FILE', 'the file with the bearer token for the servers'],
  caFile: ['VLOG_DR_CA_FILE', 'the CA certificates with which to verify the servers'],
  certFile: ['VLOG_DR_CERT_FILE', 'the client certificate'],
  keyFile: ['VLOG_DR_KEY_FILE', 'the private key of the client certificate'],
} as const satisfies Readonly<Record<string, readonly [variable: string, says: string]>>;
