import { attempt, isPortError, messageOf } from '../../core/errors.ts';
import { inflect, listed } from '../../core/text.ts';
import type { LogServer } from '../../log/logServer.ts';
import { classifyAccessFailure } from '../../system/accessFailure.ts';
import type { Clock } from '../../system/ports.ts';
import { rest } from '../../system/retry.ts';
import type { AnyConnection } from '../clusters/connection.ts';
import type { Cluster } from '../native/cluster.ts';
import { findFailingRequest } from '../native/observe/requestProbe.ts';
import { findMetaStoreObstacle } from '../native/observe/usableMetaStore.ts';
import type { RestateCluster } from '../restate/cluster.ts';

/** A server that cannot be used answers promptly, so there is no need to wait for those that are down. */
const PATIENCE_MS = 2_000;

/** Describes the servers and the MetaStore that answer, but that this machine cannot use. */
export async function describeUnusableServers(
  connection: AnyConnection,
  clock: Clock,
): Promise<string | undefined> {
  const found = new Map<string, string>();
  const asking =
    connection.engine === 'native'
      ? askNative(connection.cluster, found)
      : askRestate(connection.cluster, found);
  const done = new AbortController();
  await Promise.race([Promise.allSettled(asking), rest(clock, PATIENCE_MS, done.signal)]);
  done.abort();
  const names = [...found.keys()].sort();
  const [first] = names;
  if (first === undefined) return undefined;
  return `This machine cannot use ${listed(names)}, although ${inflect(names.length, 'it answers', 'they answer')} (${found.get(first)}).`;
}

function askNative({ logServers, metaStore }: Cluster, found: Map<string, string>): Promise<void>[] {
  const askServer = async (server: LogServer): Promise<void> => {
    const status = await attempt(() => server.status());
    const error = isPortError(status) ? status : await findFailingRequest(server);
    if (classifyAccessFailure(error) !== undefined) found.set(server.serverId, messageOf(error));
  };
  const askMetaStore = async (): Promise<void> => {
    const obstacle = await findMetaStoreObstacle(metaStore);
    if (obstacle !== undefined) found.set('the MetaStore', obstacle);
  };
  return [...[...logServers.values()].map(askServer), askMetaStore()];
}

function askRestate(cluster: RestateCluster, found: Map<string, string>): Promise<void>[] {
  const askNodes = async (): Promise<void> => {
    for (const { address, answer } of await cluster.observe())
      if (answer.kind === 'silent' && answer.accessFailure !== undefined) found.set(address, answer.reason);
  };
  const askStore = async (): Promise<void> => {
    const versions = await attempt(() => cluster.registers.versions());
    if (classifyAccessFailure(versions) !== undefined) found.set('the metadata store', messageOf(versions));
  };
  return [askNodes(), askStore()];
}
