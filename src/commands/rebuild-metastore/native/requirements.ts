import { encodeConsent, listGiven, missingFlags } from '../../../core/consent.ts';
import { readConsent } from '../../../core/native/reconstruct/rebuild.ts';
import type { Plan } from '../../../plans/plan.ts';
import { type Requirements, readRequirements } from '../../../plans/requirements.ts';
import type { RebuildPlan } from './schema.ts';

/** A native rebuild has a decision and consents for each log, and none for the whole plan. */
export function rebuildRequirements(plan: RebuildPlan): Requirements {
  const { logs } = plan;
  const given = listGiven(readConsent(plan));
  const refused = logs.filter(({ decision }) => decision === 'refuse');
  const lacksRepository = logs.some(({ repositoryMissing }) => repositoryMissing !== undefined);
  const optional = lacksRepository ? [encodeConsent({ kind: 'repository-destroyed' })] : [];
  return {
    isRefused: refused.length > 0,
    consents: missingFlags({ needs: [...new Set(refused.flatMap(({ needs }) => needs))], given }),
    optionalConsents: missingFlags({ needs: optional, given }),
    inputs: [],
    isPartial: logs.some(({ decision }) => decision === 'left out'),
  };
}

/** For a plan that contains a rebuild, and lists the consents of all its logs among its own. */
export function requirementsWithRebuild(plan: Plan & { readonly rebuild: RebuildPlan }): Requirements {
  const own = readRequirements(plan);
  const { optionalConsents, isPartial } = rebuildRequirements(plan.rebuild);
  // The other logs must not wait for a decision about a log that is left out.
  const postponed = plan.rebuild.logs
    .filter(({ decision }) => decision === 'left out')
    .flatMap(({ logId: subject }) => [
      encodeConsent({ kind: 'accept-loss', subject }),
      encodeConsent({ kind: 'accept-unproven', subject }),
    ]);
  const consents = own.consents.filter((flag) => !postponed.includes(flag));
  return { ...own, consents, optionalConsents, isPartial };
}
