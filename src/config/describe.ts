import { shellText } from '../core/commandLine.ts';
import { listOf } from '../core/text.ts';
import type { Config, EtcdConfig, MetaStoreConfig, ProcessControl, RestateConfig } from './config.ts';

export function listNativeAddresses({ logServers, metaStore, zookeeper }: Config): string[] {
  const location =
    metaStore.kind === 'etcd'
      ? metaStore.endpoints.join(', ')
      : metaStore.kind === 'file'
        ? metaStore.dir
        : metaStore.url;
  return [
    ...[...logServers, ...(zookeeper ? [zookeeper] : [])].map((server) => `${server.id} ${server.url}`),
    `MetaStore ${location}`,
    ...describeMemberControl(metaStore),
  ];
}

export function listRestateAddresses(config: RestateConfig): string[] {
  const { addresses, nodes, dial = {}, metaStore, partitionSnapshots, processControl: control } = config;
  return listOf(
    ...nodes.map(({ name, address, host }) => `${name} ${address}${host ? ` on host ${host}` : ''}`),
    ...addresses.filter((address) => nodes.every((node) => node.address !== address)),
    ...Object.entries(dial).map(([from, to]) => `${from} is dialled at ${to}`),
    metaStore.kind === 'etcd' && `etcd ${metaStore.endpoints.join(', ')}`,
    partitionSnapshots &&
      `partition snapshots ${listOf(partitionSnapshots.url, partitionSnapshots.endpoint).join(' at ')}`,
    config.snapshotCache !== undefined && `snapshot cache ${config.snapshotCache}`,
    ...describeControl(control, 'nodes'),
    ...(metaStore.kind === 'etcd' ? describeMemberControl(metaStore) : []),
  );
}

function describeMemberControl(metaStore: MetaStoreConfig | Omit<EtcdConfig, 'prefix'>): string[] {
  if (metaStore.kind !== 'etcd' && metaStore.kind !== 'zookeeper') return [];
  const { processControl, members = [] } = metaStore;
  if (processControl === undefined) return [];
  const hosts = members.map((member) => {
    const address = 'peerUrl' in member ? member.peerUrl : member.address;
    return `member ${member.name} on host ${member.host ?? address}`;
  });
  return [...describeControl(processControl, 'members'), ...hosts];
}

function describeControl(control: ProcessControl, servers: string): string[] {
  if (control.kind !== 'hooks')
    return listOf(control.automatic === true && `${servers} are controlled through ${control.kind}`);
  const hooks = [control.status, control.stop, control.start, control.shell];
  return hooks.map((hook) => `a hook that runs on this machine: ${shellText(hook)}`);
}
