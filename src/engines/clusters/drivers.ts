import type { AnyConfig, Config, RestateConfig } from '../../config/config.ts';
import type { CertificateValidity } from '../../core/certificates.ts';
import type { ClusterId } from '../../core/ids.ts';
import type { InventoryItem, LogServer, StoppedServer } from '../../log/logServer.ts';
import type { MetaStore } from '../../log/metaStore.ts';
import type { Repository } from '../../repository/repository.ts';
import type { ClockReading, Metric } from '../../system/ports.ts';
import type { Exited } from '../../system/subprocess.ts';
import type { RepositoryToOpen } from '../common/openRepository.ts';
import type { MetaStoreAdmin, RegisterStoreAdmin } from '../metastore/admin.ts';
import type { MemberList } from '../metastore/memberList/memberList.ts';
import type { Connection } from '../native/connection.ts';
import type { RegisterKeep, RestateCluster } from '../restate/cluster.ts';
import type { RestateConnection } from '../restate/connection.ts';
import type { Discovery, DiscoveryRequest } from '../restate/nodes/discoverPods.ts';
import type { ThrowAwayRestate } from '../restate/nodes/throwAway.ts';
import type { AnyConnection } from './connection.ts';

/** A server that runs in this process until it is stopped. */
export interface RunningServer {
  readonly url: string;
  /** Additional details to report once the server is listening. */
  readonly info: Readonly<Record<string, string>>;
  stop(): Promise<void>;
}

/** The address that a server listens on, and how it authenticates clients. */
export interface ServingLaunch {
  readonly host: string;
  readonly port: number;
  /** A Unix socket to use instead of `host` and `port`. */
  readonly socket?: string;
  readonly tokensFile?: string;
  readonly tls?: { readonly certFile: string; readonly keyFile: string; readonly clientCaFile?: string };
}

export interface StoreIdentity {
  readonly dataDir: string;
  readonly serverId: string;
  readonly clusterId: string;
  readonly location: string;
}

export interface LogServerLaunch extends ServingLaunch, StoreIdentity {
  readonly format: boolean;
  readonly peersFile?: string;
}

export interface MetaStoreLaunch extends ServingLaunch {
  readonly dir: string;
  /** The only cluster whose chains the MetaStore accepts. Defaults to the cluster of the first chain. */
  readonly clusterId?: string;
}

export interface MetricsLaunch {
  readonly host: string;
  readonly port: number;
  readonly metrics: () => readonly Metric[];
  readonly isHealthy: () => boolean;
}

/** Opens the configured cluster, other stores and services, and the servers that this process starts. */
export interface Drivers {
  /** Throws `E_USAGE` for a Restate cluster. */
  config(): Promise<Config>;
  anyConfig(): Promise<AnyConfig>;
  /**
   * With `create`, a repository that has never been used is given an identity. Commands that create things
   * set it.
   */
  connect(request?: { readonly create: boolean }): Promise<Connection>;
  /** Like `connect`, for the commands of an application, whose host needs no access to the repository. */
  connectClient(request?: { readonly create: boolean }): Promise<Connection>;
  /** For commands that work on every engine. */
  connectAny(request?: { readonly create: boolean; readonly isRestore?: boolean }): Promise<AnyConnection>;
  /** Connects with a configuration that was read again. The caller must disconnect. */
  reconnect(config: AnyConfig): Promise<{ readonly connection: AnyConnection; disconnect(): Promise<void> }>;
  /** Connects to the Restate cluster that this file describes, regardless of the command line. */
  connectRestateTo(configFile: string, request?: { readonly create: boolean }): Promise<RestateConnection>;

