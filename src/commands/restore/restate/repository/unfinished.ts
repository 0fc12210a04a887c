import type { Options } from '../../../../cli/options.ts';
import { isOfCluster } from '../../../../config/config.ts';
import { nextCommand } from '../../../../core/commandLine.ts';
import type { ExitCode } from '../../../../core/errorCatalogue.ts';
import { ignoreDrError, ignorePortError } from '../../../../core/errors.ts';
import { formatTime } from '../../../../core/moment.ts';
import type { RestateConnection } from '../../../../engines/restate/connection.ts';
import { readClaim } from '../../../../engines/restate/restore/claim.ts';
import { digestContent } from '../../../../engines/restate/restore/target.ts';
import { decodeSavedPlan, type SavedPlan } from '../../../../plans/file.ts';
import { applyPlan, finishPlan } from '../../../../plans/flow.ts';
import { listUnfinished } from '../../../../runs/store.ts';
import type { App } from '../../../shared/app.ts';
import { type RestoreClusterPlan, restoreClusterPlanSchema } from './draft.ts';
import { restoreClusterKind } from './plan.ts';

/**
 * Repeating a command resumes its interrupted run. A new plan could not do that: a relative time has moved on,
 * and the nodes are no longer empty.
 */

type UnfinishedRestore = SavedPlan<RestoreClusterPlan> & { readonly begun: string };

/** Finds the run of this machine that the same request began, and whose data the nodes still hold. */
export async function findUnfinishedRestore(
  app: App,
  { config, cluster }: RestateConnection,
  requestDigest: string,
): Promise<UnfinishedRestore | undefined> {
  const runs = app.runs(config);
  for (const { runId, command } of listUnfinished(await runs.list()).toReversed()) {
    if (command !== 'restore-cluster') continue;
    const saved = await ignoreDrError(async () =>
      decodeSavedPlan(restoreClusterPlanSchema, runId, (await runs.show(runId)).planJson),
    );
    if (saved?.plan.requestDigest !== requestDigest || !isOfCluster(config, saved.plan.cluster)) continue;
    const claim = await ignorePortError(() => readClaim(cluster));
    if (claim === digestContent(saved.plan)) return { ...saved, begun: runId };
  }
  return undefined;
}

export async function continueRestore(
  app: App,
  connection: RestateConnection,
  unfinished: UnfinishedRestore,
  options: Options<'restore'>,
): Promise<ExitCode> {
  const { plan, begun } = unfinished;
  app.reporter.warn(
    `The same command began run ${begun}, which has not finished. Its moment remains ${formatTime(plan.at)}.`,
  );
  if (options.flag('apply')) return await applyPlan(app, connection, unfinished, restoreClusterKind);
  const kind = { ...restoreClusterKind, next: () => nextCommand('runs resume', begun) };
  return await finishPlan(app, connection, { plan, kind }, options);
}
