import { z } from 'zod';
import { nextCommand } from '../../../../core/commandLine.ts';
import { omitUndefined } from '../../../../core/compare.ts';
import { DrError, type PortError, reasonOf, refusal } from '../../../../core/errors.ts';
import type { ClusterId } from '../../../../core/ids.ts';
import { clusterId } from '../../../../core/ids.ts';
import { encodeLogStep } from '../../../../core/logSteps.ts';
import { formatTime } from '../../../../core/moment.ts';
import { isRestoredFrom } from '../../../../core/native/restorePoint.ts';
import { listed, listOf, logsText } from '../../../../core/text.ts';
import { type Cluster, requireArchive } from '../../../../engines/native/cluster.ts';
import { eachLog } from '../../../../engines/native/manyLogs.ts';
import { readAllRegisters } from '../../../../engines/native/observe/observePoint.ts';
import { findExactCut } from '../../../../engines/native/restore/cuts.ts';
import { admitStores, observeEmptyServers } from '../../../../engines/native/restore/emptyServers.ts';
import { inheritAll } from '../../../../engines/native/restore/inherit.ts';
import { dropDiscardedAttempts, dropLeftovers } from '../../../../engines/native/restore/leftovers.ts';
import { observeRestore } from '../../../../engines/native/restore/observeRestore.ts';
import type { OpenCut } from '../../../../engines/native/restore/openCut.ts';
import { openCut } from '../../../../engines/native/restore/openCut.ts';
import { proveMayRestore } from '../../../../engines/native/restore/placeRestored.ts';
import { resolveLog } from '../../../../engines/native/restore/readCut.ts';
import type { PlannedRestore, Restoring } from '../../../../engines/native/restore/recordRestore.ts';
import {
  beginRestore,
  enterStage,
  finishRestore,
  mayInherit,
  recordDamage,
  withdrawIfAbandoned,
} from '../../../../engines/native/restore/recordRestore.ts';
import type { RefillGoal, RefillRequest } from '../../../../engines/native/restore/refillLog.ts';
import { type RefillLog, refillLogs } from '../../../../engines/native/restore/refillLog.ts';
import { ReturningServers } from '../../../../engines/native/restore/returningServers.ts';
import { readRestoreState } from '../../../../log/restoreState.ts';
import type { Draft } from '../../../../plans/plan.ts';
import { applier, checkStep, type Procedure, runSteps } from '../../../../plans/steps.ts';
import type { NativeCut } from '../../../../repository/native/resolve/needs.ts';
import { withoutPositions } from '../../../../repository/native/resolve/needs.ts';
import type { Resolver } from '../../../../repository/native/resolve/resolver.ts';
import type { Repository } from '../../../../repository/repository.ts';
import { RestorePoints } from '../../../../repository/restorePoints.ts';
import type { Step, Steps } from '../../../../runs/step.ts';
import { stepResult } from '../../../../runs/step.ts';
import { together } from '../../../../system/concurrency.ts';
import type { Applying } from '../../../shared/planTarget.ts';
import { copyHistory } from './copyHistory.ts';
import type { PlannedPoint, RestorePointPlan } from './schema.ts';
import { cutTitle, newIdText } from './text.ts';

interface PointApply extends Applying<RestorePointPlan> {
  readonly point: NativeCut;
  readonly resolver: Resolver;
  /** The cluster under the id that the plan gives it. The default is `cluster`. */
  readonly target?: Cluster;
  /** Writes that id into the configuration. */
  readonly adoptClusterId?: (clusterId: ClusterId) => Promise<unknown>;
}

/** The state of a restore must stay small. Each export leads to that of the next log, whether or not it is recorded. */
const MOST_UNEXPORTED = 100;

function toRestoring({ cluster, target = cluster, plan, point }: PointApply): Restoring {
  const planned: PlannedRestore = {
    schemaVersion: 1,
    clusterId: target.clusterId,
    ...(plan.newClusterId && { formerId: plan.cluster.id }),
    source: point.cluster.id,
    point: { id: point.id, at: point.at },
    requested: plan.requested ?? point.id,
    replaces: plan.replaces,
    servers: plan.servers,
    ...omitUndefined({ appendFirst: plan.appendFirst }),
    unexported: (plan.later ?? [])
      .map(({ logId }) => logId)
      .sort()
      .slice(0, MOST_UNEXPORTED),
  };
  return { cluster: target, planned, logs: point.logs };
}

/**
 * The restore is recorded first, then the configuration is changed, and the stores last. A client that can use the
 * stores therefore always sees the record. After a crash at any point, the configured cluster recognizes every
 * store, by its current id or by a former one.
 */
