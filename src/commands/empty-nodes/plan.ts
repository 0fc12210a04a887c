import { flagsText, nextCommand } from '../../core/commandLine.ts';
import { hasConsent, missingFlags } from '../../core/consent.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { formatTime } from '../../core/moment.ts';
import type { Advice } from '../../core/text.ts';
import { adviceText, listed, listOf, momentText } from '../../core/text.ts';
import type { PlanSummary } from '../../plans/effects.ts';
import { nextByDecision, refuseByDecision } from '../../plans/flow.ts';
import { planner, runProcedure } from '../../plans/steps.ts';
import { actionsText, titleOf, toAssumed } from '../../plans/text.ts';
import type { RestatePlanKind } from '../shared/planTarget.ts';
import { emptyNodesSteps } from './apply.ts';
import { draftEmptyNodes, type EmptyNodesPlan, type PlannedNode } from './draft.ts';
import { adviseKeeping } from './rescue.ts';
import { describeStoreUndo } from './saveSurvivors.ts';

export const planEmptyNodes = planner(draftEmptyNodes, emptyNodesSteps);

const RESTORE = nextCommand('restore', '--to', 'latest');

function adviseRestore({ restoreTo, missing, isCopy }: EmptyNodesPlan): Advice {
  if (isCopy)
    return 'to restore the next copy, repeat your `restore` command with `--as-copy` and its mappings.';
  if (restoreTo !== undefined)
    return nextCommand('restore', '--to', formatTime(restoreTo), '--nearest-proven');
  if (missing === undefined) return RESTORE;
  const restore = nextCommand('restore', '--to', 'latest', '--nearest-proven');
  if (missing.length === 0) return restore;
  return (
    `start empty nodes in place of ${listed(missing)} if you can, so that the new cluster has as many copies as the old one. ` +
    `Then run ${adviceText(restore)}.`
  );
}

function describeNode({ cluster }: EmptyNodesPlan, node: PlannedNode): string {
  const { name, address, fingerprint, mayHoldNewWork, mayHoldOldRecords } = node;
  const contents =
    fingerprint === cluster.id
      ? 'data of this cluster'
      : listOf(
          `another cluster (fingerprint ${fingerprint})`,
          mayHoldNewWork ? 'which may have accepted calls' : 'in which no service was registered',
          mayHoldOldRecords && 'and possibly records of this cluster',
        ).join(', ');
  return `  ${name} at ${address}: ${contents}`;
}

function summarize({
  nodes,
  dataUntil,
  unarchived = [],
  assumptions,
  isForStandby,
}: EmptyNodesPlan): PlanSummary {
  const names = listed(nodes.map(({ name }) => name));
  const situation = listOf(
    `Plan: stop ${names}, and move the data aside for a ${isForStandby ? 'standby' : 'restore'}. Nothing is deleted.`,
    dataUntil !== undefined && `The repository has the data up to ${momentText(dataUntil)}.`,
  );
  const logs = listOf(
    nodes.length > 0 && `Any work that stays only on ${names} is not restored.`,
    ...unarchived,
  );
  return { effects: { logs }, brief: { situation, doubts: assumptions.map(toAssumed) } };
}

function emptyNodesText(plan: EmptyNodesPlan): string {
  const { nodes, dataUntil, problems, decision } = plan;
  const missing = missingFlags(plan);
  return listOf(
    titleOf(plan, `empty the nodes for a ${plan.isForStandby ? 'standby' : 'restore'}`),
    dataUntil !== undefined && `The repository has the data of this cluster up to ${momentText(dataUntil)}.`,
    ...nodes.map((node) => describeNode(plan, node)),
    ...problems.map((problem) => `ATTENTION: ${problem}`),
    missing.length > 0 && `Requires: ${flagsText(missing)}`,
    ...actionsText(plan),
    decision === 'nothing to do' && 'No reachable node holds data.',
  ).join('\n');
}

export const emptyNodesKind: RestatePlanKind<EmptyNodesPlan> = {
  steps: emptyNodesSteps,
  text: emptyNodesText,
  summarize,
  next: (plan, typed) => (plan.decision === 'nothing to do' ? RESTORE : nextByDecision(plan, typed)),
  wayWithoutLoss: (plan) =>
    hasConsent(missingFlags(plan), 'accept-loss') ? adviseKeeping(plan.keptBy) : undefined,
  refuseUnlessApplicable: (plan) =>
    plan.needs.length === 0
      ? refuseByDecision(plan, 'E_NOT_RESTORABLE')
      : refuseByDecision(
          { ...plan, problems: ['The data of a node is moved aside only if you name it.', ...plan.problems] },
          'E_CONSENT_MISSING',
          (missing) => `Add ${flagsText(missing)}.`,
        ),
  apply: async (plan, context) => {
    const { setAsideAs, unread } = await runProcedure(emptyNodesSteps(plan), {
      ...context.connection,
      ...context,
      plan,
    });
    const names = listed(plan.nodes.map(({ name }) => name));
    return {
      results: unread.length > 0 ? { setAsideAs, unread } : { setAsideAs },
      // The restore that follows says which work is lost.
      effects: { logs: unread },
      isServing: false,
      text: listOf(
        // Only a restart shows whether the operator has run the printed commands.
        plan.startsNodes || context.processControl.controlledBy === 'tool'
          ? `Emptied: ${names}. The data of each node is now in its subdirectory ${setAsideAs}.`
          : `Run the commands above, which move the data of ${names} into the subdirectory ${setAsideAs}.`,
        describeStoreUndo(plan, context.journal.runId),
        unread.length > 0 && `WARN: that data was set aside UNREAD in part. ${unread.join(' ')}`,
        !plan.startsNodes &&
          'The nodes are stopped. ' +
            'Give them an empty metadata store and `auto-provision = false`, and start them.',
      ).join('\n'),
      next: plan.isForStandby ? nextCommand('standby follow') : adviseRestore(plan),
      exit: plan.startsNodes ? EXIT.done : EXIT.attention,
    };
  },
};
