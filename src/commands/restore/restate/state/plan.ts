import { sameCommand } from '../../../../cli/typed.ts';
import { flagsText, nextCommand } from '../../../../core/commandLine.ts';
import { missingFlags } from '../../../../core/consent.ts';
import { EXIT } from '../../../../core/errorCatalogue.ts';
import { refusal } from '../../../../core/errors.ts';
import {
  hashState,
  labelObject,
  type ServiceState,
  toObjectId,
} from '../../../../core/restate/objects/objectState.ts';
import { plural } from '../../../../core/text.ts';
import type { RestateConnection } from '../../../../engines/restate/connection.ts';
import { AdminClient } from '../../../../engines/restate/history/adminClient.ts';
import { findChanges } from '../../../../engines/restate/history/changes.ts';
import { viewCluster } from '../../../../engines/restate/history/laterRecords.ts';
import { connectToPast } from '../../../../engines/restate/history/pastMoment.ts';
import { loadState, savedStatePath } from '../../../../engines/restate/history/savedState.ts';
import { matchSelection, readServiceState } from '../../../../engines/restate/history/serviceState.ts';
import { withUnlistedClusters } from '../../../../engines/restate/moments/unlisted.ts';
import { type NodeOpener, preparePastNode } from '../../../../engines/restate/restore/pastNode.ts';
import { exitByDecision, nextByDecision, refuseByDecision } from '../../../../plans/flow.ts';
import { planner, runProcedure } from '../../../../plans/steps.ts';
import type { RestatePlanKind } from '../../../shared/planTarget.ts';
import { hasBegunWriting, listRestored, restoreStateSteps } from './apply.ts';
import { draftRestoreState } from './draft.ts';
import type { RestoreStatePlan } from './schema.ts';
import { describeIrreversible, describeWithheld, restoredStateText, restoreStateText } from './text.ts';

export const planRestoreState = planner(draftRestoreState, restoreStateSteps);

/** A saved plan has no values, so they are read again from its origin. */
async function readOrigin(
  opener: NodeOpener,
  connection: RestateConnection,
  plan: RestoreStatePlan,
): Promise<ServiceState> {
  const { origin, service } = plan;
  if ('runId' in origin) {
    const saved = await loadState(savedStatePath(connection.config.stateDir, origin.runId));
    return new Map(saved.map(({ id, before }) => [labelObject(id), { id, state: before }]));
  }
  const past = withUnlistedClusters(connection);
  const node = await preparePastNode(opener, past)(origin);
  const selection = { service, objects: listRestored(plan) };
  const states = new Map(await readServiceState(connectToPast(node), selection));
  const damaged = selection.objects.filter(({ isBeforeDamage }) => isBeforeDamage);
  if (damaged.length === 0) return states;
  const times = new Set(damaged.map(({ damage }) => damage?.at));
  const view = await viewCluster(connection);
  const { replayed } = await findChanges(
    past,
    { selection: origin, node },
    {
      service,
      states,
      isTracked: matchSelection(selection),
      retainsStateBefore: ({ at }) => times.has(at),
      fingerprint: view.nodes.fingerprint,
      view,
    },
  );
  for (const one of damaged) {
    const label = labelObject(one);
    const state = replayed
      .get(label)
      ?.changes.find(({ before }) => before && hashState(before) === one.pastVersion)?.before;
    if (state !== undefined) states.set(label, { id: toObjectId(one.key, one.scope), state });
  }
  return states;
}

/** Whether work remains for the operator, even if every write of the plan succeeds. */
function isPartial({ objects, unresolved = [] }: RestoreStatePlan): boolean {
  return unresolved.length > 0 || objects.some(({ action, isRunning }) => action === 'skip' || isRunning);
}

const CHOOSE_PERIOD =
  'Repeat the command, and pass the period that did the damage to --deployment. ' +
  '`history show` gives the time at which an object was damaged.';

/** `past` holds the values to restore, if this process has already read them for the plan. */
export function createRestoreStateKind(past?: ServiceState): RestatePlanKind<RestoreStatePlan> {
  return {
    steps: restoreStateSteps,
    isSingleUse: true,
    text: restoreStateText,
    summarize: (plan) => {
      const objects = `${plural(listRestored(plan).length, 'object')} of ${plan.service}`;
      const replaced = `The current state of ${objects} is replaced. The run saves it first.`;
      return { effects: { logs: [replaced, ...describeIrreversible(plan.objects)] } };
    },
    exitCode: (plan) => {
      const isOpen = plan.decision === 'apply' ? plan.unresolved !== undefined : isPartial(plan);
      return isOpen ? EXIT.attention : exitByDecision(plan);
    },
    next: (plan, typed) => {
      if (plan.inputs !== undefined) return CHOOSE_PERIOD;
      return missingFlags(plan).length > 0
        ? sameCommand(typed, '--skip-changed')
        : nextByDecision(plan, typed);
    },
    refuseUnlessApplicable: (plan) => {
      if (plan.inputs !== undefined)
        throw refusal('E_CONSENT_MISSING', {
          message: plan.problems.join(' '),
          hint: CHOOSE_PERIOD,
          context: { needs: [], periods: plan.periods },
        });
      const isUnregistered = missingFlags(plan).length === 0;
      if (plan.decision === 'refuse' && isUnregistered)
        throw refusal('E_NOT_RESTORABLE', {
          message: plan.problems.join(' '),
          hint: 'Register the deployment, and plan again.',
        });
      refuseByDecision(
        plan,
        'E_CONSENT_MISSING',
        (missing) =>
          'Add --skip-changed to restore only the other objects, ' +
          `or accept the loss with ${flagsText(missing)}.`,
      );
    },
    apply: async (plan, deps) => {
      const { connection, journal } = deps;
      await assertPlannedCluster(connection, plan);
      const admin = await AdminClient.open(connection.cluster);
      const file = savedStatePath(connection.config.stateDir, journal.runId);
      const readPast = async () => past ?? (await readOrigin(deps, connection, plan));
      const mayHaveSent = hasBegunWriting((await deps.runs.show(journal.runId)).records);
      const input = { ...connection, plan, journal, admin, file, readPast, mayHaveSent };
      const { outcomes, withheld } = await runProcedure(restoreStateSteps(plan), input);
      const undo = nextCommand('restore', '--undo', journal.runId, '--apply');
      const isOpen = isPartial(plan) || outcomes.some(({ outcome }) => outcome !== 'restored');
      const unresolved = [...(plan.unresolved ?? []), ...describeWithheld(withheld)];
      return {
        results: { outcomes, savedTo: file, undo, ...(unresolved.length > 0 && { unresolved }) },
        text: restoredStateText({ ...plan, unresolved }, { outcomes, withheld }, undo),
        next: isOpen
          ? 'Review each remaining object with `history show`, and repair it through your application.'
          : 'Check the restored objects through your application.',
        exit: isOpen ? EXIT.attention : EXIT.done,
      };
    },
  };
}

export const restoreStateKind = createRestoreStateKind();

/**
 * The configuration need not name a fingerprint, and a staging copy has the same name and the same versions.
 */
async function assertPlannedCluster(
  connection: RestateConnection,
  { cluster }: RestoreStatePlan,
): Promise<void> {
  const { fingerprint } = (await viewCluster(connection)).nodes;
  if (String(fingerprint) === cluster.id) return;
  throw refusal('E_WRONG_CLUSTER', {
    message: `The plan is for the cluster with fingerprint ${cluster.id}, but the nodes have ${fingerprint}.`,
  });
}