function preparationSteps({
  newClusterId,
  admit,
  abandons,
  logs,
  replaces,
}: Draft<RestorePointPlan>): Steps<PointApply> {
  const role = replaces.length === 0 ? 'copy' : 'replacement';
  return [
    logs[0] && checkStep(checkAccess, 'Check that the servers and the MetaStore accept changes.'),
    {
      name: 'record the restore',
      describe:
        `Record that the cluster is being restored as a ${role}. ` +
        'Until it has finished, clients get E_RESTORING, and followers wait.',
      run: async (input: PointApply) => {
        await assertStillFree(input);
        await beginRestore(toRestoring(input), abandons?.id);
      },
    },
    newClusterId && {
      name: 'give the cluster a new id',
      describe:
        `Write the new cluster id ${newClusterId} into the configuration file, ` +
        'so that servers and clients of the lost cluster cannot mix with the restored one.',
      run: async ({ adoptClusterId }: PointApply) => void (await adoptClusterId?.(newClusterId)),
    },
    admit && {
      name: 'admit the servers',
      describe: `Admit the empty stores of ${listed(admit.map(({ server }) => server))}.`,
      run: async (input: PointApply) => {
        const restoring = toRestoring(input);
        // If the operator had to set the new id by hand, the MetaStore's prefix may have changed only now.
        if ((await readRestoreState(restoring.cluster)) === undefined)
          await beginRestore(restoring, abandons?.id);
        await admitStores(restoring.cluster, admit);
      },
    },
    abandons && {
      name: 'abandon the earlier restore',
      describe: `Delete the entries that the restore of ${formatTime(abandons.at)} has written.`,
      run: dropAbandoned,
    },
  ];
}

/** No register can name a loglet of an abandoned restore, because that restore can no longer reach `opening`. */
async function dropAbandoned(input: PointApply): Promise<void> {
  const restoring = toRestoring(input);
  const { cluster } = restoring;
  await enterStage(restoring, 'copying');
  const registered = new Set(await cluster.metaStore.list());
  await dropLeftovers(
    cluster,
    ({ restored, logId }) => restored?.point !== input.point.id && !registered.has(logId),
  );
}

async function checkAccess(input: PointApply): Promise<void> {
  for (const { logId } of input.plan.logs.slice(0, 1))
    await proveMayRestore(toRestoring(input).cluster, logId);
}

/** The record of a restore stops the creation of logs, so an outdated plan must not get as far as writing it. */
async function assertStillFree(input: PointApply): Promise<void> {
  const { cluster, plan } = input;
  const { newClusterId, admit = [], point } = plan;
  if (newClusterId !== undefined && cluster.clusterId !== newClusterId) {
    const status = await observeRestore(cluster);
    const { joining } = await observeEmptyServers(cluster, requireArchive(cluster).repository, status);
    if (!admit.every((planned) => joining.some(({ storeId }) => storeId === planned.storeId)))
      throw refusal('E_PLAN_OUT_OF_DATE', {
        message: 'Since the plan was made, the cluster has gained data, or one of its empty stores has gone.',
      });
  }
  const registers = await readAllRegisters(toRestoring(input).cluster);
  const taken = plan.logs.filter(({ logId, state }) => {
    if (state === 'there') return false;
    const first = registers.get(logId)?.segments[0];
    return first !== undefined && !isRestoredFrom(point.id, logId, first.logletId);
  });
  if (taken.length > 0)
    throw refusal('E_PLAN_OUT_OF_DATE', {
      message: `Since the plan was made, the cluster has gained ${logsText(taken.map(({ logId }) => logId))}.`,
    });
}

/**
 * Copies several logs at once, each in a step of its own. Unless appends come first, no log exists until all of them
 * are complete. The result lists the reasons why the history is not completely on the servers.
 */
