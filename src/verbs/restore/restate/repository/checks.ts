import { DrError, NoChange } from '../../../../core/errors.ts';
import { judgeSigns } from '../../../../core/restate/clusterSigns.ts';
import type { Candidate } from '../../../../core/restate/compatibility.ts';
import { findIncompatibilities } from '../../../../core/restate/compatibility.ts';
import type { FoundSet } from '../../../../core/restate/sets.ts';
import type { RestateContext } from '../../../../engines/restate/context.ts';
import type { Search } from '../../../../engines/restate/load/oldCluster.ts';
import { findClusterSigns } from '../../../../engines/restate/load/oldCluster.ts';
import { readRequirements } from '../../../../engines/restate/load/requirements.ts';
import { identAt, pollNodes } from '../../../../engines/restate/nodes/nodeControl.ts';
import { withDestination } from './destination.ts';
import type { RestoreClusterPlan } from './plan.ts';
import { findObstacles, listCandidates } from './plan.ts';
import { digestContent, observeNodes } from './target.ts';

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
  const target = await withDestination(input, await observeNodes(input, old, digestContent(plan)), use);
  const obstacles = [
    ...findObstacles(target, input.name),
    ...findIncompatibilities(readRequirements(old), listCandidates(target)),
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

/**
 * A stopped node reveals nothing about its version, so the plan could not check the nodes that the run
 * starts.
 */
export async function checkStartedNodes(input: Checking): Promise<void> {
  const started = input.plan.nodes.flatMap(({ address, start }) => (start ? [{ address, name: start }] : []));
  const observed = await pollNodes(input, (nodes) => started.every(({ address }) => identAt(nodes, address)));
  const candidates = started
    .filter(({ address }) => identAt(observed, address))
    .map(async ({ address, name }) => ({
      name,
      capabilities: await input.cluster.capabilities(address),
    }));
  assertCompatible(input.old, await Promise.all(candidates));
}

export function assertCompatible(old: FoundSet, nodes: readonly Candidate[]): void {
  const problems = findIncompatibilities(readRequirements(old), nodes);
  if (problems.length === 0) return;
  throw new DrError('E_NOT_RESTORABLE', {
    message: `${problems.join(' ')} The nodes hold no data yet.`,
    hint: 'Start the nodes with that version and with empty data directories, and plan again.',
  });
}
