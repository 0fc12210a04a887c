import { nextCommand } from '../../../core/commandLine.ts';
import { hasConsent, missingFlags } from '../../../core/consent.ts';
import { EXIT } from '../../../core/errorCatalogue.ts';
import { refusal } from '../../../core/errors.ts';
import { type SealStep, sealStepSchema } from '../../../core/seal.ts';
import { anyOfText } from '../../../core/text.ts';
import {
  assertLossRemains,
  completeTail,
  proveMetaStore,
  recordLoss,
  sealLoglet,
} from '../../../engines/native/registers/seal.ts';
import { exitByDecision, refuseByDecision } from '../../../plans/flow.ts';
import type { Draft } from '../../../plans/plan.ts';
import { applier, type Procedure, planner } from '../../../plans/steps.ts';
import { RETURN_TO_DISKS } from '../../../plans/text.ts';
import { isResumed } from '../../../runs/journal.ts';
import { stepResult } from '../../../runs/step.ts';
import type { Applying } from '../../planTarget.ts';
import type { LogVerb } from '../../severalLogs.ts';
import { draftSeal, type SealPlan } from './plan.ts';
import { sealedText, sealSummary, sealText } from './text.ts';

/**
 * Seals one loglet by force. The order matters:
 *
 *   - A seal is permanent, and the log can only continue if the MetaStore takes writes. So that is checked
 *     first.
 *   - A loss is recorded before anything is built on the tail. Any client that reconfigures, now or after a
 *     crash, then starts the successor where the record says.
 */
function sealSteps(plan: Draft<SealPlan>): Procedure<Applying<SealPlan>, SealStep> {
  const [sealed, completed] = [stepResult(sealStepSchema), stepResult(sealStepSchema)];
  const answering = plan.members.filter(({ localTail }) => localTail !== undefined).map(({ id }) => id);
  const isLast = plan.place === 'last';
  return {
    steps: [
      isLast &&
        plan.metaStore.writable && {
          name: 'prove the MetaStore',
          describe: 'Check that the MetaStore accepts writes.',
          run: proveMetaStore,
        },
      sealed.from({
        name: 'seal',
        describe:
          `Seal loglet ${plan.logletId} on ${answering.join(', ') || 'any server that returns'}, ` +
          'so that it accepts no more appends.',
        run: sealLoglet,
      }),
      hasConsent(plan.given, 'accept-loss') && {
        name: 'record the loss',
        describe: `Record in the chain that acknowledged entries starting at ${plan.tail} may be missing.`,
        isNeeded: () => sealed.value.lossFrom !== undefined,
        run: async (input) => {
          if (isResumed(input.journal)) await assertLossRemains(input, sealed.value);
          await recordLoss(input, sealed.value);
        },
      },
      isLast &&
        completed.from({
          name: 'complete',
          describe:
            'Copy missing entries to each server that has a copy, ' +
            `up to the tail (currently ${plan.tail}).`,
          run: completeTail,
        }),
    ],
    result: () => ({ ...sealed.value, ...completed.optional }),
  };
}

export const applySeal = applier(sealSteps);

export const sealKind: LogVerb<SealPlan, SealStep> = {
  steps: sealSteps,
  command: 'seal',
  summary: sealSummary,
  isClean,
  text: sealText,
  wayWithoutLoss: ({ members, wouldSettle, needs, given }, { command }) => {
    const silent = members.filter(({ state }) => state === 'silent').map(({ id }) => id);
    const able = wouldSettle.filter((servers) => servers.every((id) => silent.includes(id)));
    const missing = missingFlags({ needs, given });
    if (missing.length === 0) return undefined;
    if (able.length === 0) return hasConsent(missing, 'accept-loss') ? RETURN_TO_DISKS : undefined;
    return `bring back ${anyOfText(able)} (with the original disks), and plan again: \`${command}\``;
  },
  exitCode: (plan) =>
    plan.sealable && !hasConsent(plan.given, 'accept-loss') ? exitByDecision(plan) : EXIT.attention,
  refuseUnlessApplicable,
  apply: async (plan, { cluster, journal }) => {
    const result = await applySeal({ cluster, plan, journal });
    const { whole: sealedOn, ...rest } = result;
    return {
      results: { result: { logId: plan.logId, logletId: plan.logletId, sealedOn, ...rest } },
      text: sealedText(plan, result),
      next:
        plan.place === 'last'
          ? `\`${nextCommand('reconfigure', plan.logId, '--apply')}\`, so that the log accepts appends again.`
          : undefined,
      exit: isClean(result) ? EXIT.done : EXIT.attention,
    };
  },
};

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

export const planSeal = planner(draftSeal, sealSteps);
