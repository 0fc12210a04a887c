import type { Config, EnsembleConfig } from '../../config/config.ts';
import { ENSEMBLE_LOCATION, type EnsembleMember } from '../../core/ensemble.ts';
import { ZooKeeperStore } from '../../log/loglets/zookeeper/zooKeeperStore.ts';
import type { LogServer } from '../../log/logServer.ts';
import { ZooKeeperSession } from '../../log/zookeeper/session.ts';
import { toMember } from '../../log/zookeeper/splitGuard.ts';
import type { Clock, Random } from '../../system/ports.ts';
import { credentialsIn, readCredential } from '../credentials.ts';
import type { Ensemble } from './cluster.ts';

/** Opens the ensemble for ZooKeeper loglets. Nothing is contacted until the first call. */
export function openEnsemble(
  { id: serverId, url, username, passwordFile, ...files }: EnsembleConfig,
  { cluster, timeouts }: Pick<Config, 'cluster' | 'timeouts'>,
  { clock, random, version }: { readonly clock: Clock; readonly random: Random; readonly version: string },
): { readonly ensemble: Ensemble; readonly store: LogServer } {
  const timeoutMs = timeouts.requestMs;
  const certificates = credentialsIn(files);
  const auth =
    username === undefined || passwordFile === undefined
      ? undefined
      : { username, password: readCredential(passwordFile, 'password file') };
  const session = new ZooKeeperSession({ url, timeoutMs, auth, tls: certificates, refusesSplit: true });
  const store = new ZooKeeperStore({
    session,
    serverId,
    clusterId: cluster.id,
    location: ENSEMBLE_LOCATION,
    software: `vlog-dr ${version}`,
    clock,
    random,
    timeoutMs,
  });
  const members = (): Promise<EnsembleMember[]> =>
    Promise.all(
      session.address.servers.map(async (server) => toMember(server, await session.readStatus(server))),
    );
  return { ensemble: { serverId, url: session.url, members }, store };
}
