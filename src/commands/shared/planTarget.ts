import type { Cli, Files } from '../../cli/app.ts';
import { type AnyConfig, clusterIdIn, isOfCluster } from '../../config/config.ts';
import { replaceClusterId, withClusterId } from '../../config/fingerprint.ts';
import { metaStoreAt } from '../../config/normalize.ts';
import { DrError, refusal } from '../../core/errors.ts';
import type { EvidenceOptions } from '../../core/evidence.ts';
import type { ClusterId } from '../../core/ids.ts';
import { compareConfig } from '../../engines/clusters/compareConfig.ts';
import type { AnyConnection } from '../../engines/clusters/connection.ts';
import type { Drivers } from '../../engines/clusters/drivers.ts';
import { assertMembersAgree } from '../../engines/common/memberAgreement.ts';
import type { MetaStoreAdmin, RegisterStoreAdmin } from '../../engines/metastore/admin.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import type { Connection } from '../../engines/native/connection.ts';
import { assertOneCluster, checkPromptly, PLAN_PATIENCE_MS } from '../../engines/native/observe/liveness.ts';
import type { ExtraEvidence } from '../../engines/native/observe/observe.ts';
import type { RegisterKeep } from '../../engines/restate/cluster.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import type { RestateContext } from '../../engines/restate/context.ts';
import type { MetaStore } from '../../log/metaStore.ts';
import type { SavedPlan } from '../../plans/file.ts';
import type { PlanKind, PlanTarget } from '../../plans/flow.ts';
import type { Plan } from '../../plans/plan.ts';
import { handOverRuns } from '../../runs/directory.ts';
import type { Journal } from '../../runs/journal.ts';
import type { RunStore } from '../../runs/store.ts';
import { waitAtMost } from '../../system/hedge.ts';
import type { RegistersPlan } from '../rebuild-metastore/restate/schema.ts';
import { openEvidence } from './openEvidence.ts';
import { isRestatePlan } from './restatePlanHead.ts';

type Host = Files & Drivers & Pick<Cli, 'signal' | 'defer'>;

/** The context of an apply to a native cluster. The plan was made with the same `into` and `extra`. */
interface NativeRun {
  readonly cluster: Cluster;
  readonly into: MetaStore;
  readonly extra: ExtraEvidence;
  readonly journal: Journal;
  readonly writeLines: Files['writeLines'];
  /** The repository that clients read with the same configuration file, if this command uses another. */
  readonly repositoryInFile?: string | undefined;
  /** Controls the processes of the MetaStore's members. It is opened on demand. */
  readonly metaStoreAdmin: () => Promise<MetaStoreAdmin>;
  /** Connects to the cluster as it will be configured once it has this id. Changes nothing. */
  readonly connectAs: (clusterId: ClusterId) => Promise<Cluster>;
  /** Writes a new cluster id into the configuration file. Idempotent. */
  readonly adoptClusterId: (clusterId: ClusterId) => Promise<unknown>;
}

/** The context of an apply to a Restate cluster. */
interface RestateRun
  extends RestateContext,
    Pick<Drivers, 'openThrowAwayRestate' | 'connectRestateTo' | 'startWatchdog'> {
  /** Its signal is aborted on an interrupt, and the process does not exit before the deferred work is done. */
  readonly command: Pick<Cli, 'signal' | 'defer'>;
  readonly connection: RestateConnection;
  readonly evidence: EvidenceOptions;
  readonly journal: Journal;
  readonly runs: Pick<RunStore, 'show'>;
  readonly keep: RegisterKeep;
  /** Controls the processes of the cluster's etcd members. It is opened on demand. */
  readonly registerStoreAdmin: () => Promise<RegisterStoreAdmin | undefined>;
}

export type NativePlanKind<P extends Plan> = PlanKind<P, NativeRun>;
export type RestatePlanKind<P extends Plan> = PlanKind<P, RestateRun>;

/** The context of the steps of most native plans. */
export interface Applying<P extends Plan> extends Pick<NativeRun, 'cluster' | 'journal'> {
  readonly plan: P;
}

/** The context of the steps of most Restate plans. */
export interface RestateApplying<P extends Plan> extends RestateContext {
  readonly plan: P;
  readonly journal: Journal;
}

const STORE_RECOVERIES: ReadonlySet<string> = new Set([
  'rebuild-metastore',
  'force-new-cluster',
  'rebuild-registers',
]);

