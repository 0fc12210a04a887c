import { nextCommand } from '../../../core/commandLine.ts';
import { hasConsent, missingFlags } from '../../../core/consent.ts';
import { EXIT } from '../../../core/errorCatalogue.ts';
import { refusal } from '../../../core/errors.ts';
import { adviseReaching } from '../../../core/native/knownServers.ts';
import { joined } from '../../../core/native/reconstruct/segments.ts';
import type { SealStep } from '../../../core/native/seal.ts';
import { anyOfText, listed, listOf, logsText } from '../../../core/text.ts';
import { assertNotAlive, checkPromptly } from '../../../engines/native/observe/liveness.ts';
import { describeLostPositions, type Effects, NOTHING_LOST } from '../../../plans/effects.ts';
import { exitByDecision, refuseByDecision } from '../../../plans/flow.ts';
import { planner } from '../../../plans/steps.ts';
import { RETURN_TO_DISKS } from '../../../plans/text.ts';
import type { LogCommand } from '../../shared/severalLogs.ts';
import { summarizeLogPlans } from '../../shared/severalLogs.ts';
import { applySeal, sealSteps } from './apply.ts';
import { draftSeal, type SealPlan } from './draft.ts';
import { sealedText, sealSummary, sealText } from './text.ts';

export const planSeal = planner(draftSeal, sealSteps);

export const sealKind: LogCommand<SealPlan, SealStep> = {
  steps: sealSteps,
  command: 'seal',
  summary: sealSummary,
  describeEffects,
  summarize: (plan) => summarizeLogPlans(sealKind, [plan], plan),
  isClean,
  text: sealText,
  wayWithoutLoss: ({ members, wouldSettle, needs, given }, { command }) => {
    const silent = members.filter(({ state }) => state === 'silent').map(({ id }) => id);
    const able = wouldSettle.filter((servers) => servers.every((id) => silent.includes(id)));
    const missing = missingFlags({ needs, given });
    if (missing.length === 0) return undefined;
    if (able.length === 0) return hasConsent(missing, 'accept-loss') ? RETURN_TO_DISKS : undefined;
    return `${adviseReaching(members, able, anyOfText(able))}, and plan again: \`${command}\``;
  },
  exitCode: (plan) =>
    plan.sealable && !hasConsent(plan.given, 'accept-loss') ? exitByDecision(plan) : EXIT.attention,
  refuseUnlessApplicable,
  assertFeasible: async (cluster, { needs, nodeset }) => {
    if (hasConsent(needs, 'accept-loss'))
      await checkPromptly(cluster, (prompt) => assertNotAlive(prompt, nodeset));
  },
  apply: async (plan, { cluster, journal }) => {
    const result = await applySeal({ cluster, plan, journal });
    const { whole: sealedOn, ...rest } = result;
    return {
      results: { result: { logId: plan.logId, logletId: plan.logletId, sealedOn, ...rest } },
      ...(plan.place === 'last' && { isServing: false, logs: [plan.logId] }),
      text: sealedText(plan, result),
      next:
        plan.place === 'last'
          ? `\`${nextCommand('reconfigure', plan.logId, '--apply')}\`, so that the log accepts appends again.`
          : undefined,
      exit: isClean(result) ? EXIT.done : EXIT.attention,
    };
  },
};

function describeEffects(plans: readonly SealPlan[]): Effects {
  const losses = plans
    .filter(({ needs }) => hasConsent(needs, 'accept-loss'))
    .map(({ logId, gaps = [], tail }) => ({
      logId,
      loss: { lost: [], possiblyLost: joined([...gaps, { from: tail }]) },
      restorableTo: gaps.at(-1)?.to,
    }));
  const thin = plans.filter(({ members }) => members.some(({ localTail }) => localTail === undefined));
  return {
    logs: listOf(
      describeLostPositions(losses) ??
        (plans.length > 0 && plans.every(({ sealable }) => sealable) && NOTHING_LOST),
      describeBackedUp(plans),
    ),
    temporary: listOf(
      thin.length > 0 &&
        `Parts of ${logsText(thin.map(({ logId }) => logId))} may have too few copies until a repair.`,
    ),
  };
}

/** The seal knows only where the backed-up entries end, and not whether they are intact. */
function describeBackedUp(plans: readonly SealPlan[]): string | undefined {
  const helped = plans.filter(({ gaps = [], backedUp = 0n }) => gaps.some(({ from }) => from < backedUp));
  if (helped.length === 0) return undefined;
  const ends = helped.slice(0, 2).map(({ logId, backedUp }) => `log ${logId} up to ${backedUp}`);
  return `The backups have ${listed(listOf(...ends, helped.length > 2 && 'more'))}, which you can restore afterwards.`;
}

function refuseUnlessApplicable(plan: SealPlan): void {
  const missing = missingFlags(plan);
  if (plan.decision === 'refuse' && hasConsent(missing, 'metastore-down'))
    throw refusal('E_METASTORE_UNAVAILABLE', {
      message: plan.problems.join(' '),
      hint: 'Bring the MetaStore back, or seal anyway with --metastore-down.',
    });
  if (plan.decision === 'refuse' && missing.length === 0 && plan.sealable)
    throw refusal('E_CONTRADICTION', { message: plan.problems.join(' ') });
  refuseByDecision(plan, 'E_UNSEALABLE');
}

function isClean({ underReplicated, lossFrom }: SealStep): boolean {
  return !underReplicated && lossFrom === undefined;
}
