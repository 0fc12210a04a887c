import { type Cli, confirmApply, type Files, type Typed } from '../cli/app.ts';
import type { Declaring } from '../cli/declarations.ts';
import type { Options } from '../cli/options.ts';
import { pasteable, sameCommand } from '../cli/typed.ts';
import { consentArgs, consentFlags, flagsText, nextCommand, shellText } from '../core/commandLine.ts';
import { omitUndefined } from '../core/compare.ts';
import { type ConsentFlag, missingFlags } from '../core/consent.ts';
import { type ErrorCode, EXIT, type ExitCode } from '../core/errorCatalogue.ts';
import { DrError, ignorePortError, refusal } from '../core/errors.ts';
import { type EvidenceOptions, NO_EVIDENCE } from '../core/evidence.ts';
import { type Advice, adviceText, listOf } from '../core/text.ts';
import type { RunHead, RunOutcome, StepReport } from '../runs/journal.ts';
import { listSteps, type OpenRun, type RunStore } from '../runs/store.ts';
import { explainFailure } from './effect.ts';
import { consentsText, type Effects, effectsText, type PlanSummary } from './effects.ts';
import { planFileText, type SavedPlan } from './file.ts';
import { type Decision, hasWork, type Plan } from './plan.ts';
import { findRequirements, type Requiring } from './requirements.ts';
import { type Reviewable, reviewText } from './review.ts';
import { encodeRunResult, type RunResult, type Service } from './runResult.ts';

/** The cluster to which a plan applies, as the flow sees it. The engines supply it. */
export interface PlanTarget {
  readonly cluster: { readonly name: string };
  readonly runs: RunStore;
  readonly hasRepository: boolean;
  /** Names the MetaStore to which a plan with this evidence writes. */
  nameMetaStore(evidence: EvidenceOptions): string;
  /** Asks the cluster which MetaStore it uses. That store is the target from then on. */
  locateMetaStore(): Promise<void>;
  /** Throws `E_WRONG_CLUSTER` if the plan was made for another cluster or another engine. */
  assertOwns(plan: Plan, isResumed?: boolean): void;
  /**
   * Compares the configuration with the cluster. Returns the sentences that the operator should read before this plan,
   * and those that say what is still to be changed after it.
   */
  compareConfig(plan: Plan): Promise<{ readonly warnings: readonly string[] } & OpenTasks>;
  /**
   * Throws if the running cluster is in a state in which a plan of this kind must not change it. For a plan that is
   * only shown, it does not wait for servers that are down.
   */
  assertChangeable(saved: SavedPlan, options?: { readonly isOnlyShown: boolean }): Promise<void>;
  /** Opens the context of `PlanKind.apply`. After `assertOwns`, it is the context that the kind expects. */
  openContext(evidence: EvidenceOptions, run: OpenRun): Promise<unknown>;
}

/** The part of the application that the flow needs. */
export interface PlanApp<Connection> extends Cli, Files {
  planTarget(connection: Connection): PlanTarget;
}

/** The result of an apply, as data for `--json` and as text. */
export interface ApplyResult extends OpenTasks, Service {
  readonly results: object;
  readonly text: string;
  /** Replaces `text` in a playbook, which reports the state of the logs itself. */
  readonly briefText?: string | undefined;
  /** The suggested next command. The default is `assess`. */
  readonly next?: Advice | undefined;
  /** Present if the run has learned more about its effects than the plan knew. */
  readonly effects?: Effects;
  readonly exit: ExitCode;
}

/** The behaviour of one kind of plan. Each command that makes plans has one. */
export interface PlanKind<P extends Plan, Context> extends Reviewable<P>, Requiring<P> {
  /** Needed if a plan of this kind can give something up. */
  summarize?(plan: P): PlanSummary;
  /**
   * The advice to print after a plan was shown but not applied. It is needed only if the plan's decision does
   * not determine the advice.
   */
  next?(plan: P, typed: Typed): Advice | undefined;
  /**
   * A task that could save what the plan would give up. It takes the place of `next`, which is then printed above
   * it as the last resort, because a tired operator runs the last line without reading the others.
   */
  wayWithoutLoss?(plan: P, typed: Typed): Advice | undefined;
  /** The exit code when nothing is applied, if the plan's decision does not determine it. */
  exitCode?(plan: P): ExitCode;
  /** Throws, without changing anything, if the plan itself says that it may not be applied. */
  refuseUnlessApplicable(plan: P): void;
  /** The cluster may not show that the plan was applied, so `apply FILE` refuses it after a finished run. */
  readonly isSingleUse?: true;
  apply(plan: P, context: Context): Promise<ApplyResult>;
}