/** Presents a connection of either engine to the plan flow. */
export function openPlanTarget(drivers: Host, connection: AnyConnection, runs: RunStore): PlanTarget {
  return {
    cluster: connection.config.cluster,
    runs,
    hasRepository: connection.config.repository !== undefined,
    nameMetaStore: (evidence) =>
      connection.engine === 'restate' ? nameStoreInUse(connection) : nameTarget(connection.config, evidence),
    locateMetaStore: async () => {
      if (connection.engine === 'restate') await connection.cluster.locateStore();
    },
    assertOwns: (plan, isResumed) => assertSameCluster(connection, plan, isResumed),
    compareConfig: async ({ kind }) => {
      const { differences, tasks, restartFaults } = await compareConfig(connection, {
        patienceMs: PLAN_PATIENCE_MS,
      });
      return {
        warnings: differences.map(({ message }) => message),
        ...(STORE_RECOVERIES.has(kind) && { tasks, restartFaults }),
      };
    },
    assertChangeable: async (saved, options) => {
      if (options?.isOnlyShown) return await assertChangeablePromptly(drivers, connection, saved);
      // After the loss of a zone, each check can wait for a timeout.
      await Promise.all([
        connection.engine === 'native' && assertOneCluster(connection.cluster),
        assertTargetAgrees(drivers, connection, saved),
        connection.engine === 'restate' && assertRebuildAllowed(connection, saved),
      ]);
    },
    openContext: (evidence, { journal }) => openRun(drivers, connection, evidence, { runs, journal }),
  };
}

/** `assertRebuildAllowed` is omitted, because the planning has just made that check. */
async function assertChangeablePromptly(
  drivers: Host,
  connection: AnyConnection,
  saved: SavedPlan,
): Promise<void> {
  const { clock } = connection.engine === 'native' ? connection.cluster : connection;
  await Promise.all([
    connection.engine === 'native' && checkPromptly(connection.cluster, assertOneCluster),
    waitAtMost(clock, PLAN_PATIENCE_MS, assertTargetAgrees(drivers, connection, saved)),
  ]);
}

/** A saved plan or an interrupted run may be older than the cluster's replacement. */
async function assertRebuildAllowed(
  connection: RestateConnection,
  { plan, evidence }: SavedPlan,
): Promise<void> {
  if (plan.kind !== 'rebuild-registers') return;
  const { assertMayBeRebuilt } = await import('../../engines/restate/moments/lineage/replacement.ts');
  const assumption = await assertMayBeRebuilt(connection, evidence);
  // The repository may have become unavailable since the plan was reviewed.
  if (
    assumption !== undefined &&
    connection.fingerprint !== undefined &&
    !(plan as RegistersPlan).assumptions.includes(assumption)
  )
    connection.reporter.warn(`This run assumes: ${assumption}`);
}

async function assertTargetAgrees(
  drivers: Host,
  connection: AnyConnection,
  { plan, evidence: { into } }: SavedPlan,
): Promise<void> {
  // This command ends a difference between the members, and writes only through those that it keeps.
  if ((plan.command ?? plan.kind) === 'force-new-cluster') return;
  if (connection.engine === 'restate') return await assertMembersAgree(connection.cluster.registers);
  const { cluster, config } = connection;
  await assertMembersAgree(
    into === undefined ? cluster.metaStore : await drivers.openMetaStore(into, config),
  );
}

async function openRun(
  drivers: Host,
  connection: AnyConnection,
  evidence: EvidenceOptions,
  { runs, journal }: Pick<RestateRun, 'runs' | 'journal'>,
): Promise<NativeRun | RestateRun> {
  if (connection.engine === 'native')
    return {
      ...(await openEvidence(drivers, connection, evidence)),
      cluster: connection.cluster,
      journal,
      writeLines: drivers.writeLines,
      repositoryInFile: connection.config.repository?.urlInFile,
      metaStoreAdmin: () => drivers.openMetaStoreAdmin(connection.config),
      connectAs: (clusterId) => connectAs(drivers, connection, clusterId),
      adoptClusterId: (clusterId) => adoptClusterId(connection, clusterId),
    };
  return {
    ...connection,
    connection,
    journal,
    runs,
    evidence,
    keep: drivers.registerKeep(connection.config),
    connectRestateTo: drivers.connectRestateTo,
    command: drivers,
    startWatchdog: drivers.startWatchdog,
    openThrowAwayRestate: drivers.openThrowAwayRestate,
    registerStoreAdmin: () => drivers.openRegisterStoreAdmin(connection.config),
  };
}

