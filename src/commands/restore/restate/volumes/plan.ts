import type { Output } from '../../../../cli/app.ts';
import { nextCommand } from '../../../../core/commandLine.ts';
import { EXIT } from '../../../../core/errorCatalogue.ts';
import { describeProducers, describeSourceEffects } from '../../../../core/restate/application/producers.ts';
import {
  describePlannedPause,
  describeSubscriptions,
  RESUME_FLAG,
} from '../../../../core/restate/application/subscriptions.ts';
import { notJoined } from '../../../../core/restate/text.ts';
import { listOf, logsText, momentText } from '../../../../core/text.ts';
import { restatePoint } from '../../../../engines/restate/moments/points.ts';
import { describeUnconfirmed } from '../../../../engines/restate/observe/tails.ts';
import { describeRollback } from '../../../../plans/effects.ts';
import { refuseByDecision } from '../../../../plans/flow.ts';
import { planner, runProcedure } from '../../../../plans/steps.ts';
import { endingText, pointTitle, titleOf } from '../../../../plans/text.ts';
import type { RestatePlanKind } from '../../../shared/planTarget.ts';
import { restoreSteps } from './apply.ts';
import { draftRestore, type Restored, type RestoreRegistersPlan } from './draft.ts';

export const planRestore = planner(draftRestore, restoreSteps);

export const restoreRegistersKind: RestatePlanKind<RestoreRegistersPlan> = {
  summarize: (plan) => ({
    effects: { logs: [describeRollback(plan.point.at)], outside: describeSourceEffects(plan) },
    restoredTo: plan.point.at,
  }),
  steps: restoreSteps,
  text: restoreRegistersText,
  refuseUnlessApplicable: (plan) =>
    refuseByDecision(plan, plan.needs.length > plan.given.length ? 'E_CONSENT_MISSING' : 'E_NOT_RESTORABLE'),
  apply: async (plan, { connection, journal, keep }) => {
    const { repository: _, ...found } = await restatePoint(connection, plan.point.id);
    const input = { ...connection, ...found, plan, journal, keep };
    const restored = await runProcedure(restoreSteps(plan), input);
    const isWhole = restored.missing.length === 0 && restored.logs.every(({ writable }) => writable);
    const isPaused =
      plan.subscriptions !== undefined && !restored.pausedSubscriptions?.every(({ isResumed }) => isResumed);
    const needsRewind = isPaused || plan.producers !== undefined;
    return {
      results: restored,
      isServing: restored.logs.every(({ writable }) => writable),
      text: restoredRegistersText(plan, restored),
      next: isPaused ? nextCommand('restore', RESUME_FLAG, '--apply') : undefined,
      exit: isWhole && restored.backedUp && !needsRewind ? EXIT.done : EXIT.attention,
    };
  },
};

const COPY = {
  found: 'a copy of its volume is in place',
  told: 'on another host: a copy of its volume must be in place',
  missing: 'NO COPY: the cluster starts without it',
  'not needed': 'has no logs, and starts empty',
} as const;

/** Formats the plan of a whole-cluster restore for the operator to review. */
function restoreRegistersText(plan: RestoreRegistersPlan, { isVerbose }: Output): string {
  const { point, nodes, logs } = plan;
  const at = momentText(point.at);
  const partitions = logs.map(({ logId, from, end, snapshot }) => {
    const begins = snapshot === undefined ? '' : `snapshot ${snapshot.id}, then `;
    return `  partition ${logId}: ${begins}its log from ${from} to ${end}`;
  });
  return [
    titleOf(plan, `restore the cluster to restore point ${pointTitle(point)}`),
    `The cluster returns to its state of ${at}. All later changes are discarded.`,
    ...nodes.map(({ id, name, copy }) => `  ${name} (${id}): ${COPY[copy]}`),
    ...(isVerbose ? partitions : []),
    ...describePlannedPause(plan.subscriptions ?? []),
    ...describeProducers(plan.producers, point.at),
    ...endingText(plan),
  ].join('\n');
}

function restoredRegistersText(
  { point, producers }: RestoreRegistersPlan,
  { logs, missing, backedUp, pausedSubscriptions = [] }: Restored,
): string {
  const silent = logs.filter(({ writable }) => !writable);
  const thin = logs.filter((log) => log.thin.length > 0).map(({ logId }) => logId);
  return [
    `${silent.length + missing.length === 0 ? 'OK' : 'WARN'}: ` +
      `the cluster is as it was on ${momentText(point.at)}.`,
    ...logs.map(({ logId, end, later, writable, ...why }) =>
      [
        `  log ${logId}: ` +
          `every record before ${end} is there${later > 0n ? `; ${later} later ones are left out` : ''}.`,
        writable
          ? `Partition ${logId} answers calls.`
          : `Partition ${logId} ${describeUnconfirmed(why, 'DOES NOT ANSWER yet')}.`,
      ].join(' '),
    ),
    ...listOf(
      thin.length > 0 &&
        `Some copies were missing or older than the restore point, so records of ${logsText(thin)} may ` +
          'be on one node only. Keep the copies until Restate has snapshots of these partitions.',
      !backedUp &&
        'WARN: the restored registers have no backup, so a later rebuild could bring back the ' +
          'records that were left out. Run `vlog-dr backup` with keys that can write.',
    ),
    ...describeProducers(producers, point.at),
    ...describeSubscriptions(pausedSubscriptions),
    ...notJoined(missing),
  ].join('\n');
}
