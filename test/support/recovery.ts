import { applyRebuild } from '../../src/commands/rebuild-metastore/native/apply.ts';
import { planRebuild } from '../../src/commands/rebuild-metastore/native/plan.ts';
import type { RebuildPlan } from '../../src/commands/rebuild-metastore/native/schema.ts';
import { recoveryId } from '../../src/core/ids.ts';
import { type Consent, NO_CONSENT } from '../../src/core/native/reconstruct/consent.ts';
import type { Cluster } from '../../src/engines/native/cluster.ts';
import { type ExtraEvidence, observe } from '../../src/engines/native/observe/observe.ts';
import type { MetaStore } from '../../src/log/metaStore.ts';
import { Snapshots } from '../../src/repository/native/snapshots/snapshots.ts';
import { Budget } from '../../src/system/budget.ts';
import { CLUSTER_ID, type TestCluster } from './cluster.ts';
import { MemoryMetaStore } from './memory/metaStore.ts';
import { memoryJournal } from './memoryJournal.ts';

/** The test cluster as operations see it. */
export function operationsOn(cluster: TestCluster, difference: Partial<Cluster> = {}): Cluster {
  const { clock, random, repository } = cluster;
  const withSnapshots = cluster.policy.snapshots.mode !== 'off';
  return {
    clusterId: CLUSTER_ID,
    name: 'test',
    budget: new Budget(),
    logServers: cluster.servers,
    locations: new Map(
      [...cluster.servers.values()].map((server, index) => [server.serverId, `r1/z${(index % 3) + 1}`]),
    ),
    metaStore: cluster.metaStore,
    ...(withSnapshots && {
      snapshots: new Snapshots({ repository, clusterId: CLUSTER_ID, clock, random, writtenBy: 'a test' }),
    }),
    policy: cluster.policy,
    clock,
    random,
    reporter: cluster.reporter,
    ...difference,
  };
}

export interface RebuildRequest {
  readonly consent?: Partial<Consent>;
  readonly extra?: ExtraEvidence;
  readonly into?: MetaStore;
  readonly reconfigure?: boolean;
}

export async function planned(cluster: Cluster, request: RebuildRequest = {}): Promise<RebuildPlan> {
  const observation = await observe(cluster, request.extra ?? {}, request.into ?? new MemoryMetaStore());
  return planRebuild({
    observation,
    clusterName: cluster.name,
    consent: { ...NO_CONSENT, ...request.consent },
    recoveryId: recoveryId(cluster.random.ulid()),
    reconfigure: request.reconfigure === true,
  });
}

export async function applied(
  cluster: Cluster,
  plan: RebuildPlan,
  request: RebuildRequest & { into: MetaStore },
) {
  const { journal } = memoryJournal({ runId: cluster.random.ulid(), clock: cluster.clock });
  return applyRebuild({ cluster, plan, into: request.into, extra: request.extra ?? {}, journal });
}
