import { EXIT } from '../../core/errorCatalogue.ts';
import { refusal } from '../../core/errors.ts';
import { settleText } from '../../core/native/reconstruct/text.ts';
import { byName, listOf, names, plural } from '../../core/text.ts';
import { placementText } from '../../engines/native/reconfigure/placement.ts';
import { refuseByDecision } from '../../plans/flow.ts';
import { planner } from '../../plans/steps.ts';
import { endingText, titleOf } from '../../plans/text.ts';
import type { LogCommand } from '../shared/severalLogs.ts';
import { summarizeLogPlans } from '../shared/severalLogs.ts';
import { applyReconfigure, reconfigureSteps } from './apply.ts';
import { draftReconfigure, type ReconfigurePlan, type ReconfigureResult } from './draft.ts';

export const planReconfigure = planner(draftReconfigure, reconfigureSteps);

export const reconfigureKind: LogCommand<ReconfigurePlan, ReconfigureResult> = {
  steps: reconfigureSteps,
  command: 'reconfigure',
  summary: reconfigureSummary,
  describeEffects: () => ({ logs: [] }),
  summarize: (plan) => summarizeLogPlans(reconfigureKind, [plan], plan),
  isClean: ({ asWished }) => asWished,
  text: reconfigureText,
  refuseAll: refuseWithoutNodeset,
  refuseUnlessApplicable: (plan) => {
    if (plan.decision === 'refuse') refuseWithoutNodeset([plan]);
    refuseByDecision(plan, 'E_UNSEALABLE');
  },
  apply: async (plan, { cluster, journal }) => {
    const result = await applyReconfigure({ cluster, plan, journal });
    return {
      results: { result },
      isServing: true,
      logs: [plan.logId],
      text: reconfiguredText(plan, result),
      next: result.asWished ? undefined : 'run the same command again.',
      exit: result.asWished ? EXIT.done : EXIT.attention,
    };
  },
};

/** Throws for refused plans whose loglets all have a known end, and which therefore lack only servers. */
function refuseWithoutNodeset(plans: readonly ReconfigurePlan[]): void {
  if (plans.some(({ last }) => last.wouldSettle.length > 0)) return;
  const hint =
    'Exclude fewer servers, or add one. To restart a server, you need not move the logs first: ' +
    'appends wait until it is back. See "Upgrade a LogServer" in docs/reference/upgrade.md.';
  throw refusal('E_NO_ADMISSIBLE_NODESET', {
    message: [...new Set(plans.flatMap(plans.length > 1 ? listCauses : ({ problems }) => problems))].join(
      ' ',
    ),
    ...(plans.some(({ wish }) => wish.exclude !== undefined) && { hint }),
    context: { needs: [] },
  });
}

/** The problems without the loglet's id, which is all that differs between many logs. */
function listCauses({ problems, last }: ReconfigurePlan): string[] {
  return problems.map((problem) => problem.replace(`loglet ${last.logletId}`, 'the last loglet'));
}

/** Formats a reconfiguration plan for the operator to review. */
function reconfigureText(plan: ReconfigurePlan): string {
  const { last, successor } = plan;
  return listOf(
    titleOf(plan, `reconfigure log ${plan.logId}, version ${plan.version}`),
    `Now: segment ${last.index} from ${last.start} on, loglet ${last.logletId}, ` +
      `on ${placementText(last)}; answering: ${names(last.responders)}`,
    successor !== undefined && `Then: on ${placementText(successor)}`,
    ...endingText(plan),
  ).join('\n');
}

function reconfiguredText(plan: ReconfigurePlan, result: ReconfigureResult): string {
  const where = placementText(result);
  const first =
    `Log ${plan.logId}: version ${result.version}, ${plural(result.segments, 'segment')}. ` +
    `Appends continue from ${result.start} in loglet ${result.logletId} on ${where}.`;
  return result.asWished
    ? first
    : `${first}\nATTENTION: another client reconfigured the log first, ` +
        'and its loglet differs from the one that you requested.';
}

/**
 * One line for a plan of several logs. It names no loglet, so that logs with the same plan share the line.
 */
function reconfigureSummary(plan: ReconfigurePlan): string {
  const { decision, successor, last } = plan;
  if (decision === 'apply' && successor !== undefined) {
    // Sorted, so that the same servers always print as the same line.
    const nodeset = successor.nodeset.toSorted((a, b) => byName(a.serverId, b.serverId));
    return `a new last loglet on ${placementText({ ...successor, nodeset })}.`;
  }
  return last.wouldSettle.length === 0
    ? `NOT CHANGED. ${listCauses(plan).join(' ')}`
    : `NOT CHANGED: the reachable servers cannot determine where it ends.${settleText(last.wouldSettle)}`;
}
