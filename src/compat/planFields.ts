import type { LogPlan } from '../core/reconstruct/rebuild.ts';
import type { RebuildPlan } from '../verbs/rebuild-metastore/native/schema.ts';
import type { AnyPlan } from '../verbs/savedPlans.ts';
import { withDocuments } from './wrapper.ts';

/**
 * Fields that the `--json` plans of 0.1.0 had. They are only printed: saved plans and their digests do not
 * have them.
 */
export const withPlanFields = withDocuments(addPlanFields);

function addPlanFields(plan: AnyPlan): object {
  if (plan.kind === 'rebuild-metastore') return addOtherSides(plan);
  if (plan.kind === 'force-new-cluster') return { ...plan, rebuild: addOtherSides(plan.rebuild) };
  if (plan.kind !== 'rebuild-registers' || plan.newEtcd === undefined) return plan;
  const survivors = plan.newEtcd.survivors.map((one) => ({ ...one, isReadable: one.engine !== undefined }));
  return { ...plan, newEtcd: { ...plan.newEtcd, survivors } };
}

function addOtherSides(plan: RebuildPlan): object {
  return { ...plan, logs: plan.logs.map((log) => ({ ...log, otherSides: listOtherSides(log) })) };
}

/** The loglets of a fork that are not among the planned segments. */
function listOtherSides({ sides, segments }: LogPlan): object[] {
  const planned = new Set(segments.map(({ logletId }) => logletId));
  const others = sides.flatMap(({ loglets }) => loglets).filter(({ logletId }) => !planned.has(logletId));
  return [...new Map(others.map(({ logletId, servers }) => [logletId, { logletId, servers }])).values()];
}