/**
 * Throws if the plan's decision is `refuse`. The error lists the plan's problems and its missing consents.
 */
export function refuseByDecision(
  plan: Decision & { readonly kind?: string },
  code: ErrorCode = 'E_CONSENT_MISSING',
  hintFor = (missing: readonly ConsentFlag[]) =>
    `Fix the cause and plan again, or accept the risk with ${flagsText(missing)}.`,
): void {
  if (plan.decision !== 'refuse') return;
  const missing = missingFlags(plan);
  throw refusal(code, {
    message: plan.problems.join(' '),
    ...(missing.length > 0 && { hint: hintFor(consentFlags(missing, plan.kind)) }),
    context: { needs: missing },
  });
}

/** Proposes the typed command with `--apply`, and with the consents that the plan lacks. */
export function nextByDecision(
  { kind, decision, needs = [], given = [] }: Plan,
  typed: Typed,
): Advice | undefined {
  if (decision === 'nothing to do') return undefined;
  const consents = consentArgs(missingFlags({ needs, given }), kind);
  return decision === 'apply' || consents.length > 0 ? sameCommand(typed, ...consents, '--apply') : undefined;
}

export function exitByDecision(plan: Plan): ExitCode {
  return plan.decision === 'refuse' ? EXIT.attention : EXIT.done;
}

interface PlanningResult<P extends Plan> {
  readonly plan: P;
  readonly kind: PlanKind<P, never>;
  readonly evidence?: EvidenceOptions;
  /**
   * Throws the refusal that the plan's steps would raise in the cluster as it is, even with every consent. It calls
   * the same checks as those steps, and changes nothing.
   */
  readonly assertFeasible?: () => Promise<unknown>;
}

/** Whether the plan has work, and lacks at most some consents. */
function mayBeApplied<P extends Plan>(kind: Requiring<P>, plan: P): boolean {
  const { isRefused, consents } = findRequirements(kind, plan);
  return isRefused ? consents.length > 0 : hasWork(plan);
}

/** Returns the refusal of the first check that has one. A check whose requests fail proves nothing. */
async function findRefusal(checks: readonly (() => Promise<unknown>)[]): Promise<DrError | undefined> {
  const outcomes = await Promise.allSettled(checks.map((check) => ignorePortError(check)));
  const failed = outcomes.find((outcome) => outcome.status === 'rejected');
  if (failed === undefined || failed.reason instanceof DrError) return failed?.reason;
  throw failed.reason;
}

/**
 * The final stage of every planning command: saves the plan if requested, then either shows it or reviews and
 * applies it.
 */
