import { applyAdmit, observeAdmit } from '../../src/commands/admit/apply.ts';
import { planAdmit } from '../../src/commands/admit/plan.ts';
import { applyRepair } from '../../src/commands/repair/native/apply.ts';
import type { RepairPlan } from '../../src/commands/repair/native/draft.ts';
import { planRepair } from '../../src/commands/repair/native/plan.ts';
import { applyRestore } from '../../src/commands/restore/native/log/apply.ts';
import { observeAndPlan } from '../../src/commands/restore/native/log/plan.ts';
import { decodePlanFile } from '../../src/commands/shared/savedPlans.ts';
import { NO_EVIDENCE } from '../../src/core/evidence.ts';
import { type ServerId, serverId } from '../../src/core/ids.ts';
import type { Cluster } from '../../src/engines/native/cluster.ts';
import { observeCluster } from '../../src/engines/native/observe/clusterState.ts';
import { encodePlanFile } from '../../src/plans/file.ts';
import type { LogArchive } from '../../src/repository/native/data/logArchive.ts';
import { LOG, type TestCluster } from './cluster.ts';
import { memoryJournal } from './memoryJournal.ts';

export const newJournal = ({ random, clock }: Cluster) => memoryJournal({ runId: random.ulid(), clock });

export async function planned(ops: Cluster, ...replace: string[]): Promise<RepairPlan> {
  const observed = await observeCluster(ops);
  const cluster = { id: ops.clusterId, name: ops.name };
  const plan = planRepair({ cluster, observed, replace: replace.map(serverId) });
  return decodePlanFile(
    'plan.json',
    encodePlanFile({ plan, evidence: NO_EVIDENCE, targetMetaStore: 'registers' }),
  ).plan as RepairPlan;
}

export async function repair(ops: Cluster, ...replace: string[]) {
  const plan = await planned(ops, ...replace);
  return applyRepair({ cluster: ops, plan, journal: newJournal(ops).journal });
}

/** Gives a server a new, empty disk and admits it. */
export async function replaceDisk(cluster: TestCluster, ops: Cluster, id: ServerId | string): Promise<void> {
  wipe(cluster, id);
  await admit(ops, id);
}

export function wipe(cluster: TestCluster, id: ServerId | string): void {
  cluster.server(id).wipe();
  cluster.server(id).restart();
}

export async function admit(ops: Cluster, id: string): Promise<void> {
  const plan = planAdmit(await observeAdmit(ops, serverId(id)));
  await applyAdmit({ cluster: ops, plan, journal: newJournal(ops).journal });
}

/** Restores the segments of log 1 that no server can supply. */
export async function restoreLog(deps: { readonly cluster: Cluster; readonly archive: LogArchive }) {
  const plan = await observeAndPlan(deps, LOG, new Set());
  return applyRestore({ ...deps, plan, journal: newJournal(deps.cluster).journal });
}
