import { flagsText, nextCommand, shellText } from '../../core/commandLine.ts';
import { type ConsentFlag, hasConsent, missingFlags } from '../../core/consent.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { intervals, listOf } from '../../core/text.ts';
import { refuseByDecision } from '../../plans/flow.ts';
import { planner } from '../../plans/steps.ts';
import { endingText, titleOf } from '../../plans/text.ts';
import type { NativePlanKind } from '../shared/planTarget.ts';
import { applyRetire, retireSteps } from './apply.ts';
import type { RetirePlan } from './draft.ts';
import { draftRetire } from './draft.ts';

export const planRetire = planner(draftRetire, retireSteps);

export const retireKind: NativePlanKind<RetirePlan> = {
  steps: retireSteps,
  text: retireText,
  wayWithoutLoss: ({ server, needs, given }, { command }) => {
    const missing = missingFlags({ needs, given });
    if (hasConsent(missing, 'destroyed'))
      return `start ${server} with its data, and plan again: \`${command}\``;
    const canBeCopied = hasConsent(missing, 'accept-loss') && !hasConsent(needs, 'destroyed');
    return canBeCopied ? nextCommand('repair', '--replace', server) : undefined;
  },
  refuseUnlessApplicable: (plan) =>
    refuseByDecision(plan, 'E_STILL_NEEDED', (missing) => suggestNext(plan, missing)),
  apply: async (plan, { cluster, journal }) => {
    const recordedIn = await applyRetire({ cluster, plan, journal });
    const { server, stores } = plan;
    return {
      results: { result: { server, stores, recordedIn } },
      text:
        `${server} is out of service, and every log records that. ` +
        'Later recoveries do not need to wait for it.',
      next: 'remove the server from the configuration.',
      exit: EXIT.done,
    };
  },
};

/** Suggests the option that loses no data first, and then the conditions for the alternative. */
function suggestNext({ server, needs }: RetirePlan, missing: readonly ConsentFlag[]): string {
  const copies = `\`vlog-dr repair --replace ${shellText([server])} --apply\` copies the entries that only ${server} holds`;
  const saves = hasConsent(needs, 'destroyed') ? `Start ${server}: ${copies}` : copies;
  const otherwise = hasConsent(missing, 'destroyed')
    ? `Only if every disk of ${server} is destroyed, add ${flagsText(missing)}.`
    : `To give up those positions, add ${flagsText(missing)}.`;
  return `${saves}; then plan again. ${otherwise}`;
}

/** Formats a retirement plan for the operator to review. */
function retireText(plan: RetirePlan): string {
  return [
    titleOf(plan, `take ${plan.server} out of service permanently`),
    `Stores: ${plan.stores.join(', ') || 'none known'}` +
      `${plan.alreadyRetired ? '; it already refuses every generation' : ''}`,
    ...plan.logs.map(logText),
    ...endingText(plan),
  ].join('\n');
}

function logText(log: RetirePlan['logs'][number]): string {
  const info = listOf(
    log.recorded ? 'records the retirement' : 'does not record the retirement yet',
    log.inLastNodeset ? 'APPENDS TO THIS SERVER' : 'does not append to this server',
    log.onlyHere.length > 0 && `ON NO OTHER SERVER: ${intervals(log.onlyHere)}`,
  );
  return `  Log ${log.logId}: ${info.join(', ')}`;
}
