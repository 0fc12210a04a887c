import type { Cluster } from '../../../engines/native/cluster.ts';
import { assertNoneDenies, assertNotAlive, checkPromptly } from '../../../engines/native/observe/liveness.ts';
import type { RebuildPlan } from './schema.ts';

/** Throws `E_SERVER_ALIVE` if a server is running although the rebuild would go without it. */
export async function assertServersLost(cluster: Cluster, plan: RebuildPlan): Promise<void> {
  const { givenUp, unheard } = listLostServers(plan);
  await assertNotAlive(cluster, givenUp);
  await assertNoneDenies(cluster, unheard);
}

/** The same check for a plan that has just been made. */
export async function assertServersLostPromptly(cluster: Cluster, plan: RebuildPlan): Promise<void> {
  const { givenUp, unheard } = listLostServers(plan);
  if (givenUp.length + unheard.length > 0)
    await checkPromptly(cluster, (prompt) => assertServersLost(prompt, plan));
}

/** A refused log counts too, because the plan asks for the consents with which it would be installed. */
function listLostServers({ logs, servers }: RebuildPlan) {
  const rebuilt = logs.filter(({ decision }) => decision === 'install' || decision === 'refuse');
  const unsealable = rebuilt.filter(({ lastSegment }) => lastSegment === 'unsealable');
  // A server that answers may hold the evidence that an unproven chain lacks.
  const isUnproven = rebuilt.some(({ verdict }) => verdict === 'unproven');
  return {
    givenUp: unsealable.flatMap(({ segments }) => segments.at(-1)?.nodeset ?? []),
    unheard: servers.filter(({ state }) => isUnproven && state === 'silent').map(({ id }) => id),
  };
}
