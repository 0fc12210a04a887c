import type { RestateConfig } from '../../config/config.ts';
import { inlineCommand } from '../../core/commandLine.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EtcdRegisterStore } from '../../log/metastore/etcd/etcdRegisterStore.ts';
import type { RegisterStore } from '../../log/registerStore.ts';
import { rememberRepository } from '../../repository/backends/file.ts';
import { watchDamage } from '../../repository/checks/reportDamage.ts';
import { SnapshotCache } from '../../repository/restate/bases/snapshotCache.ts';
import { from } from '../../system/origin.ts';
import { credentialsNow, etcdOptions, warnOfRenewal } from '../common/credentials.ts';
import { type ConnectOptions, openConfiguredRepository, openStore } from '../common/openRepository.ts';
import { openPlatform, type Platform } from '../hosts/open.ts';
import { BackupsWithConfig, textToSave } from './backup/savedConfig.ts';
import type { NodeControl, RestateCluster } from './cluster.ts';
import type { RestateConnection } from './connection.ts';
import { decodeChains, decodedOrUndefined } from './format/decode.ts';
import { AddressBook } from './nodes/addressBook.ts';
import { DriverNodeControl } from './nodes/driverNodeControl.ts';
import { LocalNodeControl } from './nodes/local.ts';
import { EvidenceNodeWatch } from './nodes/nodeWatch.ts';
import { defaultDataDir, OperatorNodeControl } from './nodes/processControl.ts';
import { GrpcNodeProbe } from './observe/nodeProbe.ts';
import { GrpcRestateCluster } from './restateCluster.ts';

/**
 * Creates the drivers for a Restate cluster. This module is loaded only if the configuration names such a
 * cluster.
 */
export async function connectRestate(
  config: RestateConfig,
  context: ConnectOptions,
): Promise<{ connection: RestateConnection; disconnect: () => Promise<void> }> {
  const platform = await openPlatform(config, context);
  const cluster = openCluster(config, platform, context);
  await cluster.recallAddresses();
  const processControl = openNodeControl(config, cluster, platform, context);
  const opened = await openConfiguredRepository(config, context.create, context);
  const damage = opened && watchDamage(opened);
  const repository = damage?.repository;
  if (context.create && repository) await rememberRepository(repository.url, config.stateDir);
  const { stateDir } = config;
  const { interrupt } = context;
  const destination = config.partitionSnapshots && { ...config.partitionSnapshots, stateDir, interrupt };
  const partitionSnapshots = destination && (await openStore(destination, false, context.reporter));
  const { clock, random, reporter, prompter } = context;
  // A store copies only within itself, so the cache shares the endpoint and the account of the destination.
  const { snapshotCache: url } = config;
  const cacheStore =
    destination && url !== undefined ? await openStore({ ...destination, url }, false, reporter) : undefined;
  const snapshotCache = cacheStore && new SnapshotCache(cacheStore, reporter);
  const writtenBy = `vlog-dr ${context.version}`;
  const backups = repository && new BackupsWithConfig({ repository, clock, writtenBy }, textToSave(config));
  const { name, fingerprint } = config.cluster;
  const { recoveryTimeObjectiveMs, standby: standbyConfig } = config;
  const connection: RestateConnection = {
    engine: 'restate',
    config,
    name,
    cluster,
    processControl,
    prompter,
    clock,
    random,
    reporter,
    configFile: config.file,
    ...omitUndefined({
      fingerprint,
      backups,
      partitionSnapshots,
      snapshotCache,
      recoveryTimeObjectiveMs,
      standbyConfig,
    }),
  };
  // The advice names the file, because a switchover connects to two clusters.
  const disconnect = async () => {
    if (decodedOrUndefined(cluster.lastChains, decodeChains)?.isWithheld)
      reporter.warn(
        'No log can get a new segment, because a restore point or a switchover has paused them. If neither ' +
          `is running, run ${inlineCommand('restore-point release', '--config', config.file)}.`,
      );
    if (processControl instanceof DriverNodeControl) processControl.close();
    await cluster.close();
    await platform.close?.();
    await damage?.save({ clock, reporter });
    await repository?.close();
    await partitionSnapshots?.close();
    await cacheStore?.close();
  };
  return { connection, disconnect };
}

/** Connects to a cluster through a single address, before a configuration exists. */
export function restateClusterAt(
  address: string,
  requestTimeoutMs: number,
  route: Pick<RestateConfig, 'dial' | 'tls'> = {},
): RestateCluster {
  const tls = credentialsNow(route.tls ?? {});
  return new GrpcRestateCluster({ addresses: [address], requestTimeoutMs, tls, dial: route.dial ?? {} });
}

function openCluster(
  config: RestateConfig,
  { resolve }: Platform,
  context: ConnectOptions,
): GrpcRestateCluster {
  const registers = openRegisters(config, context);
  const { fingerprint } = config.cluster;
  const addressBook = fingerprint === undefined ? undefined : new AddressBook(config.stateDir, fingerprint);
  return new GrpcRestateCluster({
    addresses: config.addresses,
    nodes: config.nodes,
    expected: config.cluster,
    requestTimeoutMs: config.timeouts.requestMs,
    tls: credentialsNow(config.tls ?? {}, warnOfRenewal(context.reporter)),
    ...omitUndefined({ dial: config.dial, resolve, registers, addressBook }),
    ...(config.metaStore.kind === 'object-store' && { keepsObjects: true }),
  });
}

/** Returns `undefined` if the registers are accessed through the nodes. */
function openRegisters(
  { metaStore, timeouts }: RestateConfig,
  { reporter, interrupt }: ConnectOptions,
): RegisterStore | undefined {
  if (metaStore.kind !== 'etcd') return undefined;
  const context = { requestTimeoutMs: timeouts.requestMs };
  const options = etcdOptions({ ...metaStore, prefix: '' }, context, warnOfRenewal(reporter));
  return from('metaStore', new EtcdRegisterStore({ ...options, interrupt }));
}

function openNodeControl(
  { nodes, localRunDir, addresses, processControl, stateDir, timeouts }: RestateConfig,
  { client }: GrpcRestateCluster,
  { driver }: Platform,
  context: ConnectOptions,
): NodeControl {
  const locations = nodes.length > 0 ? nodes : addresses.map((address) => ({ name: address, address }));
  const probe = new GrpcNodeProbe(client, locations, timeouts.requestMs);
  const watch = new EvidenceNodeWatch({ ...context, probe, stateDir });
  if (localRunDir !== undefined)
    return new LocalNodeControl(nodes, { clock: context.clock, runDir: localRunDir });
  const operator = new OperatorNodeControl(locations, { ...context, processControl, watch });
  if (driver === undefined) return operator;
  return new DriverNodeControl(nodes, {
    ...context,
    driver,
    watch,
    defaultDataDir: (name) => defaultDataDir(processControl, name),
    stopUnreachable: (node) => operator.stop(node),
  });
}
