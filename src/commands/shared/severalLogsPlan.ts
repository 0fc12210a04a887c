import { z } from 'zod';
import type { Output } from '../../cli/app.ts';
import { type Frozen, logIdSchema } from '../../core/codec/common.ts';
import { consentFlags } from '../../core/commandLine.ts';
import type { LogId } from '../../core/ids.ts';
import { encodeLogStep } from '../../core/logSteps.ts';
import { capital, listOf, logsText } from '../../core/text.ts';
import { type Decision, type Plan, planHead, withPlanId } from '../../plans/plan.ts';
import { byLogs, endingText, titleOf } from '../../plans/text.ts';

/** A `reconfigure` or `seal` of several logs. It holds each log's plan, under one consent and one journal. */
export const severalLogsShape = {
  ...planHead,
  kind: z.literal('several-logs'),
  command: z.enum(['reconfigure', 'seal']),
  /** Logs for which no plan can be made: they are forked, have outdated registers, or could not be examined. */
  unplanned: z.array(z.strictObject({ logId: logIdSchema, because: z.string() })),
};

/** The plan of one of the logs. */
export type LogPlan = Plan & Decision & { readonly logId: LogId; readonly assumptions: readonly string[] };

export type SeveralLogsPlan<P extends LogPlan = LogPlan> = Frozen<
  z.infer<z.ZodObject<typeof severalLogsShape>>
> & { readonly logs: readonly P[] };

/** The outcome for one log. A log that fails does not stop the others. */
export const severalLogsResultSchema = z.object({
  logId: z.string(),
  outcome: z.enum(['done', 'attention', 'failed']),
  code: z.string().optional(),
  message: z.string().optional(),
});
export type SeveralLogsResult = Frozen<z.infer<typeof severalLogsResultSchema>>;

type SeveralLogsInput<P extends LogPlan> = Pick<SeveralLogsPlan<P>, 'cluster' | 'command' | 'logs'> &
  Partial<Pick<SeveralLogsPlan, 'unplanned'>> & {
    /** Logs that may need the command. They need attention, but are no reason to refuse the plan. */
    readonly unexamined?: SeveralLogsPlan['unplanned'];
  };

/**
 * Combines the plans of several logs. A log that cannot be handled now is left unchanged and does not block
 * the others. The same holds for a log that lacks a consent, and the plan names that consent. This function
 * is pure.
 */
export function planSeveral<P extends LogPlan>(input: SeveralLogsInput<P>): SeveralLogsPlan<P> {
  const { cluster, command, logs, unplanned = [], unexamined = [] } = input;
  const union = <T>(pick: (plan: P) => readonly T[]) => [...new Set(logs.flatMap(pick))];
  const has = (decision: SeveralLogsPlan['decision']) => logs.some((plan) => plan.decision === decision);
  const isRefused = has('refuse') || unplanned.length > 0;
  return withPlanId<Omit<SeveralLogsPlan<P>, 'planId'>>({
    schemaVersion: 1,
    kind: 'several-logs',
    command,
    cluster,
    decision: has('apply') ? 'apply' : isRefused ? 'refuse' : 'nothing to do',
    problems: [
      ...union((plan) => (plan.decision === 'refuse' ? plan.problems : [])),
      ...unplanned.map(({ because }) => because),
      ...new Set(unexamined.map(({ because }) => because)),
    ],
    needs: union((plan) => plan.needs),
    given: union((plan) => plan.given),
    assumptions: union((plan) => plan.assumptions),
    actions: logs.flatMap(({ logId, actions }) =>
      actions.map((action) => ({ ...action, step: encodeLogStep({ logId, action: action.step }) })),
    ),
    logs,
    unplanned: [...unplanned, ...unexamined],
  });
}

/** Renders a plan for several logs for the operator to review. */
export function severalLogsText<P extends LogPlan>(
  plan: SeveralLogsPlan<P>,
  verb: { text(plan: P, out: Output): string; summary(plan: P): string },
  out: Output,
): string {
  const { command, logs, unplanned } = plan;
  if (logs.length + unplanned.length === 0)
    return `\`vlog-dr assess\` does not recommend \`${command}\` for any log. No action is needed.`;
  const summarize = (part: P) => (part.decision === 'nothing to do' ? 'nothing to do.' : verb.summary(part));
  const ending = { ...plan, problems: [], needs: consentFlags(plan.needs), given: consentFlags(plan.given) };
  return [
    titleOf(plan, `${command} ${logsText([...logs, ...unplanned].map(({ logId }) => logId))}`),
    ...(out.isVerbose
      ? logs.flatMap((part) => ['', verb.text(part, out)])
      : byLogs(logs.map((part) => ({ logId: part.logId, text: summarize(part) })))),
    ...byLogs(unplanned.map(({ logId, because }) => ({ logId, text: `NOT CHANGED. ${because}` }))),
    ...endingText(ending, { hasUnresolved: unplanned.length > 0 }),
  ].join('\n');
}

export function severalDoneText(plan: SeveralLogsPlan, results: readonly SeveralLogsResult[]): string {
  const of = (outcome: SeveralLogsResult['outcome']) => results.filter((one) => one.outcome === outcome);
  const names = (some: readonly { readonly logId: string }[]) => logsText(some.map(({ logId }) => logId));
  const [well, attention, failed] = [of('done'), of('attention'), of('failed')];
  const left = [...plan.logs.filter((part) => part.decision === 'refuse'), ...plan.unplanned];
  const isSeal = plan.command === 'seal';
  return listOf(
    well.length > 0 && `Done: ${names(well)} ${isSeal ? 'sealed' : 'reconfigured'}.`,
    attention.length > 0 &&
      `${capital(names(attention))}: ${isSeal ? (plan.given.length > 0 ? 'sealed, with the loss that you accepted' : 'sealed, with fewer copies than it should have') : 'another client reconfigured the log first, and its loglet differs from the one that you requested'}.`,
    ...byLogs(failed.map(({ logId, message = '' }) => ({ logId, text: `NOT DONE. ${message}` }))),
    left.length > 0 && `Not changed: ${names(left)}.`,
  ).join('\n');
}
