import { join, resolve } from 'node:path';
import type { Config } from '../../config/config.ts';
import { METASTORE_FORMS, metaStoreAt } from '../../config/normalize.ts';
import { describeValue } from '../../config/problems.ts';
import { Descriptors } from '../../core/codec/descriptor.ts';
import { ensembleRule } from '../../core/durability.ts';
import { DrError, isPortError, UnsuitableStore } from '../../core/errors.ts';
import type { ServerId } from '../../core/ids.ts';
import { ENSEMBLE_LOCATION } from '../../core/native/ensemble.ts';
import { FileChainCache } from '../../log/chainCacheFile.ts';
import { openExportRecords } from '../../log/exportRecords.ts';
import type { Credentials } from '../../log/http/connection.ts';
import type { LogServer } from '../../log/logServer.ts';
import type { MetaStore } from '../../log/metaStore.ts';
import { cacheOfCluster, ofCluster } from '../../log/metastore/sameCluster.ts';
import { rememberRepository } from '../../repository/backends/file.ts';
import { withWaitLimit } from '../../repository/backends/waitLimit.ts';
import { watchDamage } from '../../repository/checks/reportDamage.ts';
import { repositoryIdentity } from '../../repository/identity.ts';
import { limitProbes } from '../../repository/limited.ts';
import { LogArchive } from '../../repository/native/data/logArchive.ts';
import { withInheritance } from '../../repository/native/inheritance/view.ts';
import { Snapshots } from '../../repository/native/snapshots/snapshots.ts';
import type { Repository } from '../../repository/repository.ts';
import { processBudget, shareSockets } from '../../system/budget.ts';
import { from, openedFrom } from '../../system/origin.ts';
import { silentReporter } from '../../system/ports.ts';
import { openClientRepository } from '../common/clientRepository.ts';
import { credentialsNow, etcdOptions, warnOfRenewal, zooKeeperOptions } from '../common/credentials.ts';
import { type ConnectOptions, openConfiguredRepository } from '../common/openRepository.ts';
import { SnapshotBinding } from './client/snapshotBinding.ts';
import type { Cluster } from './cluster.ts';
import type { Connection } from './connection.ts';
import { readRequirements } from './observe/ownRepository.ts';

interface OpenConnection {
  readonly connection: Connection;
  readonly disconnect: () => Promise<void>;
}

/** How long a repository that is not required may delay a connection or a reconfiguration by throttling. */
const THROTTLED_MS = 500;

/** A recovery observes the cluster three times, and each probe of the repository takes 16 requests in series. */
const PROBE_VALID_MS = 30_000;

/** A driver for each part of the cluster. Only those that the configuration names are loaded. */
export function connect(config: Config, context: ConnectOptions): Promise<OpenConnection> {
  return waitOnlyIfRequired(config, () => openDrivers(config, context));
}

function waitOnlyIfRequired<T>({ repository }: Config, operation: () => Promise<T>): Promise<T> {
  return repository?.mode === 'required' ? operation() : withWaitLimit(THROTTLED_MS, operation);
}

async function openDrivers(config: Config, context: ConnectOptions): Promise<OpenConnection> {
  const credentials = credentialsNow(config.credentials, warnOfRenewal(context.reporter));
  const [{ logServers, locations, ensemble }, metaStore, found] = await Promise.all([
    openStores(config, credentials, context),
    openMetaStore(config, credentials, context),
    context.isClient
      ? openClientRepository(config, context)
      : openConfiguredRepository(config, false, context),
  ]);
  const { clock, random, reporter, prompter } = context;
  const writtenBy = `vlog-dr ${context.version}`;
  const clusterId = config.cluster.id;
  const isNew = context.create && found && (await mayBeMade(found, { clusterId, logServers, metaStore }));
  if (isNew) await found.close();
  const opened = isNew ? await openConfiguredRepository(config, true, context) : found;
  const damage = opened && watchDamage(withInheritance(limitProbes(opened, clock, PROBE_VALID_MS)));
  const repository = damage?.repository;
  // A log that requires its repository recognizes it by its identity, and reports an empty one more precisely.
  if (context.create && repository && config.repository?.mode !== 'required')
    await rememberRepository(repository.url, config.stateDir);
  const snapshots = repository && new Snapshots({ repository, clusterId, clock, random, writtenBy });
  // The binding below reports any other failure.
  if (isNew)
    await snapshots?.ensureRepositoryIdentity().catch((error: unknown) => {
      if (error instanceof UnsuitableStore) throw error;
    });
  const cacheDir = config.chainCacheDir ?? join(config.stateDir, 'chain-cache');
  const chainCache = cacheOfCluster(
    clusterId,
    new FileChainCache(cacheDir),
    (id) => new FileChainCache(join(cacheDir, id)),
  );
  const isOptional = context.isClient === true && config.repository?.mode !== 'required';
  const binding = new SnapshotBinding({
    repository: config.repository,
    readId: () => waitOnlyIfRequired(config, async () => await snapshots?.repositoryId()),
    reporter,
    isOptional,
  });
  // A client that only appends and reads never needs the repository, or its credentials.
  if (!isOptional || context.create) await binding.renew();
  const compression = config.repository?.compression;
  const cluster: Cluster = {
    clusterId,
    name: config.cluster.name,
    logServers,
    locations,
    ...(ensemble && { ensemble }),
    metaStore,
    ...(snapshots === undefined ? {} : { snapshots }),
    ...(repository && { archive: new LogArchive({ repository, clusterId, compression }) }),
    chainCache,
    exports: openExportRecords(join(config.stateDir, 'exports')),
    policy: {
      durability: config.durability,
      nodesetSize: config.nodesetSize,
      nextRules: [
        { durability: config.durability, minNodesetSize: config.minNodesetSize, minZones: config.minZones },
        ...(ensemble ? [ensembleRule(ensemble.serverId)] : []),
      ],
      get snapshots() {
        return binding.policy;
      },
      get inheritsSnapshots() {
        return binding.isInherited;
      },
      renew: () => binding.renew(),
      onNoAccess: (error) => binding.reportNoAccess(error),
      withoutWaiting: (write) => withWaitLimit(THROTTLED_MS, write),
    },
    budget: processBudget,
    clock,
    random,
    reporter,
  };
  const disconnect = async () => {
    await Promise.all([...logServers.values()].map((server) => server.disconnect()));
    await metaStore.close();
    // An application's host may have no right to write.
    await damage?.save({ clock, reporter: context.isClient ? silentReporter : reporter });
    await repository?.close();
  };
  return { connection: { engine: 'native', config, cluster, prompter, chainCache }, disconnect };
}

