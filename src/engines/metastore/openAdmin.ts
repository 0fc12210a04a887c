import { join } from 'node:path';
import type { Config, EtcdConfig, ProcessControl, RestateConfig } from '../../config/config.ts';
import type { MemberConfig } from '../../config/members.ts';
import { listZooKeeperMembers } from '../../config/zookeeperMetaStore.ts';
import { omitUndefined } from '../../core/compare.ts';
import { DrError } from '../../core/errors.ts';
import type { MetaStore } from '../../log/metaStore.ts';
import { EtcdMetaStore } from '../../log/metastore/etcd/etcdMetaStore.ts';
import { EtcdRegisterStore } from '../../log/metastore/etcd/etcdRegisterStore.ts';
import { EtcdGateway, type GatewayOptions } from '../../log/metastore/etcd/gateway.ts';
import { streamSnapshot } from '../../log/metastore/etcd/snapshot.ts';
import { currentValue } from '../../system/files.ts';
import { etcdOptions, zooKeeperOptions } from '../common/credentials.ts';
import { type HostContext, openMemberDriver } from '../hosts/open.ts';
import type { MetaStoreAdmin, RegisterStoreAdmin, SurvivorContents, SurvivorSet } from './admin.ts';
import { ETCD_ON_HOST } from './etcd/onHost.ts';
import { chainsIn, type Engine, registersIn } from './etcd/options.ts';
import { DrivenHosts } from './hosts/drivenHosts.ts';
import type { MemberHosts, MemberHostsOptions } from './hosts/memberHosts.ts';
import { PrintedHosts } from './hosts/printedHosts.ts';
import type { MemberProduct } from './hosts/product.ts';

/** The members of the configured MetaStore, as processes with data directories. */
export async function openMetaStoreAdmin(config: Config, context: HostContext): Promise<MetaStoreAdmin> {
  const { metaStore, cluster, timeouts } = config;
  if (metaStore.kind === 'zookeeper') {
    const { ZooKeeperAdmin } = await import('./zookeeper/zooKeeperAdmin.ts');
    const { ZOOKEEPER_ON_HOST } = await import('./zookeeper/onHost.ts');
    const driver = zooKeeperOptions(metaStore, { clusterId: cluster.id, timeoutMs: timeouts.requestMs });
    return new ZooKeeperAdmin({
      ...context,
      config: metaStore,
      openHosts: await openMemberHosts(
        metaStore.processControl,
        ZOOKEEPER_ON_HOST,
        listZooKeeperMembers(metaStore),
        context,
      ),
      driver,
      logletUrl: config.zookeeper?.url,
      workDir: join(config.stateDir, 'force-new-cluster'),
    });
  }
  const isEtcd = metaStore.kind === 'etcd';
  const etcd: EtcdConfig = isEtcd
    ? metaStore
    : { kind: 'etcd', endpoints: [], prefix: `/vlog-dr/${cluster.id}` };
  const reach = etcdOptions(etcd, { clusterId: cluster.id, requestTimeoutMs: timeouts.requestMs });
  const engine: Engine<MetaStore, Pick<SurvivorContents, 'chains'>> = {
    prefix: etcd.prefix,
    openRegisters: (endpoints) => new EtcdMetaStore({ ...reach, endpoints }),
    read: async (store) => {
      const { chains, problems } = await chainsIn(store);
      return { held: { chains }, problems };
    },
    openFile: async (dir) => {
      const { openFileMetaStore } = await import('../../log/metastore/file.ts');
      return await openFileMetaStore({ dir, clusterId: cluster.id });
    },
  };
  const members = isEtcd ? membersOf(config, metaStore) : [];
  const options = { ...context, members, ...(await optionsOf(config, etcd, reach, context)) };
  const { EtcdAdmin } = await import('./etcd/etcdAdmin.ts');
  return new EtcdAdmin(options, engine, isEtcd ? 'etcd' : 'file');
}

/** The members of the etcd in which Restate keeps its registers. */
export async function openRegisterStoreAdmin(
  config: RestateConfig,
  etcd: Omit<EtcdConfig, 'prefix'>,
  context: HostContext,
): Promise<RegisterStoreAdmin> {
  const { requestMs } = config.timeouts;
  const reach = etcdOptions({ ...etcd, prefix: '' }, { requestTimeoutMs: requestMs });
  const engine: Engine<EtcdRegisterStore, Pick<SurvivorSet, 'registers'>> = {
    openRegisters: (endpoints) => new EtcdRegisterStore({ ...reach, endpoints }),
    read: async (store) => {
      const { registers, problems } = await registersIn(store);
      return { held: { registers }, problems, keys: await store.countOf(registers) };
    },
  };
  const members = membersOf(config, etcd);
  const options = { ...context, members, ...(await optionsOf(config, etcd, reach, context)) };
  const { EtcdAdmin } = await import('./etcd/etcdAdmin.ts');
  return new EtcdAdmin(options, engine, 'etcd');
}

/** The options for connecting to members and their copies, with the configured user and certificates. */
async function optionsOf(
  { stateDir }: Pick<Config, 'stateDir'>,
  etcd: Omit<EtcdConfig, 'prefix'>,
  reach: GatewayOptions,
  context: HostContext,
) {
  const { maxRequestBytes, localRunDir } = etcd;
  const user = currentValue(reach.user);
  return {
    workDir: join(stateDir, 'force-new-cluster'),
    openHosts: await openMemberHosts(etcd.processControl, ETCD_ON_HOST, etcd.members ?? [], context),
    openGateway: (endpoint: string, requestTimeoutMs = reach.requestTimeoutMs) =>
      new EtcdGateway({ ...reach, endpoints: [endpoint], requestTimeoutMs }),
    streamSnapshot: (endpoint: string, signal: AbortSignal) => streamSnapshot(reach, endpoint, signal),
    ...omitUndefined({ maxRequestBytes, localRunDir, user }),
  };
}

function membersOf(
  { file }: Pick<Config, 'file'>,
  { members, endpoints }: Omit<EtcdConfig, 'prefix'>,
): readonly MemberConfig[] {
  if (members !== undefined && members.length > 0) return members;
  throw new DrError('E_CONFIG', {
    message: `${file} lists the client addresses of etcd, but not its members. Nothing was done.`,
    hint:
      `Add \`metaStore.members\`, with the name, clientUrl (${endpoints.join(', ')}), ` +
      'peerUrl and dataDir of each member. See `etcdctl member list`.',
    context: { file },
  });
}

/** Returns a function that creates the `MemberHosts` of the configured `processControl`. It contacts nothing. */
async function openMemberHosts<Member extends { readonly name: string }>(
  configured: ProcessControl | undefined,
  product: MemberProduct<Member>,
  members: readonly Member[],
  context: HostContext,
): Promise<(answers: MemberHostsOptions['answers']) => MemberHosts> {
  // The packages name the unit and the user alike.
  const control = configured ?? { kind: 'systemd', unit: product.account };
  if (control.kind !== 'hooks' && control.automatic !== true)
    return () => new PrintedHosts(control, product, members, context.reporter);
  const driver = await openMemberDriver(control, context);
  return (answers) => new DrivenHosts(driver, product, members, { ...context, answers });
}
