import type { Typed } from '../../../cli/app.ts';
import { flagsText, type NextCommand, nextCommand } from '../../../core/commandLine.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { type ConsentFlag, encodeConsent, hasConsent, missingFlags } from '../../../core/consent.ts';
import { EXIT } from '../../../core/errorCatalogue.ts';
import { refusal } from '../../../core/errors.ts';
import { adviseStarting, adviseStartingFirst } from '../../../core/findings/restate/silentNodes.ts';
import { needsAttention } from '../../../core/restate/application/applicationText.ts';
import { isIncomplete, needsConsent } from '../../../core/restate/application/recoveredServices.ts';
import { RESUME_FLAG } from '../../../core/restate/application/subscriptions.ts';
import { type Advice, adviceText, capital, listOf } from '../../../core/text.ts';
import { adviseKeepingData } from '../../../engines/metastore/newCluster/advice.ts';
import { leavesWork } from '../../../engines/metastore/newCluster/plan.ts';
import { listUrgentTasks } from '../../../engines/metastore/newCluster/problems.ts';
import { listTasks } from '../../../engines/metastore/newCluster/tasks.ts';
import { nextByDecision, refuseByDecision } from '../../../plans/flow.ts';
import { completePlan, runProcedure } from '../../../plans/steps.ts';
import type { RestatePlanKind } from '../../shared/planTarget.ts';
import { registersSteps } from './apply.ts';
import { draftRegisters, type RegistersPlanInput } from './draft.ts';
import { leavesPaused } from './eventSourcesText.ts';
import { adviseSaving, listDiscarded } from './onlyCopies.ts';
import { registersRequirements } from './requirements.ts';
import type { RegistersPlan } from './schema.ts';
import type { RegistersOutcome } from './settle.ts';
import { describeEffects, listNodeTasks, summarizeRegisters } from './summary.ts';
import { registersText, writtenText } from './text.ts';

/** `ifNotReplaced` is the assumption to state if the repository could not show whether the cluster was replaced. */
export function planRegisters(input: RegistersPlanInput & { readonly ifNotReplaced?: string | undefined }) {
  const { plan, values } = draftRegisters(input);
  const assumptions = listOf(input.ifNotReplaced, ...plan.assumptions);
  return { plan: completePlan({ ...plan, assumptions }, registersSteps), values };
}

export const registersKind: RestatePlanKind<RegistersPlan> = {
  summarize: summarizeRegisters,
  steps: registersSteps,
  text: (plan, { isVerbose }) => registersText(plan, isVerbose),
  hidesEvidence: true,
  requirements: registersRequirements,
  // The operator should learn about an unusable etcd survivor before confirming.
  exitCode: (plan) =>
    isClear(plan) && (plan.newEtcd === undefined || plan.problems.length === 0) ? EXIT.done : EXIT.attention,
  next: adviseAfterPlan,
  wayWithoutLoss: (plan, { command }) =>
    (plan.newEtcd && adviseKeepingData(plan.newEtcd, listGiven(plan, command), command)) ??
    adviseRestoring(plan) ??
    adviseBringingBack(plan) ??
    adviseSavingFirst(plan),
  refuseUnlessApplicable,
  apply: async (plan, { connection, evidence, registerStoreAdmin, ...context }) => {
    const admin = plan.newEtcd && (await registerStoreAdmin());
    const extra = { ...evidence, stated: plan.stated };
    const input = { ...context, connection, plan, admin, extra, reporter: connection.reporter };
    const { plan: done, ...applied } = await runProcedure(registersSteps(plan), input);
    const isWhole =
      applied.results.every((log) => log.writable) &&
      applied.missing.length === 0 &&
      !needsAttention(applied) &&
      !leavesPaused(done, applied) &&
      !applied.services?.some(isIncomplete) &&
      (done.newEtcd === undefined || !leavesWork(done.newEtcd));
    return {
      // Report what was actually written and lost, rather than what the reviewed plan predicted.
      results: {
        verdict: done.verdict,
        problems: done.problems,
        registers: done.registers,
        logs: done.logs,
        ...omitUndefined({
          subscriptions: done.subscriptions,
          producers: done.producers,
          keptUntil: done.keptUntil,
        }),
        ...applied,
      },
      effects: describeEffects(done, applied.services),
      isServing: applied.results.every(({ writable }) => writable),
      text: listOf(writtenText(done, applied), await admin?.describeCopies()).join('\n'),
      tasks: [...(done.newEtcd ? listTasks(done.newEtcd) : []), ...listNodeTasks(plan)],
      restartFaults: done.newEtcd ? listUrgentTasks(done.newEtcd) : [],
      next: adviseAfterApply(done, applied),
      exit: isWhole && isClear(done) ? EXIT.done : EXIT.attention,
    };
  },
};