async function openStores(
  config: Config,
  credentials: () => Credentials,
  context: ConnectOptions,
): Promise<Pick<Cluster, 'logServers' | 'locations' | 'ensemble'>> {
  const { HttpLogServer } = await import('../../log/http/httpLogServer.ts');
  const { requestMs: requestTimeoutMs } = config.timeouts;
  const common = {
    requestTimeoutMs,
    waitOnce: true,
    connections: shareSockets(config.logServers.length),
    checksVersion: true,
    descriptors: new Descriptors(),
    credentials,
  };
  const logServers = new Map<ServerId, LogServer>();
  for (const { id, url } of config.logServers)
    logServers.set(id, from('logServer', new HttpLogServer({ serverId: id, url, ...common })));
  const locations = new Map(config.logServers.map(({ id, location }) => [id, location]));
  if (config.zookeeper === undefined) return { logServers, locations };
  const { openEnsemble } = await import('./client/ensemble.ts');
  const { ensemble, store } = openEnsemble(config.zookeeper, config, context);
  logServers.set(ensemble.serverId, from('logServer', store));
  locations.set(ensemble.serverId, ENSEMBLE_LOCATION);
  return { logServers, locations, ensemble };
}

function openMetaStore(
  config: Config,
  credentials: () => Credentials,
  context: Pick<ConnectOptions, 'reporter' | 'interrupt'>,
): Promise<MetaStore> {
  const opening = metaStoreDriver(config, credentials, context).then((driver) =>
    ofCluster(config.cluster.id, driver),
  );
  return openedFrom('metaStore', opening);
}

async function metaStoreDriver(
  { metaStore, cluster: { id: clusterId }, timeouts }: Config,
  credentials: () => Credentials,
  { reporter, interrupt }: Pick<ConnectOptions, 'reporter' | 'interrupt'>,
): Promise<MetaStore> {
  const report = warnOfRenewal(reporter);
  const { requestMs: requestTimeoutMs } = timeouts;
  switch (metaStore.kind) {
    case 'file': {
      const { openFileMetaStore } = await import('../../log/metastore/file.ts');
      return await openFileMetaStore({ dir: metaStore.dir, clusterId });
    }
    case 'file-http': {
      const { HttpMetaStore } = await import('../../log/metastore/http.ts');
      return new HttpMetaStore({ url: metaStore.url, requestTimeoutMs, credentials, checksVersion: true });
    }
    case 'etcd': {
      const { EtcdMetaStore } = await import('../../log/metastore/etcd/etcdMetaStore.ts');
      return new EtcdMetaStore({
        ...etcdOptions(metaStore, { clusterId, requestTimeoutMs }, report),
        interrupt,
      });
    }
    case 'zookeeper': {
      const { ZooKeeperMetaStore } = await import('../../log/metastore/zookeeper/zooKeeperMetaStore.ts');
      return new ZooKeeperMetaStore(
        zooKeeperOptions(metaStore, { clusterId, timeoutMs: requestTimeoutMs }, report),
      );
    }
  }
}

/** Opens a MetaStore other than the configured one, with the same credentials. */
export async function openMetaStoreAt(address: string, config: Config, cwd: string): Promise<MetaStore> {
  const metaStore = metaStoreAt(address, config, (path) => resolve(cwd, path));
  if (metaStore === undefined)
    throw new DrError('E_USAGE', {
      message: `${describeValue(address)} is not a valid MetaStore address. Nothing was done.`,
      hint: `Write it as ${METASTORE_FORMS}.`,
    });
  return await openMetaStore({ ...config, metaStore }, credentialsNow(config.credentials), {
    reporter: silentReporter,
  });
}

/**
 * Whether a new repository may be created here: none exists yet, and no log requires one. An empty repository
 * in place of a lost one would look like a cluster without a history. A repository that cannot be read counts
 * as existing.
 */
async function mayBeMade(
  repository: Repository,
  cluster: Pick<Cluster, 'clusterId' | 'logServers' | 'metaStore'>,
): Promise<boolean> {
  try {
    if ((await repositoryIdentity(repository)) !== undefined) return false;
  } catch (error) {
    if (!isPortError(error, 'unavailable')) return false;
  }
  return (await readRequirements(cluster)).length === 0;
}
