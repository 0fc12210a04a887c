import { nextCommand } from '../../../../core/commandLine.ts';
import { EXIT } from '../../../../core/errorCatalogue.ts';
import { formatTime } from '../../../../core/moment.ts';
import { exportLaterCommand } from '../../../../core/native/restoreState.ts';
import { listed, listOf, logsText, plural, truncateLines } from '../../../../core/text.ts';
import { requireArchive } from '../../../../engines/native/cluster.ts';
import type { OpenCut } from '../../../../engines/native/restore/openCut.ts';
import { listNarrowLogs } from '../../../../engines/native/restore/placeRestored.ts';
import { ReturningMetaStore } from '../../../../engines/native/restore/returningMetaStore.ts';
import { readRestoreState } from '../../../../log/restoreState.ts';
import type { Effects } from '../../../../plans/effects.ts';
import { refuseByDecision } from '../../../../plans/flow.ts';
import { planner } from '../../../../plans/steps.ts';
import { withSharedBatches } from '../../../../repository/native/moments/batchedEntries.ts';
import type { NativePlanKind } from '../../../shared/planTarget.ts';
import { timingText } from '../timing.ts';
import { applyRestorePoint, openPlannedCut, restoreSteps } from './apply.ts';
import { draftRestorePoint } from './draft.ts';
import { orderText } from './order.ts';
import type { RestorePointPlan } from './schema.ts';
import {
  cutTitle,
  incompleteText,
  laterText,
  leftBehindText,
  lossText,
  newIdText,
  restorePointText,
  roleText,
  unheardText,
} from './text.ts';

export const planRestorePoint = planner(draftRestorePoint, restoreSteps);

/** `opened` holds the cuts that this process has opened for its plan. */
export const createRestorePointKind = (
  opened: ReadonlyMap<string, OpenCut>,
): NativePlanKind<RestorePointPlan> => ({
  summarize: (plan) => ({
    effects: {
      ...describeLosses(plan),
      protection: listOf(roleText(plan), plan.appendFirst && orderText(plan)[0]),
    },
    restoredTo: plan.point.at,
  }),
  steps: restoreSteps,
  text: restorePointText,
  wayWithoutLoss: ({ unheard }) =>
    unheard &&
    `bring back ${listed(unheard)} (with the original disks), and run \`${nextCommand('assess')}\`.`,
  exitCode: ({ decision, needs }) => (decision === 'refuse' || needs.length > 0 ? EXIT.attention : EXIT.done),
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_NOT_RESTORABLE'),
  apply: async (plan, { cluster: configured, journal, connectAs, adoptClusterId }) => {
    const returning = new ReturningMetaStore(configured);
    const cluster = returning.wrap(configured);
    const { repository } = requireArchive(cluster);
    const { newClusterId } = plan;
    const cut =
      opened.get(plan.point.id) ?? (await openPlannedCut(withSharedBatches(repository), plan.point));
    for (const key of plan.bypassed ?? []) cut.resolver.avoid(key);
    const target = newClusterId === undefined ? cluster : returning.wrap(await connectAs(newClusterId));
    const uncopied = await applyRestorePoint({ ...cut, cluster, target, plan, journal, adoptClusterId });
    const restored = plan.logs.map(({ logId, from, end }) => ({ logId, from, end }));
    const recorded = await readRestoreState(target);
    if (uncopied.length > 0)
      return {
        results: { restored, uncopied },
        effects: describeLosses(plan, 'The history is not completely restored.'),
        isServing: true,
        text: listOf(
          `WARN: ${plan.cluster.name} accepts appends, but its history is not completely restored.`,
          ...truncateLines(uncopied),
          ...incompleteText(plan),
          ...lossText(plan),
          newIdText(recorded),
        ).join('\n'),
        next: nextCommand('assess'),
        exit: EXIT.attention,
      };
    const losses = [...incompleteText(plan), ...lossText(plan)];
    // Another run may have made the restore a copy since this plan was made.
    const { replaces } = recorded ?? plan;
    const [unsaved] = (plan.later ?? []).map(({ logId }) => logId).sort();
    const narrow = await listNarrowLogs(target, restored);
    const afterwards =
      unsaved === undefined || replaces.length === 0
        ? nextCommand('verify')
        : exportLaterCommand(target.clusterId, unsaved);
    return {
      results: { restored },
      effects: {
        ...describeLosses(plan),
        temporary: listOf(
          narrow.length > 0 && `The entries of ${logsText(narrow)} have too few copies until a repair.`,
        ),
      },
      isServing: true,
      text: listOf(
        `${losses.length === 0 ? 'OK' : 'WARN'}: ${plan.cluster.name} has the ${plural(restored.length, 'log')} of ${cutTitle(plan.point)}, ` +
          'restored up to that point. Appends are accepted again.',
        timingText(plan),
        ...losses,
        replaces.length === 0 && roleText({ ...plan, replaces }),
        narrow.length > 0 &&
          `WARN: the entries of ${logsText(narrow)} have fewer copies than \`nodesetSize\` asks for. ` +
            'Bring back or admit the missing servers, and then run `vlog-dr repair --apply`.',
        laterText(plan, true),
        newIdText(recorded),
      ).join('\n'),
      // A server may have to be started or admitted before a repair can use it, and `assess` knows which.
      next: narrow.length > 0 ? nextCommand('assess') : afterwards,
      exit: losses.length === 0 ? EXIT.done : EXIT.attention,
    };
  },
});

function describeLosses(plan: RestorePointPlan, ...more: readonly string[]): Effects {
  const { point, createdLater, replaces } = plan;
  return {
    logs: listOf(
      `Every log returns to its state of ${formatTime(point.at)}, and loses its later entries.`,
      createdLater.length > 0 && `The restored cluster lacks ${logsText(createdLater)}, which began later.`,
      timingText(plan),
      unheardText(plan),
      ...incompleteText(plan),
      ...lossText(plan),
      ...leftBehindText(plan),
      ...more,
    ),
    applications: listOf(
      replaces.length > 0 && 'Any keys that they had in the lost MetaStore are not restored.',
    ),
  };
}

export const restorePointKind: NativePlanKind<RestorePointPlan> = createRestorePointKind(new Map());