export async function finishPlan<P extends Plan, Connection>(
  app: PlanApp<Connection>,
  connection: NoInfer<Connection>,
  { plan, kind, evidence = NO_EVIDENCE, assertFeasible }: PlanningResult<P>,
  options: Options<Declaring<'planOut'>>,
): Promise<ExitCode> {
  const target = app.planTarget(connection);
  const targetMetaStore = target.nameMetaStore(evidence);
  const saved = { plan, evidence, targetMetaStore };
  const file = options.text('planOut');
  if (file !== undefined) await app.writeNewText(file, planFileText(saved));
  const isApplied = options.flag('apply');
  const checks = listOf(
    !isApplied && (() => target.assertChangeable(saved, { isOnlyShown: true })),
    assertFeasible,
  );
  const [refused, comparison] = await Promise.all([
    mayBeApplied(kind, plan) ? findRefusal(checks) : undefined,
    isApplied ? undefined : target.compareConfig(plan),
  ]);
  if (file !== undefined && app.isLed !== true) {
    const command = shellText(['vlog-dr', 'apply', file.replace(/^-/, './-')]);
    app.reporter.note(`The plan was saved to ${file}.${refused ? '' : ` Apply it with \`${command}\`.`}`);
  }
  if (isApplied && refused === undefined) return applyPlan(app, connection, saved, kind);
  if (isApplied) {
    showPlan(app, target, saved, kind);
    throw refused;
  }
  for (const warning of comparison?.warnings ?? []) app.reporter.warn(warning);
  const review = () => reviewText(kind, plan, { ...target, metaStore: targetMetaStore }, app.out);
  const document = { ...plan, ...withEffects(kind, plan), evidence, targetMetaStore, applied: false };
  if (refused !== undefined) return printRefused(app, document, review, refused);
  const usual = app.typed && (kind.next ?? nextByDecision)(plan, app.typed);
  const safer = app.typed && kind.wayWithoutLoss?.(plan, app.typed);
  const next = safer ?? usual;
  const lastResort =
    safer && usual ? `\nLast resort, if the next step is impossible: ${adviceText(usual)}` : '';
  const text = () => `${review()}\n${lastResort}`;
  const { consents, inputs } = findRequirements(kind, plan);
  const lacking = consents.length + inputs.length > 0 && { requires: { consents, inputs } };
  app.out.result({ ...document, ...lacking }, text, next);
  return (kind.exitCode ?? exitByDecision)(plan);
}

function withEffects<P extends Plan>(kind: PlanKind<P, never>, plan: P): Partial<PlanSummary> {
  return omitUndefined({ effects: kind.summarize?.(plan).effects });
}

/** Shows a plan for its evidence. It asks for no consent, because none would let it be applied. */
function printRefused(app: Cli, document: Plan, review: () => string, error: DrError): ExitCode {
  const { code, problem: message, hint } = error;
  app.out.result(
    { ...document, ...(document.decision && { decision: 'refuse' }), refusal: { code, message, hint } },
    () => `${review()}\n\nThis plan cannot be applied (${code}). ${message}`,
    hint,
  );
  return EXIT.attention;
}

/**
 * Shows the plan, asks for confirmation and applies it. It resumes the plan's unfinished run if there is one,
 * or starts a new run.
 */
export async function applyPlan<P extends Plan, Connection>(
  app: PlanApp<Connection>,
  connection: NoInfer<Connection>,
  { begun, ...saved }: SavedPlan<P> & { readonly begun?: string },
  kind: PlanKind<P, never>,
): Promise<ExitCode> {
  const { plan } = saved;
  const target = app.planTarget(connection);
  await showPlan(app, target, saved, kind);
  kind.refuseUnlessApplicable(plan);
  if (!hasWork(plan)) {
    const targetMetaStore = target.nameMetaStore(saved.evidence);
    app.out.result({ ...plan, targetMetaStore, applied: false }, () => 'Nothing was changed.');
    return (kind.exitCode ?? exitByDecision)(plan);
  }
  const [{ warnings, ...forConfig }] = await Promise.all([
    target.compareConfig(plan),
    target.assertChangeable(saved),
  ]);
  for (const warning of warnings) app.reporter.warn(warning);
  const { effects } = withEffects(kind, plan);
  const rows = [...(effects ? effectsText(effects) : []), ...consentsText(plan)];
  if (rows.length > 0 && !app.flags.yes && !app.isPlanShown) app.reporter.text(['', ...rows].join('\n'));
  const consent = await confirmApply(app, target.cluster);
  if (begun !== undefined)
    app.reporter.note(`This plan was already started in run ${begun}, which is now resumed.`);
  return print(app, await runPlan(app, connection, { ...saved, begun, consent }, kind), forConfig);
}

/** Resumes a run that was killed or stopped. The operator already consented when the run started. */
export async function resumeRun<P extends Plan, Connection>(
  app: PlanApp<Connection>,
  connection: NoInfer<Connection>,
  saved: SavedPlan<P> & { readonly begun: string },
  kind: PlanKind<P, never>,
): Promise<ExitCode> {
  const target = app.planTarget(connection);
  await showPlan(app, target, saved, kind);
  const [forConfig] = await Promise.all([target.compareConfig(saved.plan), target.assertChangeable(saved)]);
  return print(app, await runPlan(app, connection, saved, kind), forConfig);
}

interface OpenTasks {
  /** The changes that the operator must still make, as full sentences. */
  readonly tasks?: readonly string[] | undefined;
  /** The tasks without which a restart of a member may undo the recovery. */
  readonly restartFaults?: readonly string[] | undefined;
}

/** The outcome of an applied plan: the `--json` document, the text, the next command and the exit code. */
interface PlanOutcome extends Pick<ApplyResult, 'text' | 'tasks' | 'restartFaults' | 'exit'> {
  readonly document: object;
  readonly effects: Effects | undefined;
  readonly next: Advice;
}

function print(app: Cli, outcome: PlanOutcome, forConfig: OpenTasks): ExitCode {
  const { document, text, effects, next, exit } = outcome;
  // A playbook ends with the effects of all its runs.
  const rows = effects && !app.isLed ? effectsText(effects) : [];
  const { tasks: changes = [], restartFaults: faults = [] } = forConfig;
  const tasks = [...(outcome.tasks ?? []), ...faults, ...changes];
  const restartFaults = [...(outcome.restartFaults ?? []), ...faults];
  const lines = [text, ...rows, ...tasks.map((task) => `Still to do: ${task}`)];
  const open = { ...(restartFaults.length > 0 && { restartFaults }), ...(tasks.length > 0 && { tasks }) };
  app.out.result({ ...document, ...open }, () => lines.join('\n'), next);
  return exit === EXIT.done && faults.length > 0 ? EXIT.attention : exit;
}

interface RunRequest<P extends Plan>
  extends Pick<SavedPlan<P>, 'plan' | 'evidence'>,
    Pick<RunHead, 'consent'> {
  readonly begun?: string | undefined;
}

/** Applies a plan that the operator has consented to. It continues the run `begun`, or starts a new one. */
export async function runPlan<P extends Plan, Connection>(
  app: PlanApp<Connection>,
  connection: NoInfer<Connection>,
  { consent, begun, ...saved }: RunRequest<P>,
  kind: PlanKind<P, never>,
): Promise<PlanOutcome> {
  const target = app.planTarget(connection);
  const { runs } = target;
  const { plan } = saved;
  const head = { command: plan.command ?? plan.kind, cluster: plan.cluster, ...(consent && { consent }) };
  const targetMetaStore = target.nameMetaStore(saved.evidence);
  const run = await (begun === undefined
    ? runs.open(head, planFileText({ ...saved, targetMetaStore }))
    : runs.resume(begun));
  let outcome: RunOutcome = 'interrupted';
  let finished: Promise<void> | undefined;
  let result: RunResult | undefined;
  const finish = () => (finished ??= run.finish(outcome, result && encodeRunResult(result)));
  const proposeResume = (event: string): void => {
    if (finished === undefined && app.isLed !== true)
      app.reporter.warn(`Run ${run.runId} ${event}. Resume it with \`vlog-dr runs resume ${run.runId}\`.`);
  };
  // Register this before any step runs, so that an interrupt also ends the run in the journal and releases
  // the lock.
  app.defer(async () => {
    proposeResume('was interrupted');
    await finish();
  });
  let applied: ApplyResult;
  let earlier: readonly StepReport[] = [];
  try {
    if (begun !== undefined) earlier = listSteps((await runs.show(begun)).records);
    applied = await kind.apply(saved.plan, (await target.openContext(saved.evidence, run)) as never);
    const { effects = kind.summarize?.(plan).effects, isServing, logs, tasks } = applied;
    result = omitUndefined({ effects, isServing, logs, tasks });
    outcome = 'done';
  } catch (error) {
    const failure = explainFailure(error, { ...run, steps: kind.steps(saved.plan).steps, earlier });
    outcome = failure.outcome;
    if (outcome === 'failed') proposeResume('stopped');
    throw failure.error;
  } finally {
    await finish();
  }
  const { runId } = run;
  const steps = run.journal.report();
  const { tasks, restartFaults, exit } = applied;
  const { effects } = result;
  const document = {
    ...saved.plan,
    ...omitUndefined({ effects }),
    targetMetaStore,
    applied: true,
    runId,
    steps,
    ...applied.results,
  };
  const shown = { ...applied, text: (app.isLed && applied.briefText) || applied.text };
  return { document, ...textAfter(shown, saved.evidence), effects, tasks, restartFaults, exit };
}