function adviseAfterApply(plan: RegistersPlan, applied: Omit<RegistersOutcome, 'plan'>): Advice {
  const { results, services = [] } = applied;
  if (results.some(({ writable }) => !writable))
    return '`vlog-dr assess` shows the cause and what to run. The registers that were written stay in place.';
  const unsaved = services.filter(needsConsent).map(({ key }) => key);
  if (unsaved.length > 0) return adviseSaving(unsaved, services);
  if (leavesPaused(plan, applied)) return nextCommand('restore', RESUME_FLAG, '--apply');
  return '`vlog-dr verify`, and then `vlog-dr backup`, because a backup holds metadata that the log-servers do not have.';
}

function adviseSavingFirst(plan: RegistersPlan): string | undefined {
  const unsaved = listDiscarded(missingFlags(plan));
  return unsaved.length === 0 ? undefined : adviseSaving(unsaved, plan.ignoredRegisters ?? []);
}

function adviseAfterPlan(plan: RegistersPlan, typed: Typed): Advice | undefined {
  // `assess` says whether the nodes must be emptied before the restore.
  if (shouldRestore(plan)) return nextCommand('assess');
  if (awaitsEtcd(plan)) return adviseStartingFirst(['etcd'], adviceText(nextCommand('force-new-cluster')));
  return nextByDecision(plan, typed);
}

/** A plan lists only the consents that it needs, but the operator may give up members that could serve again. */
function listGiven({ given }: RegistersPlan, { args }: NextCommand): readonly ConsentFlag[] {
  const flag = encodeConsent({ kind: 'old-metastore-destroyed' });
  return args.includes(flag) ? [...given, flag] : given;
}

function adviseRestoring({ restoreAdvised, nodes }: RegistersPlan): Advice | undefined {
  if (restoreAdvised === undefined) return undefined;
  const silent = nodes.filter(({ state }) => state === 'silent').map(({ name }) => name);
  return adviseStartingFirst(
    silent,
    `restore the cluster, beginning with ${adviceText(nextCommand('empty-nodes'))}`,
  );
}

/** Names the unreachable nodes whose return would make a consent unnecessary, unless they were declared lost. */
function adviseBringingBack(plan: RegistersPlan): Advice | undefined {
  const missing = missingFlags(plan);
  if (missing.length === 0 || shouldRestore(plan) || awaitsEtcd(plan)) return undefined;
  const settling = new Set(plan.logs.flatMap(({ wouldSettle }) => wouldSettle.flat()));
  const mayHoldStore = plan.store.kind === 'builtin' && hasConsent(missing, 'old-metastore-destroyed');
  const names = plan.nodes
    .filter(({ name, state }) => state === 'silent' && !hasConsent(plan.given, 'lost', name))
    .filter(
      ({ id, name }) =>
        mayHoldStore ||
        hasConsent(missing, 'lost', name) ||
        hasConsent(missing, 'accept-unproven', name) ||
        (id !== undefined && settling.has(id)),
    )
    .map(({ name }) => name);
  return names.length === 0 ? undefined : adviseStarting(names);
}

function awaitsEtcd({ newEtcd, store }: RegistersPlan): boolean {
  return newEtcd === undefined && store.kind === 'etcd' && store.state === 'lost';
}

function isClear({ decision, verdict, unknowns }: RegistersPlan): boolean {
  return (
    decision !== 'refuse' &&
    verdict === 'proven' &&
    !unknowns.some(({ guessed, mayBeMissing }) => guessed || mayBeMissing)
  );
}

function shouldRestore({ repositoryAhead, decision }: RegistersPlan): boolean {
  return repositoryAhead?.dataUntil !== undefined && decision === 'refuse';
}

function refuseUnlessApplicable(plan: RegistersPlan): void {
  const message = plan.problems.join(' ');
  if (plan.verdict === 'contradiction')
    throw refusal('E_CONTRADICTION', {
      message,
      hint: 'Remove the cause or supply the missing information, and plan again.',
    });
  if (plan.newEtcd === undefined && plan.store.kind !== 'builtin' && plan.store.state === 'lost')
    throw refusal('E_METASTORE_UNAVAILABLE', { message });
  if (shouldRestore(plan))
    refuseByDecision(
      plan,
      'E_CONSENT_MISSING',
      (missing) =>
        'Run `vlog-dr assess`, which explains the restore. ' +
        `To continue with the shorter logs instead, add ${flagsText(missing)}.`,
    );
  const saving = adviseSavingFirst(plan);
  if (saving !== undefined)
    refuseByDecision(
      plan,
      'E_CONSENT_MISSING',
      (missing) => `${capital(saving)}. If that is impossible, accept the loss with ${flagsText(missing)}.`,
    );
  const guesses = plan.unknowns.flatMap(({ guessed, what }) => (guessed ? `Not known: ${what}.` : []));
  refuseByDecision({ ...plan, problems: [...guesses, ...plan.problems] });
}
