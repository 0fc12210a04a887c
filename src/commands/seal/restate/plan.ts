import { EXIT } from '../../../core/errorCatalogue.ts';
import { refusal } from '../../../core/errors.ts';
import type { LogTail } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { formatReplication } from '../../../core/restate/values.ts';
import { anyOfText, listOf, names } from '../../../core/text.ts';
import { describeUnconfirmed } from '../../../engines/restate/observe/tails.ts';
import { refuseByDecision } from '../../../plans/flow.ts';
import { planner, runProcedure } from '../../../plans/steps.ts';
import { endingText, titleOf } from '../../../plans/text.ts';
import type { RestatePlanKind } from '../../shared/planTarget.ts';
import { adviseAfterEndLog } from './advice.ts';
import { endLogSteps } from './apply.ts';
import { draftEndLog, type EndLogPlan } from './draft.ts';

export const planEndLog = planner(draftEndLog, endLogSteps);

export const endLogKind: RestatePlanKind<EndLogPlan> = {
  steps: endLogSteps,
  text: endLogText,
  next: adviseAfterEndLog,
  refuseUnlessApplicable: (plan) => {
    if (plan.decision === 'refuse' && plan.store.state !== 'serves')
      throw refusal('E_METASTORE_UNAVAILABLE', {
        message: plan.problems.join(' '),
        hint: 'Run `vlog-dr rebuild-metastore`, then run this command again.',
      });
    if (plan.remedy !== undefined)
      throw refusal('E_UNSEALABLE', {
        message: `Log ${plan.logId} would get no new segment, because of a setting of Restate.`,
        hint: plan.remedy,
      });
    refuseByDecision(plan, 'E_UNSEALABLE');
  },
  apply: async (plan, parts) => {
    const result = await runProcedure(endLogSteps(plan), { ...parts, plan });
    const isDone = plan.command === 'seal' || result.writable;
    return {
      results: { result },
      isServing: result.writable,
      logs: [plan.logId],
      text: endedText(plan, result),
      exit: isDone ? EXIT.done : EXIT.attention,
    };
  },
};

/** Formats a plan to seal or reconfigure a Restate log for the operator to review. */
function endLogText(plan: EndLogPlan): string {
  const { last, extension, store, remedy } = plan;
  const majority = {
    yes: 'an f-majority',
    'with risk': 'an f-majority only with nodes that lost data',
    no: 'NO f-majority',
  };
  const unreachable = last.silent.length > 0 ? ` Unreachable: ${names(last.silent)}.` : '';
  return listOf(
    titleOf(plan, `${plan.command} log ${plan.logId}`),
    `Its last loglet is ${last.logletId}, segment ${last.index}, ` +
      `from ${last.start} on, on ${names(last.nodeset)} ${last.replication}` +
      `${last.sealedInChain ? '; the chain marks it as sealed' : ''}.`,
    `Answering: ${names(last.responders)}: ${majority[last.majority]}.${unreachable}`,
    remedy === undefined &&
      last.wouldSettle.length > 0 &&
      `To resolve this, bring back any of these: ${anyOfText(last.wouldSettle)}`,
    remedy === undefined &&
      extension !== undefined &&
      `The log will continue on ${names(extension.nodeset)} with ` +
        `${formatReplication(extension.replication)}.`,
    `Metadata store: ${store.state === 'serves' ? 'serves' : 'NOT SERVING'}`,
    ...endingText(plan),
  ).join('\n');
}

function endedText(plan: EndLogPlan, { tail, writable, ...why }: LogTail): string {
  if (plan.command === 'seal')
    return (
      `Log ${plan.logId} was sealed at ${tail ?? 'the position recorded in the chain'}. ` +
      'It continues in a new segment with its next record.'
    );
  return writable
    ? `Log ${plan.logId} accepts records again; its tail is ${tail}.`
    : `Log ${plan.logId} ${describeUnconfirmed(why, 'ACCEPTS NO RECORDS yet')}.`;
}