/**
 * If the plan filled a MetaStore other than the configured one, points the suggested commands at it. They
 * would otherwise use the old one.
 */
function textAfter(
  { text, next = nextCommand('assess') }: ApplyResult,
  { into }: EvidenceOptions,
): Pick<PlanOutcome, 'text' | 'next'> {
  if (into === undefined) return { text, next };
  const flags = { cluster: [['--metastore', into] as const], playbooks: [] };
  return {
    text:
      `${pasteable(text, flags)}\nThe logs are now in ${into}. ` +
      'Set it as the MetaStore in the configuration of this machine and of every client.',
    next: pasteable(adviceText(next), flags),
  };
}

/** Prints a plan that is about to be run. Throws if it is for another cluster. */
async function showPlan<P extends Plan>(
  app: Cli,
  target: PlanTarget,
  { plan, evidence, targetMetaStore, begun }: SavedPlan<P> & { readonly begun?: string },
  kind: PlanKind<P, never>,
): Promise<void> {
  target.assertOwns(plan, begun !== undefined);
  if (targetMetaStore !== target.nameMetaStore(evidence)) await target.locateMetaStore();
  const metaStore = target.nameMetaStore(evidence);
  if (!app.isPlanShown) app.reporter.text(reviewText(kind, plan, { ...target, metaStore }, app.out));
  // Another machine may know the same MetaStore by another address, so this is not refused.
  if (targetMetaStore !== metaStore)
    app.reporter.warn(
      `The plan was made for the MetaStore ${targetMetaStore}, but will write to ${metaStore}.`,
    );
}
