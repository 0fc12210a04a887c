import { ERROR_CATALOGUE, EXIT } from '../core/errorCatalogue.ts';
import { DrError, type Failure, isFailure } from '../core/errors.ts';
import type { Assessment } from '../core/findings/assessment.ts';
import { byLogs } from '../plans/text.ts';
import { nameOf } from './applyPlanned.ts';
import type { Context } from './context.ts';
import type { RunStep } from './format.ts';
import { paragraph } from './text.ts';

/**
 * Runs `work` for each item of a step. Logs are independent, so a failure for one does not keep the others
 * from being tried. Afterwards the first failure is thrown, and a resumed run tries those logs again, unless
 * the step is `partial`. Returns a description of the logs that the playbook continues without.
 */
export async function forEachItem(
  context: Context,
  step: RunStep,
  items: readonly string[],
  work: (item: string) => Promise<void>,
): Promise<string | undefined> {
  const failures = new Map<string, Failure>();
  for (const item of items) {
    try {
      await work(item);
    } catch (error) {
      if (step.each?.of !== 'log' || !concernsOneLog(error)) throw error;
      failures.set(item, error);
      if (items.length > 1)
        context.runner.say(paragraph(`Log ${item}: NOT DONE. ${error.message}`, '  ').join('\n'));
    }
  }
  const [first] = failures.values();
  if (first === undefined) return undefined;
  if (!(await canContinue(context, step, items, [...failures.keys()]))) throw first;
  const skipped = [...failures].map(([logId, error]) => ({
    logId,
    text: error instanceof DrError ? error.problem : error.message,
  }));
  for (const { logId: item, text: because } of skipped)
    await context.record(`skip ${nameOf(step, item)}`, async () => ({
      type: 'skipped',
      step: step.id,
      item,
      because,
    }));
  return byLogs(skipped).join(' ');
}

/** An interrupt, a lock, an unmet precondition or a faulty answers file would affect the next log as well. */
function concernsOneLog(error: unknown): error is Failure {
  if (!(error instanceof DrError)) return isFailure(error);
  if (error.code === 'E_PLAYBOOK_UNFIT' || isAboutAnswers(error)) return false;
  const { exit } = ERROR_CATALOGUE[error.code];
  return exit !== EXIT.interrupted && exit !== EXIT.locked;
}

function isAboutAnswers({ code, context }: DrError): boolean {
  return ['E_NO_INPUT', 'E_USAGE', 'E_CONSENT_MISSING'].includes(code) && context.key !== undefined;
}

async function canContinue(
  { runner, progress }: Context,
  step: RunStep,
  items: readonly string[],
  failed: readonly string[],
): Promise<boolean> {
  if (step.each?.partial !== true) return false;
  // A half-applied plan must be resumed, so its step stays open.
  for (const item of failed) {
    const planned = progress.planned(step.id, item);
    if (planned && (await runner.findRun(planned.planId))?.isDone === false) return false;
  }
  // If the step has achieved nothing, the later steps have nothing to build on.
  const { skippedLogs } = progress;
  return failed.length < items.length || failed.every((log) => skippedLogs.has(log));
}

/** Removes some logs and their findings from an assessment. */
export function withoutLogs(assessment: Assessment, logs: ReadonlySet<string>): Assessment {
  return {
    ...assessment,
    logs: assessment.logs.filter(({ logId }) => !logs.has(logId)),
    findings: assessment.findings.filter(({ logId }) => logId === undefined || !logs.has(logId)),
  };
}
