import type { ChainEvidence, Observation } from '../../core/evidence.ts';
import { recoveryId } from '../../core/ids.ts';
import type { Chain } from '../../core/native/chain.ts';
import {
  compareGenerations,
  compareMoments,
  type Generation,
  greatestGeneration,
} from '../../core/native/generation.ts';
import type { MetaStoreAdmin, SurvivorContents } from '../../engines/metastore/admin.ts';
import type { ServingCluster } from '../../engines/metastore/newCluster/clusters.ts';
import {
  inspectRemains,
  type MetaStoreRemains,
  type RegisterRules,
  type RemainsRequest,
} from '../../engines/metastore/remains.ts';
import type { FoundSurvivor } from '../../engines/metastore/survivors.ts';
import { type Cluster, readRegisters } from '../../engines/native/cluster.ts';
import { type ExtraEvidence, observe } from '../../engines/native/observe/observe.ts';
import type { MetaStore } from '../../log/metaStore.ts';

/** Everything that survives of the MetaStore, and all other evidence about the chains. */
export interface Remains extends MetaStoreRemains<SurvivorContents> {
  readonly engine: MetaStoreAdmin['kind'];
  readonly controlledBy: 'tool' | 'operator';
  readonly observation: Observation;
}

interface ObserveRequest extends RemainsRequest {
  readonly cluster: Cluster;
  readonly admin: MetaStoreAdmin;
  readonly extra: ExtraEvidence;
}

/** Changes nothing: the survivors are copied, and only the copies are opened. */
export async function observeRemains({
  cluster,
  admin,
  extra,
  ...request
}: ObserveRequest): Promise<Remains> {
  const members = await admin.observe();
  // The LogServers are asked last. Connecting now lets their handshakes and timeouts overlap with the rest.
  void Promise.allSettled([...cluster.logServers.values()].map((server) => server.status()));
  const rules: RegisterRules<MetaStore, SurvivorContents> = {
    isFilled: async (registers) => (await registers.list()).length > 0,
    chooseCluster: (clusters) => chooseCluster(cluster, admin, clusters),
    count: ({ chains }) => chains.length,
    compare: (a, b) => byNewestChains(a.chains, b.chains),
  };
  const remains = await inspectRemains({ ...request, admin, rules, members });
  const { serving, survivors, chosen } = remains;
  // Observe the registers as the plan will find them when it writes.
  const opened = admin.kind !== 'file' && serving.length > 0 ? admin.registers(serving) : undefined;
  const into = admin.kind === 'file' ? cluster.metaStore : (opened ?? asRegisters(chosen?.contents?.chains));
  try {
    const evidence = { ...extra, caches: [...(extra.caches ?? []), ...chainsOf(survivors)] };
    const observation = await observe(cluster, evidence, into);
    const { kind: engine, controlledBy } = admin;
    return { ...remains, engine, controlledBy, observation };
  } finally {
    await opened?.close();
  }
}

/** Survivors are evidence, not an authority: their chains were current once, but may be out of date. */
function chainsOf(survivors: readonly FoundSurvivor[]): ChainEvidence[] {
  return survivors.flatMap(({ name, contents }) =>
    (contents?.chains ?? []).map((chain): ChainEvidence => ({ source: 'metastore', name, chain })),
  );
}

/**
 * Several clusters serve if an old majority has come back, or if a member was restored from a snapshot by
 * itself. The one with the highest generation is chosen, then the one with the newer chains, then the one
 * with more members.
 */
async function chooseCluster(
  { reporter }: Cluster,
  admin: MetaStoreAdmin,
  clusters: readonly ServingCluster[],
): Promise<ServingCluster> {
  const groups = await Promise.all(
    clusters.map(async (group) => {
      const registers = admin.registers(group);
      const chains = await readRegisters(registers).finally(() => registers.close());
      return { group, chains, generation: greatestGeneration(chains.map(({ generation }) => generation)) };
    }),
  );
  groups.sort(
    (a, b) =>
      compareGenerations(b.generation ?? NONE, a.generation ?? NONE) ||
      byNewestChains(a.chains, b.chains) ||
      b.group.length - a.group.length,
  );
  const [newest] = groups;
  reporter.warn(
    `${clusters.length} clusters answer at the configured addresses. This plan uses the most recent one.`,
  );
  return newest?.group ?? [];
}

const NONE: Generation = { number: 0, recoveryId: recoveryId('00000000000000000000000000') };

function asRegisters(chains: readonly Chain[] = []): Pick<MetaStore, 'list' | 'get'> {
  return {
    list: async () => chains.map(({ logId }) => logId),
    get: async (logId) => chains.find((chain) => chain.logId === logId),
  };
}

/** Compares two sets of chains. The set that has the newer chain for more logs sorts first. */
function byNewestChains(a: readonly Chain[], b: readonly Chain[]): number {
  return countNewer(b, a) - countNewer(a, b);
}

function countNewer(chains: readonly Chain[], than: readonly Chain[]): number {
  const others = new Map(than.map((chain) => [chain.logId, chain]));
  return chains.filter((chain) => {
    const other = others.get(chain.logId);
    return other === undefined || compareMoments(chain, other) > 0;
  }).length;
}
