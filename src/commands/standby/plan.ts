import { nextCommand } from '../../core/commandLine.ts';
import { omitUndefined } from '../../core/compare.ts';
import { hasConsent, missingFlags } from '../../core/consent.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { describeSourceEffects } from '../../core/restate/application/producers.ts';
import { SEED_AGAIN } from '../../core/restate/standby/standby.ts';
import { listOf } from '../../core/text.ts';
import { openStandby } from '../../engines/clusters/connection.ts';
import { findFailingInvocations } from '../../engines/restate/observe/failingInvocations.ts';
import { nextByDecision, refuseByDecision } from '../../plans/flow.ts';
import { runProcedure } from '../../plans/steps.ts';
import { endingText, titleOf } from '../../plans/text.ts';
import type { RestatePlanKind } from '../shared/planTarget.ts';
import { abandonSteps } from './abandon.ts';
import { promoteSteps } from './apply.ts';
import type { AbandonPlan, PromotePlan } from './schema.ts';
import { describeArchiveAge, planText, promotedText, summarizeLoss } from './text.ts';

export const promoteKind: RestatePlanKind<PromotePlan> = {
  steps: promoteSteps,
  text: planText,
  summarize: (plan) => ({
    effects: {
      logs: [summarizeLoss(plan.loss), ...describeArchiveAge(plan)],
      outside: describeSourceEffects(plan),
    },
    ...(plan.loss && { restoredTo: plan.loss.at }),
  }),
  // A command that can be pasted must not claim that a running production is fenced.
  next: (plan, typed) =>
    plan.decision === 'refuse' && hasConsent(plan.needs, 'production-fenced')
      ? undefined
      : nextByDecision(plan, typed),
  wayWithoutLoss: (plan, { command }) => {
    const missing = missingFlags(plan);
    if (!hasConsent(missing, 'accept-loss') || hasConsent(missing, 'production-fenced')) return undefined;
    return `resolve the problems above, so that the standby can apply the whole archive, and plan again: \`${command}\``;
  },
  refuseUnlessApplicable: (plan) =>
    refuseByDecision(plan, plan.needs.length > plan.given.length ? 'E_CONSENT_MISSING' : 'E_STANDBY'),
  apply: async (plan, { connection, journal, connectRestateTo: connectTo, command, startWatchdog }) => {
    const done = await runProcedure(promoteSteps(plan), {
      ...openStandby(connection),
      plan,
      journal,
      connectTo,
      startWatchdog,
      signal: command.signal,
      shield: (work) => {
        command.defer(async () => void (await Promise.allSettled([work])));
        return work;
      },
    });
    const isServing = done.partitions.every(({ writable }) => writable);
    const failingInvocations = isServing ? await findFailingInvocations(connection) : undefined;
    const promoted = { ...done, ...omitUndefined({ failingInvocations }) };
    const isPaused =
      plan.subscriptions !== undefined && !done.pausedSubscriptions?.every(({ isResumed }) => isResumed);
    return {
      results: promoted,
      isServing,
      text: promotedText(plan, promoted, connection.config.file),
      next: nextCommand('backup', '--follow'),
      exit: isServing && !isPaused && plan.producers === undefined ? EXIT.done : EXIT.attention,
    };
  },
};

function abandonText(plan: AbandonPlan): string {
  return listOf(
    titleOf(plan, `abandon the move, and keep cluster ${plan.source}`),
    plan.decision === 'nothing to do' && 'No promotion or switchover is unfinished.',
    plan.decision === 'apply' && 'Loss: none. The standby has served nothing.',
    plan.decision === 'apply' &&
      plan.mustBeSeededAgain &&
      'The standby may already have the deployments, so it cannot be promoted until it is seeded again.',
    ...endingText(plan),
  ).join('\n');
}

export const abandonKind: RestatePlanKind<AbandonPlan> = {
  steps: abandonSteps,
  text: abandonText,
  next: (plan, typed) => (plan.decision === 'refuse' ? nextCommand('assess') : nextByDecision(plan, typed)),
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_STANDBY'),
  apply: async (plan, { connection, journal, connectRestateTo: connectTo }) => ({
    results: await runProcedure(abandonSteps(plan), { ...openStandby(connection), journal, connectTo }),
    text: listOf(
      `OK: the move is abandoned, and cluster ${plan.source} remains production.`,
      'If its follower is running, it continues by itself. Otherwise start it.',
      plan.mustBeSeededAgain && `The standby no longer protects production. ${SEED_AGAIN}`,
    ).join('\n'),
    next: plan.mustBeSeededAgain ? nextCommand('empty-nodes') : nextCommand('standby status'),
    exit: EXIT.done,
  }),
};
