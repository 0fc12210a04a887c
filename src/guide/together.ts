import { DrError } from '../core/errors.ts';
import { hasWork, type Plan } from '../plans/plan.ts';
import { applyPlanned, resumeEarlierRun } from './applyPlanned.ts';
import { holds } from './conditions.ts';
import { type Context, gatherInput, isAttended, TOGETHER } from './context.ts';
import type { RunStep } from './format.ts';
import { stepEvents } from './progress.ts';

/** The commands that take several logs on a native cluster. */
const OF_SEVERAL_LOGS = ['seal', 'reconfigure'];

/**
 * Runs the command of a step once for all its logs, so that the operator confirms one plan instead of one for each
 * log. Returns the logs that are done. An answers file names each log, so unattended runs take them in turn.
 */
export async function runTogether(
  context: Context,
  step: RunStep,
  { logs, command }: { readonly logs: readonly string[]; readonly command: readonly string[] },
): Promise<ReadonlySet<string>> {
  const { runner, progress } = context;
  if (!progress.hasRun(step.id, TOGETHER) && !(await resumeEarlierRun(context, step, TOGETHER))) {
    if (!(await fitsOnePlan(context, step, logs))) return new Set();
    try {
      await applyPlanned(context, step, { item: TOGETHER, command });
    } catch (error) {
      // The operator wants to decide for each log.
      if (error instanceof DrError && error.code === 'E_CONSENT_MISSING') return new Set();
      throw error;
    }
  }
  const { file = '' } = progress.planned(step.id, TOGETHER) ?? {};
  const { logs: parts = [] } = ((await runner.savedPlan(file))?.plan ?? {}) as {
    readonly logs?: readonly (Plan & { readonly logId: string })[];
  };
  const failed = stepEvents(progress.events, 'ran', step.id).flatMap(({ failedLogs = [] }) => failedLogs);
  return new Set(parts.filter(hasWork).flatMap(({ logId }) => (failed.includes(logId) ? [] : logId)));
}

async function fitsOnePlan(context: Context, step: RunStep, logs: readonly string[]): Promise<boolean> {
  const [verb = ''] = step.command.split(/\s+/);
  if (logs.length < 2 || !OF_SEVERAL_LOGS.includes(verb) || !isAttended(context)) return false;
  if (logs.some((log) => context.progress.planned(step.id, log) !== undefined)) return false;
  const input = await gatherInput(context, step.needs);
  return (
    input.assessment.cluster.engine === 'native' && (step.needs === undefined || holds(step.needs, input))
  );
}
