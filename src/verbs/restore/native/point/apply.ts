import { nextCommand } from '../../../../core/commandLine.ts';
import { EXIT } from '../../../../core/errorCatalogue.ts';
import { refusal } from '../../../../core/errors.ts';
import type { ClusterId } from '../../../../core/ids.ts';
import { clusterId } from '../../../../core/ids.ts';
import type { ClusterProgress } from '../../../../core/lineage.ts';
import { encodeLogStep } from '../../../../core/logSteps.ts';
import { formatTime } from '../../../../core/moment.ts';
import { isRestoredFrom } from '../../../../core/restorePoint.ts';
import { exportLaterCommand } from '../../../../core/restoreState.ts';
import { listed, listOf, logsText, plural } from '../../../../core/text.ts';
import { type Cluster, requireArchive } from '../../../../engines/native/cluster.ts';
import { listChoices, listReplaced } from '../../../../engines/native/load/chooseHistory.ts';
import { ClusterHistories } from '../../../../engines/native/load/clusterHistories.ts';
import { findExactCut, type OpenCut, openCut } from '../../../../engines/native/load/cuts.ts';
import { dropLeftovers } from '../../../../engines/native/load/earlierRestore.ts';
import { admitStores, observeEmptyServers } from '../../../../engines/native/load/emptyServers.ts';
import { proveMayRestore } from '../../../../engines/native/load/placeRestored.ts';
import { withoutPositions } from '../../../../engines/native/load/pointDamage.ts';
import type { PlannedRestore, Restoring } from '../../../../engines/native/load/recordRestore.ts';
import {
  beginRestore,
  enterStage,
  finishRestore,
  withdrawIfAbandoned,
} from '../../../../engines/native/load/recordRestore.ts';
import type { RefillRequest } from '../../../../engines/native/load/refillLog.ts';
import { type RefillLog, refillLogs } from '../../../../engines/native/load/refillLog.ts';
import { readAllRegisters } from '../../../../engines/native/observe/observePoint.ts';
import { readRestoreState } from '../../../../log/restoreState.ts';
import { refuseByDecision } from '../../../../plans/flow.ts';
import type { Draft } from '../../../../plans/plan.ts';
import { applier, checkStep, type Procedure, planner, runSteps } from '../../../../plans/steps.ts';
import { withSharedBatches } from '../../../../repository/native/moments/batchedEntries.ts';
import type { Repository } from '../../../../repository/repository.ts';
import type { NativePoint } from '../../../../repository/restorePoint.ts';
import { RestorePoints } from '../../../../repository/restorePoints.ts';
import type { Step, Steps } from '../../../../runs/step.ts';
import type { Applying, NativePlanKind } from '../../../planTarget.ts';
import { timingText } from '../timing.ts';
import type { PlannedPoint } from './plan.ts';
import { draftRestorePoint, type RestorePointPlan } from './plan.ts';
import {
  cutTitle,
  incompleteText,
  laterText,
  leftBehindText,
  lossText,
  restorePointText,
  roleText,
  unheardText,
} from './text.ts';

interface PointApply extends Applying<RestorePointPlan> {
  readonly repository: Repository;
  readonly point: NativePoint;
  /** The cluster under the id that the plan gives it. The default is `cluster`. */
  readonly target?: Cluster;
  /** Writes that id into the configuration. */
  readonly adoptClusterId?: (clusterId: ClusterId) => Promise<unknown>;
}

