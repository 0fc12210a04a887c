import { sameCommand } from '../../../../cli/typed.ts';
import { flagsText, nextCommand } from '../../../../core/commandLine.ts';
import { omitUndefined } from '../../../../core/compare.ts';
import { encodeConsent, listSubjects, missingFlags } from '../../../../core/consent.ts';
import { EXIT } from '../../../../core/errorCatalogue.ts';
import { needsAttention } from '../../../../core/restate/application/applicationText.ts';
import { RESUME_FLAG } from '../../../../core/restate/application/subscriptions.ts';
import { requireBackups } from '../../../../engines/restate/connection.ts';
import { openSource } from '../../../../engines/restate/moments/source.ts';
import { withUnlistedClusters } from '../../../../engines/restate/moments/unlisted.ts';
import { findFailingInvocations } from '../../../../engines/restate/observe/failingInvocations.ts';
import { isolateRegisters } from '../../../../engines/restate/restore/copySchema.ts';
import { Loader } from '../../../../engines/restate/restore/loader.ts';
import { pauseSubscriptions } from '../../../../engines/restate/restore/subscriptions.ts';
import { nextByDecision, refuseByDecision } from '../../../../plans/flow.ts';
import { planner, runProcedure } from '../../../../plans/steps.ts';
import type { RestatePlanKind } from '../../../shared/planTarget.ts';
import { restoreSteps } from './apply.ts';
import { ACCEPT_UNPROVEN, draftRestoreCluster, type RestoreClusterPlan } from './draft.ts';
import { describeEffects, summarizeRestore } from './summary.ts';
import { COPY_ADVICE, restoreClusterText, restoredClusterText } from './text.ts';

export const planRestoreCluster = planner(draftRestoreCluster, restoreSteps);

export const restoreClusterKind: RestatePlanKind<RestoreClusterPlan> = {
  summarize: summarizeRestore,
  steps: restoreSteps,
  text: restoreClusterText,
  next: (plan, typed) => {
    if (plan.decision === 'refuse' && plan.nodes.length === 0) return undefined;
    // A proposed command would make this choice for the operator.
    if (
      plan.competitors?.some(
        (subject) => !plan.given.includes(encodeConsent({ kind: 'accept-running', subject })),
      )
    )
      return 'decide which cluster is production. Set `cluster.fingerprint` to it, or add the required flags.';
    const offersProven = plan.nearestProven !== undefined && !plan.given.includes(ACCEPT_UNPROVEN);
    return offersProven ? sameCommand(typed, '--nearest-proven') : nextByDecision(plan, typed);
  },
  wayWithoutLoss: (plan, { command }) => {
    const running = [...listSubjects(missingFlags(plan), 'accept-running')];
    if (running.length === 0 || running.some((id) => plan.competitors?.includes(id))) return undefined;
    return (
      `unless it is production, stop the nodes and the follower of cluster ${running.join(', ')}, ` +
      `and plan again: \`${command}\``
    );
  },
  refuseUnlessApplicable: (plan) =>
    refuseByDecision(
      plan,
      plan.needs.length > plan.given.length ? 'E_CONSENT_MISSING' : 'E_NOT_RESTORABLE',
      (missing) => {
        const flags = flagsText(missing);
        if (missing.some((flag) => flag !== ACCEPT_UNPROVEN))
          return `Remove the cause and plan again, or accept the risk with ${flags}.`;
        const advice =
          plan.nearestProven === undefined
            ? 'Accept'
            : 'Add --nearest-proven to restore a proven cut, or accept';
        return `${advice} the assumption about the clocks with ${flags}.`;
      },
    ),
  apply: async (plan, { connection: plain, journal }) => {
    const connection = withUnlistedClusters(plain);
    const { backups } = requireBackups(connection);
    const { source, old: saved } = await openSource(backups, plan.source);
    const { logs, plannedAt, copy } = plan;
    const old = copy
      ? isolateRegisters(saved, copy, plannedAt)
      : { ...saved, registers: pauseSubscriptions(saved.registers, plan.subscriptions ?? []) };
    const loader = new Loader(connection, {
      purpose: 'restore',
      source,
      old,
      logs,
      plannedAt,
      runId: journal.runId,
    });
    const input = { ...connection, plan, journal, backups, old, loader };
    const done = await runProcedure(restoreSteps(plan), input);
    const isServing = done.partitions.every(({ writable }) => writable);
    // The invocations of a copy are expected to fail, unless their deployments are mapped.
    const failingInvocations = isServing && !copy ? await findFailingInvocations(connection) : undefined;
    const restored = { ...done, ...omitUndefined({ failingInvocations }) };
    const isPaused =
      plan.subscriptions !== undefined && !done.pausedSubscriptions?.every(({ isResumed }) => isResumed);
    const isWhole = isServing && !isPaused && !needsAttention(restored.application);
    const backUp =
      copy || plan.point ? nextCommand('restore-point create') : nextCommand('backup', '--follow');
    const adopt = `set \`cluster.fingerprint\` to "${restored.fingerprint}" in ${connection.config.file}.`;
    const next = !restored.configUpdated ? adopt : isWhole && restored.backedUp ? backUp : undefined;
    return {
      results: restored,
      effects: describeEffects(plan),
      isServing: isServing && !copy,
      text: restoredClusterText(plan, restored, connection.config.file),
      next: copy ? COPY_ADVICE : isPaused ? nextCommand('restore', RESUME_FLAG, '--apply') : next,
      exit: isWhole && plan.producers === undefined && plan.unread === undefined ? EXIT.done : EXIT.attention,
    };
  },
};