/** Other settings depend on the id, such as the default prefix in etcd. */
async function connectAs(drivers: Host, current: Connection, to: ClusterId): Promise<Cluster> {
  const { config, cluster } = current;
  if (cluster.clusterId === to) return cluster;
  const text = config.source && withClusterId(config.source.text, cluster.clusterId, to);
  const edited = text === undefined ? undefined : config.source?.parse(text);
  // The step that edits the file fails for such a configuration, and asks the operator to do it.
  const next = edited ?? { ...config, cluster: { ...config.cluster, id: to } };
  const { connection, disconnect } = await drivers.reconnect(next);
  drivers.defer(disconnect);
  if (connection.engine === 'native') return connection.cluster;
  throw new Error('a new cluster id has changed the engine');
}

async function adoptClusterId({ config, cluster }: Connection, to: ClusterId): Promise<void> {
  const { file, stateDir, source } = config;
  const from = cluster.clusterId;
  if (from === to) return;
  await handOverRuns(stateDir, { from, to });
  if (source !== undefined && (await replaceClusterId(file, from, to))) return;
  throw new DrError('E_CONFIG', {
    message: `The new cluster id cannot be written into ${file}. The servers were not changed.`,
    hint: `Set \`cluster.id\` to ${to}, and resume the run.`,
  });
}

/**
 * Names the MetaStore to which a plan writes, as an address that `--metastore` accepts. The name is printed
 * and saved, so it holds no credentials.
 */
export function nameTarget(config: AnyConfig, { into }: EvidenceOptions): string {
  if (into === undefined || config.driver === 'restate') return nameMetaStore(config.metaStore);
  // The paths in the evidence are already absolute.
  const metaStore = metaStoreAt(into, config, (path) => path);
  return metaStore === undefined ? withoutSecrets(into) : nameMetaStore(metaStore);
}

/** Restate's nodes may use another store than the configured one. */
function nameStoreInUse({ cluster, config: { metaStore } }: RestateConnection): string {
  const { kind, endpoints } = cluster.registers.description;
  if (kind !== 'etcd') return nameMetaStore({ kind: kind === 'object-store' ? kind : 'builtin' });
  const isConfigured =
    metaStore.kind === 'etcd' && endpoints.some((one) => metaStore.endpoints.includes(one));
  return isConfigured ? nameMetaStore(metaStore) : "the etcd that the cluster's nodes use";
}

function nameMetaStore(metaStore: AnyConfig['metaStore']): string {
  switch (metaStore.kind) {
    case 'file':
      return metaStore.dir;
    case 'file-http':
    case 'zookeeper':
      return withoutSecrets(metaStore.url);
    case 'etcd': {
      const endpoints = metaStore.endpoints.map(withoutSecrets);
      const hosts = endpoints.map((url, index) => (index === 0 ? url : url.replace(/^\w+:\/\//, '')));
      return `etcd+${hosts.join(',')}${'prefix' in metaStore ? metaStore.prefix : ''}`;
    }
    case 'builtin':
      return "the built-in metadata store of the cluster's nodes";
    case 'object-store':
      return "the object store that holds the metadata of the cluster's nodes";
  }
}

function withoutSecrets(url: string): string {
  return url.replace(/\/\/[^/]*@/, '//').replace(/[?#].*/, '');
}

function assertSameCluster({ engine, config }: AnyConnection, plan: Plan, isResumed = false): void {
  // A step of these plans changes the configuration. The run store has checked that the run is its own.
  const isHandedOver =
    isResumed && ['promote-standby', 'restore-cluster', 'restore-point'].includes(plan.kind);
  if ((isHandedOver || isOfCluster(config, plan.cluster)) && (engine === 'restate') === isRestatePlan(plan))
    return;
  throw refusal('E_WRONG_CLUSTER', {
    message:
      `The plan is for cluster ${plan.cluster.name} (${plan.cluster.id}), but the configuration ` +
      `describes ${config.cluster.name} (${clusterIdIn(config) ?? 'fingerprint unknown'}).`,
  });
}
