import type { Config, EnsembleConfig } from '../../../config/config.ts';
import { ENSEMBLE_LOCATION } from '../../../core/native/ensemble.ts';
import { ZooKeeperStore } from '../../../log/loglets/zookeeper/zooKeeperStore.ts';
import type { LogServer } from '../../../log/logServer.ts';
import { ZooKeeperSession } from '../../../log/zookeeper/session.ts';
import { toMember } from '../../../log/zookeeper/splitGuard.ts';
import type { Random, Runtime } from '../../../system/ports.ts';
import { credentialsNow, loginNow, warnOfRenewal } from '../../common/credentials.ts';
import type { Ensemble } from '../cluster.ts';

/** Opens the ensemble for ZooKeeper loglets. Nothing is contacted until the first call. */
export function openEnsemble(
  { id: serverId, url, ...files }: EnsembleConfig,
  { cluster, timeouts }: Pick<Config, 'cluster' | 'timeouts'>,
  { clock, random, reporter, version }: Runtime & { readonly random: Random; readonly version: string },
): { readonly ensemble: Ensemble; readonly store: LogServer } {
  const timeoutMs = timeouts.requestMs;
  const certificates = credentialsNow(files, warnOfRenewal(reporter));
  const auth = loginNow(files, warnOfRenewal(reporter));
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
  const members = async () => (await session.readStatuses()).map((one) => toMember(one.server, one.status));
  return { ensemble: { serverId, url: session.url, members }, store };
}
