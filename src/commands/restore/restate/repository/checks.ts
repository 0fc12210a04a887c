import { DrError, NoChange } from '../../../../core/errors.ts';
import { judgeSigns } from '../../../../core/restate/nodes/clusterSigns.ts';
import { findIncompatibilities } from '../../../../core/restate/nodes/compatibility.ts';
import { findTargetObstacles, listEmptyNodes } from '../../../../core/restate/restore/target.ts';
import type { FoundSet } from '../../../../core/restate/sets.ts';
import type { RestateContext } from '../../../../engines/restate/context.ts';
import { withDestination } from '../../../../engines/restate/restore/destination.ts';
import { findClusterSigns, type Search } from '../../../../engines/restate/restore/oldCluster.ts';
import { readRequirements } from '../../../../engines/restate/restore/requirements.ts';
import { digestContent, observeTarget } from '../../../../engines/restate/restore/target.ts';
import type { RestoreClusterPlan } from './draft.ts';

/**
 * The conditions of a plan that a run checks again, because the plan may have been saved or the run resumed.
 */

interface Checking extends RestateContext {
  readonly plan: RestoreClusterPlan;
  /** The registers that the new nodes receive. */
  readonly old: FoundSet;
}

export function describeSearch(
  { cluster, source }: Pick<RestoreClusterPlan, 'cluster' | 'source'>,
  old: FoundSet,
  targets: readonly { readonly address: string }[],
): Search {
  return {
    fingerprints: [source.fingerprint, cluster.id].map(BigInt),
    addresses: old.nodes?.nodes.map(({ address }) => address) ?? [],
    targets: targets.map(({ address }) => address),
  };
}

export async function assertStillEmpty(input: Checking): Promise<void> {
  const { old, plan } = input;
  const use = { old, isCopy: plan.copy !== undefined };
  const target = await withDestination(input, await observeTarget(input, old, digestContent(plan)), use);
  const obstacles = [
    ...findTargetObstacles(target, input.name),
    ...findIncompatibilities(readRequirements(old), listEmptyNodes(target)),
  ];
  if (target.destination !== plan.destination)
    obstacles.push('`partitionSnapshots` has changed since the plan was made.');
  if (obstacles.length > 0)
    throw new DrError('E_PLAN_OUT_OF_DATE', {
      message: obstacles.join(' '),
      effect: new NoChange('The nodes were not changed.'),
      hint: 'Plan again.',
    });
}

export async function assertOldClusterStopped(input: Checking): Promise<void> {
  const { plan, old } = input;
  if (plan.copy !== undefined) return;
  const search = { ...describeSearch(plan, old, plan.nodes), since: plan.archiveMarks };
  const { signs } = await findClusterSigns(input, search);
  const { obstacles, doubts } = judgeSigns(signs, [plan.source.fingerprint, plan.cluster.id]);
  const problems = [
    ...obstacles,
    ...doubts.flatMap(({ problem, need }) => (plan.given.includes(need) ? [] : problem)),
  ];
  if (problems.length === 0) return;
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message: `${problems.join(' ')} No partition was started.`,
    hint: 'Stop that cluster, and resume the run or plan again.',
  });
}