function toRestoring({ cluster, target = cluster, plan, point }: PointApply): Restoring {
  const planned: PlannedRestore = {
    schemaVersion: 1,
    clusterId: target.clusterId,
    ...(plan.newClusterId && { formerId: plan.cluster.id }),
    source: point.cluster.id,
    point: { id: point.id, at: point.at },
    requested: plan.requested ?? point.id,
    replaces: plan.replaces ?? [],
    servers: plan.servers,
    unexported: (plan.later ?? []).map(({ logId }) => logId).sort(),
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
  return [
    logs[0] && checkStep(checkAccess, 'Check that the servers and the MetaStore accept changes.'),
    {
      name: 'record the restore',
      describe:
        `Record that the cluster is being restored as a ${replaces?.length === 0 ? 'copy' : 'replacement'}. ` +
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
    const { joining } = await observeEmptyServers(cluster, requireArchive(cluster).repository);
    if (!admit.every((planned) => joining.some(({ storeId }) => storeId === planned.storeId)))
      throw refusal('E_PLAN_OUT_OF_DATE', {
        message: 'Since the plan was made, the cluster has gained data, or one of its empty stores has gone.',
      });
  }
  const registers = await readAllRegisters(toRestoring(input).cluster);
  const taken = plan.logs.filter(({ logId }) => {
    const first = registers.get(logId)?.segments[0];
    return first !== undefined && !isRestoredFrom(point.id, logId, first.logletId);
  });
  if (taken.length > 0)
    throw refusal('E_PLAN_OUT_OF_DATE', {
      message: `Since the plan was made, the cluster has gained ${logsText(taken.map(({ logId }) => logId))}.`,
    });
}

/** Copies several logs at once, each in a step of its own. No log exists until all of them are complete. */
function restoreSteps(plan: Draft<RestorePointPlan>): Procedure<PointApply, void> {
  const { logs } = plan;
  const missing = logs.filter(({ state }) => state === 'to restore');
  const copySteps = missing.map(
    ({ logId, from, end, bytes }): Step<PointApply & { readonly refill: RefillLog }> => ({
      name: encodeLogStep({ logId, action: 'restore' }),
      describe: `Write the entries ${from} to ${end} of log ${logId} (${bytes} bytes) to new servers.`,
      run: ({ refill }) => refill(logId),
    }),
  );
  const lost = new Map(logs.map(({ logId, unreadable }) => [logId, unreadable]));
  const toRefill = (input: PointApply, goal: 'copy' | 'open'): RefillRequest => {
    const readable = input.point.logs.map((log) => withoutPositions(log, lost.get(log.logId) ?? []));
    return { ...input, cluster: toRestoring(input).cluster, point: { ...input.point, logs: readable }, goal };
  };
  const copy = async (input: PointApply): Promise<void> => {
    const assertWanted = () => enterStage(toRestoring(input), 'copying');
    try {
      await assertWanted();
      await refillLogs({ ...toRefill(input, 'copy'), assertWanted }, copySteps, (step, refill) =>
        runSteps([step], { ...input, refill }),
      );
    } catch (error) {
      await withdrawIfAbandoned(toRestoring(input));
      throw error;
    }
  };
  const open: Step<PointApply> = {
    name: 'open the logs',
    describe: 'Let each log accept appends from its end on.',
    run: async (input) => {
      // A run that was killed while it abandoned another restore may have left entries of that one.
      if (plan.isResumed || plan.abandons) await dropAbandoned(input);
      await enterStage(toRestoring(input), 'opening');
      const closed = logs.filter(({ state }) => state !== 'there');
      await refillLogs(toRefill(input, 'open'), closed, ({ logId }, refill) => refill(logId));
    },
  };
  const finish: Step<PointApply> = {
    name: 'finish the restore',
    describe: 'Record that the restore has finished.',
    run: (input) => finishRestore(toRestoring(input)),
  };
  return {
    steps: [...preparationSteps(plan), { inner: copySteps, run: copy }, open, finish],
    result: () => undefined,
  };
}

export const applyRestorePoint = applier(restoreSteps);

export const restorePointKind: NativePlanKind<RestorePointPlan> = {
  recap: (plan) => [
    `Loss: every log returns to its state of ${formatTime(plan.point.at)}, and loses its later entries.`,
    ...listOf(timingText(plan), roleText(plan), unheardText(plan)),
    ...incompleteText(plan),
    ...lossText(plan),
    ...leftBehindText(plan),
  ],
  steps: restoreSteps,
  text: restorePointText,
  wayWithoutLoss: ({ unheard }) =>
    unheard &&
    `bring back ${listed(unheard)} (with the original disks), and run \`${nextCommand('assess')}\`.`,
  exitCode: ({ decision, needs }) => (decision === 'refuse' || needs.length > 0 ? EXIT.attention : EXIT.done),
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_NOT_RESTORABLE'),
  apply: async (saved, { cluster, journal, connectAs, adoptClusterId }) => {
    const { repository } = requireArchive(cluster);
    const { newClusterId } = saved;
    const cut = await openPlannedCut(withSharedBatches(repository), saved.point);
    const plan = { ...saved, replaces: saved.replaces ?? (await listReplacedByDefault(repository, saved)) };
    const target = newClusterId === undefined ? cluster : await connectAs(newClusterId);
    await applyRestorePoint({ ...cut, cluster, target, plan, journal, adoptClusterId });
    const restored = plan.logs.map(({ logId, from, end }) => ({ logId, from, end }));
    const losses = [...incompleteText(plan), ...lossText(plan)];
    // Another run may have made the restore a copy since this plan was made.
    const { replaces } = (await readRestoreState(target)) ?? plan;
    const [unsaved] = (plan.later ?? []).map(({ logId }) => logId).sort();
    return {
      results: { restored },
      text: listOf(
        `${losses.length === 0 ? 'OK' : 'WARN'}: ${plan.cluster.name} has the ${plural(restored.length, 'log')} of ${cutTitle(plan.point)}, ` +
          'restored up to that point. Appends are accepted again.',
        timingText(plan),
        ...losses,
        replaces.length === 0 && roleText({ ...plan, replaces }),
        laterText(plan, true),
        newClusterId &&
          `The cluster's id is now ${newClusterId}. Clients need the changed configuration, and a restart.`,
      ).join('\n'),
      next:
        unsaved === undefined || replaces.length === 0
          ? nextCommand('verify')
          : exportLaterCommand(target.clusterId, unsaved),
      exit: losses.length === 0 ? EXIT.done : EXIT.attention,
    };
  },
};

/** A plan of 0.6.0 or earlier does not say what its restore replaces. */
async function listReplacedByDefault(
  repository: Repository,
  plan: RestorePointPlan,
): Promise<ClusterProgress[]> {
  const destination = {
    clusterId: plan.cluster.id,
    name: plan.cluster.name,
    isLost: plan.newClusterId !== undefined,
  };
  const histories = await ClusterHistories.read(repository, destination);
  const choices = await listChoices(histories, destination);
  return await listReplaced(histories, destination, choices, clusterId(plan.point.cluster.id));
}

export async function openPlannedCut(repository: Repository, point: PlannedPoint): Promise<OpenCut> {
  const cut = await findExactCut(new RestorePoints(repository), clusterId(point.cluster.id), point);
  if (cut !== undefined) return await openCut(repository, cut);
  throw refusal('E_UNKNOWN_POINT', {
    message: `${repository.url} no longer has an intact record of ${cutTitle(point)}.`,
    hint: 'Run `vlog-dr restore-point list` to see what can be restored.',
  });
}

export const planRestorePoint = planner(draftRestorePoint, restoreSteps);