  /** Returns the storage in which a run saves Restate's registers. */
  registerKeep(config: RestateConfig): RegisterKeep;
  /** Opens a MetaStore other than the configured one, given its address or directory. */
  openMetaStore(url: string, config: Config): Promise<MetaStore>;
  /** Asks etcd or ZooKeeper for its members. Returns `undefined` for any other kind of MetaStore. */
  readMemberList(config: Pick<AnyConfig, 'metaStore' | 'timeouts'>): Promise<MemberList | undefined>;
  /** Manages the members of the configured MetaStore as processes with data directories. */
  openMetaStoreAdmin(config: Config): Promise<MetaStoreAdmin>;
  /**
   * Manages the etcd that holds Restate's registers. Returns `undefined` if Restate stores them in its own
   * nodes.
   */
  openRegisterStoreAdmin(config: RestateConfig): Promise<RegisterStoreAdmin | undefined>;
  /**
   * Lists the contents of a stopped LogServer's data directory. Writes nothing, and fails if a process has it
   * open.
   */
  readInventory(dataDir: string): AsyncIterable<InventoryItem>;
  /** Like `readInventory`, but can also read entries. The directory is closed when the command ends. */
  openDataDir(dataDir: string): Promise<StoppedServer>;

  /** Opens a Restate cluster from a single address, before a configuration exists. */
  openRestate(address: string, route?: Pick<RestateConfig, 'dial' | 'tls'>): Promise<RestateCluster>;
  /** Finds the Restate pods of a Kubernetes namespace, and opens their cluster through port-forwards. */
  openKubernetes(request: DiscoveryRequest): Promise<{ cluster: RestateCluster; discovery: Discovery }>;
  /** Opens a LogServer from its address, before a configuration exists. */
  openLogServer(url: string): Promise<LogServer>;
  /** Opens a repository from its address, before a configuration exists. Never creates one. */
  openRepository(request: RepositoryToOpen): Promise<Repository>;
  /**
   * Measures how far each configured service's clock is ahead of ours. Services that report no time are
   * omitted.
   */
  clocks(config: Config): Promise<readonly ClockReading[]>;
  /** Reads the validity of the configured certificates, and of those that the configured servers present. */
  certificates(config: AnyConfig): Promise<readonly CertificateValidity[]>;
  /** Sends an empty request to the URL, or posts a message to it. Throws if the request was not accepted. */
  ping(url: string, told?: { readonly message: object; readonly signal: AbortSignal }): Promise<void>;

  /** Creates a LogServer's store. An existing store is kept if it belongs to that server, and refused if not. */
  formatStore(store: StoreIdentity): Promise<{ readonly storeId: string; readonly isNew: boolean }>;
  serveLogServer(launch: LogServerLaunch): Promise<RunningServer>;
  serveMetaStore(launch: MetaStoreLaunch): Promise<RunningServer>;
  /** Serves metrics for Prometheus. `metrics` is called on each scrape. */
  serveMetrics(launch: MetricsLaunch): Promise<RunningServer>;
  /** Opens an empty local MetaStore, which is deleted when the command ends. */
  openThrowAwayMetaStore(config: Config): Promise<MetaStore>;
  /** Starts an empty local LogServer that is not yet admitted. It is deleted when the command ends. */
  openThrowAwayLogServer(clusterId: ClusterId): Promise<{ readonly server: LogServer; readonly url: string }>;
  /** Starts an empty Restate node on loopback. It is deleted when the command ends. */
  openThrowAwayRestate(clusterName: string): Promise<ThrowAwayRestate>;
  /**
   * Starts a process that runs `command` if this process dies. Returns a function that stops the watchdog, or
   * `undefined` if it did not start.
   */
  startWatchdog(command: readonly string[]): Promise<(() => void) | undefined>;
  /** Runs a command of this program in another process, and discards its output. */
  runSelf(command: readonly string[], signal: AbortSignal): Promise<Exited>;
  /**
   * Runs an operator's shell command, whose output goes to stderr. The variables of this program and of
   * Restate's tools are replaced by `env`, so that the command does not address the live cluster by accident.
   */
  runShell(command: string, env: Readonly<Record<string, string>>, signal: AbortSignal): Promise<Exited>;
}
