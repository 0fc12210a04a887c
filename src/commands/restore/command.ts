import { parseAcceptLoss } from '../../cli/acceptLoss.ts';
import type { Command } from '../../cli/app.ts';
import { parseLogId } from '../../cli/options.ts';
import { replaceValue } from '../../cli/typed.ts';
import { omitUndefined } from '../../core/compare.ts';
import { openPoints } from '../../engines/clusters/connection.ts';
import { requireRepository } from '../../engines/native/connection.ts';
import type { OpenCut } from '../../engines/native/restore/openCut.ts';
import { finishPlan } from '../../plans/flow.ts';
import type { App } from '../shared/app.ts';
import { withChosenHistory } from '../shared/selectHistory.ts';
import { chooseJob } from './job.ts';
import { assertLastLost, observeAndPlan, restoreKind } from './native/log/plan.ts';
import { assertNotReadElsewhere } from './native/log/remainingLoss.ts';
import { observePast } from './native/past/observe.ts';
import { planRestoreAs, restoreAsKind } from './native/past/plan.ts';
import { observeAndPlanPoint } from './native/point/observe.ts';
import { askForAppendFirst } from './native/point/order.ts';
import { createRestorePointKind } from './native/point/plan.ts';

/** The Restate jobs are loaded on demand, so that a native restore does not wait for the gRPC libraries. */
export const restoreCommand: Command<App, 'restore'> = async (app, [name], options) => {
  const job = await chooseJob(app, name, options);
  switch (job.kind) {
    case 'native log': {
      const acceptLoss = parseAcceptLoss(options, 'restore LOG');
      const cluster = requireRepository(job.connection);
      const plan = await observeAndPlan(
        { cluster, archive: cluster.archive },
        parseLogId(job.name),
        acceptLoss,
      );
      const { urlInFile } = job.connection.config.repository ?? {};
      if (urlInFile !== undefined && plan.decision === 'nothing to do')
        await assertNotReadElsewhere(cluster, plan.logId, urlInFile);
      const assertFeasible = () => assertLastLost(cluster, plan);
      return await finishPlan(app, job.connection, { plan, kind: restoreKind, assertFeasible }, options);
    }
    case 'native point': {
      const { connection, wanted } = job;
      const request = {
        wanted,
        typed: options.required('to'),
        asCopy: options.flag('asCopy'),
        abandon: options.flag('abandon'),
        appendFirst: options.flag('appendFirst'),
        opened: new Map<string, OpenCut>(),
        acceptLoss: parseAcceptLoss(options, 'restore --to'),
      };
      const chosen = await withChosenHistory(app, options.text('from'), (from) =>
        observeAndPlanPoint(connection.cluster, openPoints(connection), { ...request, from }),
      );
      const plan =
        app.isAttended && (await askForAppendFirst(app.prompter, chosen.result))
          ? await observeAndPlanPoint(connection.cluster, openPoints(connection), {
              ...request,
              from: chosen.from,
              appendFirst: true,
            })
          : chosen.result;
      // A relative time now means a later one than when the restore began.
      const shown = withMoment(chosen.app, plan.isResumed ? plan.point.id : wanted);
      return await finishPlan(
        shown,
        connection,
        { plan, kind: createRestorePointKind(request.opened) },
        options,
      );
    }
    case 'native past': {
      const acceptLoss = parseAcceptLoss(options, 'restore --to');
      const request = { ...job, from: options.text('from') };
      const plan = planRestoreAs(await observePast(requireRepository(job.connection), request), acceptLoss);
      return await finishPlan(
        withMoment(app, job.wanted),
        job.connection,
        { plan, kind: restoreAsKind },
        options,
      );
    }
    case 'volumes': {
      const { restoreOntoVolumes } = await import('./restate/volumes/command.ts');
      return await restoreOntoVolumes(app, job, options);
    }
    case 'repository': {
      const { restoreFromRepository } = await import('./restate/repository/command.ts');
      return await restoreFromRepository(withMoment(app, job.wanted), job, options);
    }
    case 'subscriptions': {
      const { resumePausedSubscriptions } = await import('./restate/subscriptions.ts');
      return await resumePausedSubscriptions(app, job.connection, options);
    }
    case 'objects':
    case 'undo': {
      const { restoreObjects } = await import('./restate/state/command.ts');
      return await restoreObjects(app, job, options);
    }
  }
};

/** The suggested `--apply` command must restore the moment that the plan shows, even if a relative time was typed. */
function withMoment(app: App, wanted: string): App {
  return { ...app, ...omitUndefined({ typed: app.typed && replaceValue(app.typed, '--to', wanted) }) };
}
