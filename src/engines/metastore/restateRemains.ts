import { attempt, isPortError, refusal } from '../../core/errors.ts';
import type { RegisterSet } from '../../core/registerSet.ts';
import type { RegisterStore } from '../../log/registerStore.ts';
import type { RegisterStoreAdmin, SurvivorSet } from './admin.ts';
import { inspectRemains, type MetaStoreRemains, type RegisterRules, type RemainsRequest } from './remains.ts';

/** Everything that survives of an etcd cluster that holds Restate's registers. */
export interface EtcdRemains extends MetaStoreRemains<SurvivorSet> {
  /** Present if members keep serving. It asks only those, because another member may answer with other data. */
  readonly readServed?: () => Promise<RegisterSet>;
}

const RULES: RegisterRules<RegisterStore, SurvivorSet> = {
  async isFilled(store) {
    const registers = await attempt(() => store.readAll(), 'corrupt');
    return isPortError(registers) || registers.size > 0;
  },
  // If an old majority has come back, the nodes alternate between two stores.
  async chooseCluster(clusters) {
    const members = clusters
      .flat()
      .map(({ name, clientUrl, clusterId }) => `${name} (${clientUrl}) of cluster ${clusterId}`);
    throw refusal('E_CONTRADICTION', {
      message: `The etcd addresses that the nodes use lead to several etcd clusters: ${members.join(', ')}.`,
      hint: 'An old cluster has come back. Stop its members, and plan again.',
    });
  },
  count: ({ registers }) => registers.size,
  compare: (a, b) => countNewer(b, a) - countNewer(a, b),
};

/** Read-only: originals are copied, and only copies are opened. */
export async function observeEtcd(admin: RegisterStoreAdmin, request: RemainsRequest): Promise<EtcdRemains> {
  const remains = await inspectRemains({ ...request, admin, rules: RULES, members: await admin.observe() });
  if (remains.serving.length === 0) return remains;
  const readServed = async (): Promise<RegisterSet> => {
    const registers = admin.registers(remains.serving);
    return await registers.readAll().finally(() => registers.close());
  };
  return { ...remains, readServed };
}

function countNewer({ registers }: SurvivorSet, than: SurvivorSet): number {
  return [...registers].filter(([key, { version }]) => version > (than.registers.get(key)?.version ?? 0))
    .length;
}