export function restoreSteps(plan: Draft<RestorePointPlan>): Procedure<PointApply, readonly string[]> {
  const { logs, appendFirst } = plan;
  const missing = logs.filter(({ state }) => state === 'to restore');
  const copySteps = missing.map(
    ({ logId, from, end, bytes }): Step<PointApply & { readonly refill: RefillLog }> => ({
      name: encodeLogStep({ logId, action: 'restore' }),
      describe: `Write the entries ${from} to ${end} of log ${logId} (${bytes} bytes) to new servers.`,
      run: ({ refill }) => refill(logId),
      ...(appendFirst && { isNeeded: () => true }),
    }),
  );
  const lost = new Map(logs.map(({ logId, unreadable }) => [logId, unreadable]));
  const servers = new ReturningServers(plan.servers);
  const toRefill = (input: PointApply, goal: RefillGoal): RefillRequest => {
    const readable = input.point.logs.map((log) => withoutPositions(log, lost.get(log.logId) ?? []));
    return {
      ...input,
      cluster: toRestoring(input).cluster,
      point: { ...input.point, logs: readable },
      goal,
      servers,
      onUnreadable: (key, error) => stopAtDamage(input, key, error),
    };
  };
  let isAttached: boolean | undefined;
  const attaches = async (input: PointApply): Promise<boolean> => {
    isAttached ??= appendFirst === true && (await mayInherit(toRestoring(input)));
    return isAttached;
  };
  const copy = async (input: PointApply): Promise<void> => {
    if (await attaches(input)) return await assertResolved(toRefill(input, 'attach'));
    if (appendFirst)
      input.cluster.reporter.warn(
        '--append-first needs write access to the repository, so the history is copied first.',
      );
    const assertWanted = () => enterStage(toRestoring(input), 'copying');
    try {
      await assertWanted();
      await refillLogs(
        { ...toRefill(input, 'copy'), assertWanted, sizes: missing },
        copySteps,
        (step, refill) => runSteps([step], { ...input, refill }),
      );
    } catch (error) {
      await withdrawIfAbandoned(toRestoring(input));
      throw error;
    }
  };
  const open: Step<PointApply> = {
    name: 'open the logs',
    describe: `Let each log accept appends from its end on${appendFirst ? ', and serve its history from the repository' : ''}.`,
    run: async (input) => {
      // A run that was killed while it abandoned another restore may have left entries of that one.
      if (plan.isResumed || plan.abandons) await dropAbandoned(input);
      await enterStage(toRestoring(input), 'opening');
      const closed = logs.filter(({ state }) => state !== 'there');
      const openAll = async (goal: RefillGoal): Promise<void> => {
        const request = toRefill(input, goal);
        await refillLogs(request, closed, ({ logId }, refill) => refill(logId));
        const failure = await dropDiscardedAttempts(request.cluster, await readAllRegisters(request.cluster));
        if (failure !== undefined)
          request.cluster.reporter.warn(
            `${failure} The restore continues. Run \`vlog-dr repair --apply\` afterwards.`,
          );
      };
      if (appendFirst) return await openAll((await attaches(input)) ? 'attach' : 'open');
      // The backups of a copy must not depend on production, which prunes without regard to them.
      const isReplacement = input.plan.replaces.length !== 0;
      const [, inherits] = await together([openAll('open'), isReplacement && mayInherit(toRestoring(input))]);
      if (inherits) await inheritAll(toRefill(input, 'open'));
    },
  };
  const finish: Step<PointApply> = {
    name: 'finish the restore',
    describe: appendFirst
      ? 'Record that the logs are open, so that followers back them up.'
      : 'Record that the restore has finished.',
    run: (input) => finishRestore(toRestoring(input)),
  };
  const problems = stepResult(z.array(z.string()));
  const copyAfterwards = problems.from<PointApply>({
    name: 'copy the history',
    describe: 'Read every object, and write its entries to the servers. Appends continue meanwhile.',
    run: async (input) => {
      // The cluster may have been lost again before this run was resumed.
      await enterStage(toRestoring(input), 'finished');
      const { cluster } = toRestoring(input);
      cluster.reporter.note(
        listOf(
          'Appends are accepted again.',
          newIdText(await readRestoreState(cluster)),
          'If this command is stopped, `vlog-dr repair --apply` copies the rest of the history.',
        ).join(' '),
      );
      return await copyHistory(cluster, input.plan, input.journal, servers);
    },
  });
  return {
    steps: [
      ...preparationSteps(plan),
      { inner: copySteps, run: copy },
      open,
      finish,
      appendFirst && copyAfterwards,
    ],
    result: () => problems.optional ?? [],
  };
}

/** Once a log is open, no other moment can be restored. A loss since the plan must therefore be found before that. */
async function assertResolved({ cluster, point, resolver, onUnreadable }: RefillRequest): Promise<void> {
  const opened = new Set(await cluster.metaStore.list());
  const closed = point.logs.filter(({ logId }) => !opened.has(logId));
  await eachLog(closed, async (log) => void (await resolveLog(resolver, log, onUnreadable)));
}

async function stopAtDamage(input: PointApply, key: string, cause: PortError): Promise<never> {
  await recordDamage(toRestoring(input), key);
  // This code makes the guide plan again, and the new plan names the positions.
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message: `An object of this moment is damaged or missing: ${reasonOf(cause)}`,
    effect: 'The restore is unfinished, so clients still get E_RESTORING.',
    hint: `Run \`${nextCommand('restore', '--to', input.point.id)}\` to see which positions are affected, or restore another moment.`,
    cause,
  });
}

export const applyRestorePoint = applier(restoreSteps);

export async function openPlannedCut(repository: Repository, point: PlannedPoint): Promise<OpenCut> {
  const cut = await findExactCut(new RestorePoints(repository), clusterId(point.cluster.id), point);
  if (cut !== undefined) return await openCut(repository, cut);
  throw refusal('E_UNKNOWN_POINT', {
    message: `${repository.url} no longer has an intact record of ${cutTitle(point)}.`,
    hint: 'Run `vlog-dr restore-point list` to see what can be restored.',
  });
}
