import { refusal } from '../../core/errors.ts';
import type { ServerId } from '../../core/ids.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import { assertCurrent } from '../../engines/native/currentRegister.ts';
import { observe } from '../../engines/native/observe.ts';
import type { RetireConsent, RetirePlanInput } from './plan.ts';

/**
 * Observes the cluster for `planRetire`. A server that was removed from the configuration can still be named, if a
 * loglet lists it.
 */
export async function observeRetire(
  cluster: Cluster,
  server: ServerId,
  consent: RetireConsent,
): Promise<RetirePlanInput> {
  const observation = await observe(cluster);
  if (!observation.servers.some((one) => one.serverId === server))
    throw refusal('E_UNKNOWN_SERVER', {
      message: `${server} is neither in the configuration nor named by any loglet.`,
    });
  // The plan counts only the entries of the register's chain, and the server may hold the other side of a fork.
  await assertCurrent(cluster, { seen: observation, refusesForks: true });
  return { observation, clusterName: cluster.name, server, consent };
}
