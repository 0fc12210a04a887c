import { type Command, confirmApply } from '../../cli/app.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import { NO_EVIDENCE } from '../../core/evidence.ts';
import { SECOND_MS } from '../../core/quantities.ts';
import { withNext } from '../../core/text.ts';
import type { Connection } from '../../engines/native/connection.ts';
import { observe } from '../../engines/native/observe/observe.ts';
import { finishPlan, nextByDecision, runPlan } from '../../plans/flow.ts';
import { hasWork } from '../../plans/plan.ts';
import { rest } from '../../system/retry.ts';
import type { App } from '../shared/app.ts';
import type { FencePlan } from './draft.ts';
import { fenceKind, planFence } from './plan.ts';

/**
 * `fence`: moves servers that returned after a recovery to its generation, before any client can use them.
 */
export const fenceCommand: Command<App, 'fence'> = async (app, _, options) => {
  const connection = await app.connect();
  if (!options.flag('watch'))
    return finishPlan(app, connection, { plan: await planNow(connection), kind: fenceKind }, options);
  const apply = options.flag('apply');
  if (apply) await confirmApply(app, connection.config.cluster, 'Every server that returns will be fenced.');
  return watch(app, connection, { everyMs: options.duration('every', { bare: SECOND_MS }) ?? 5_000, apply });
};

async function planNow({ cluster }: Connection): Promise<FencePlan> {
  return planFence({ observation: await observe(cluster), clusterName: cluster.name });
}

/** Runs until it is interrupted, and prints only when something has changed. */
export async function watch(
  app: App,
  connection: Connection,
  { everyMs, apply }: { everyMs: number; apply: boolean },
): Promise<ExitCode> {
  let message = '';
  let trouble = '';
  while (!app.signal.aborted) {
    const plan = await planNow(connection);
    if (plan.planId !== message) {
      message = plan.planId;
      const next = apply ? undefined : app.typed && nextByDecision(plan, app.typed);
      app.out.line({ ...plan, applied: false }, withNext(fenceKind.text(plan, app.out), next));
    }
    if (apply && hasWork(plan))
      try {
        const { document, text } = await runPlan(app, connection, { plan, evidence: NO_EVIDENCE }, fenceKind);
        app.out.line(document, text);
        trouble = '';
      } catch (error) {
        // Another command may hold the lock right now. Keep watching, or this server and any that return
        // later would stay unfenced.
        if (!(error instanceof DrError)) throw error;
        if (error.message !== trouble)
          app.reporter.warn(`Not fenced yet: ${error.message} Still watching, and will retry.`);
        trouble = error.message;
      }
    await rest(app.clock, everyMs, app.signal);
  }
  return EXIT.interrupted;
}
