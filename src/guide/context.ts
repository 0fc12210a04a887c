import type { ErrorCode } from '../core/errorCatalogue.ts';
import type { Assessment } from '../core/findings/assessment.ts';
import type { DownMember } from '../engines/metastore/downMembers.ts';
import type { PlanSummary } from '../plans/effects.ts';
import type { Plan } from '../plans/plan.ts';
import type { Requirements } from '../plans/requirements.ts';
import type { Prompter } from '../system/ports.ts';
import { type ConditionInput, type FoundFile, filesIn, filled, needsHosts } from './conditions.ts';
import type { Condition, Playbook } from './format.ts';
import type { AnswersFile, PlaybookEvent, Progress } from './progress.ts';

/** The options with which a run was started. */
export interface PlaybookOptions {
  /** Prepared answers. The operator is asked any question that they do not cover. */
  readonly answers?: AnswersFile | undefined;
  /** Skips the confirmation prompt before an apply. Never gives a consent. */
  readonly yes: boolean;
  /** Only plans: nothing is applied, written or journaled. */
  readonly dryRun: boolean;
  /** Also shows the steps that do not apply, and the reason for each command. */
  readonly isVerbose?: boolean;
  /** Clients could work when the run began, so the return of service is not announced. */
  readonly wasServing?: boolean;
}

/** The context that every step receives. */
export interface Context {
  readonly runner: Runner;
  readonly playbook: Playbook;
  /** All known playbooks, so that a refusal can name the one that fits. */
  readonly playbooks: readonly Playbook[];
  readonly options: PlaybookOptions;
  readonly progress: Progress;
  /** The id for `playbook resume`; absent if the run is not journaled. */
  readonly runId?: string;
  /** Runs an action and journals both its start and its result. */
  record<E extends PlaybookEvent>(label: string, make: () => Promise<E>): Promise<E>;
}

/** The operator chose to go back or to stop at a question. This is not an error, and nothing was changed. */
export class Navigation extends Error {
  readonly to: 'back' | 'stop';

  constructor(to: 'back' | 'stop') {
    super(`the person wants to ${to === 'back' ? 'go back' : 'stop'}`);
    this.name = 'Turn';
    this.to = to;
  }
}

/**
 * Collects the input for these conditions: the current assessment, the answers so far and the files that they
 * name.
 */
export async function gatherInput(
  { runner, progress }: Context,
  ...conditions: readonly (Condition | undefined)[]
): Promise<ConditionInput> {
  const assessment = await runner.observe();
  const { answers } = progress;
  const files = new Map<string, FoundFile>();
  for (const file of conditions.flatMap(filesIn).map((name) => filled(name, answers)))
    files.set(file, await runner.findFile(file));
  const downMembers = conditions.some(needsHosts) ? await runner.inspectDownMembers() : undefined;
  return { assessment, answers, files, downMembers };
}

/** The result of a command: its exit code and its human-readable output. */
export interface Outcome {
  readonly exit: number;
  readonly text: string;
  /** The run that applied the plan; absent if the command makes no plan, or if there was nothing to do. */
  readonly runId?: string;
  /** As in `ApplyResult`. No assessment shows these faults. */
  readonly restartFaults?: string[];
  /** The logs for which a plan of several logs has failed. */
  readonly failedLogs?: string[];
}

/** The item of a step that runs once, or once for all its logs. */
export const TOGETHER = '';

/** Whether an operator answers every question. */
export function isAttended({ runner, options }: Context): boolean {
  return runner.prompter.interactive && !options.yes && options.answers === undefined;
}

/** One command of a step, and the log or server that it is run for. */
export interface Work {
  readonly item: string;
  readonly command: readonly string[];
}

export interface Planned {
  readonly plan: Plan;
  readonly requirements: Requirements;
  /** The file that holds the plan, for `vlog-dr apply FILE`. */
  readonly file: string;
  readonly text: string;
  readonly summary?: PlanSummary | undefined;
  /** Present if an apply would be refused, even with every consent. */
  readonly refusal?:
    | { readonly code: ErrorCode; readonly message: string; readonly hint: string }
    | undefined;
}

/** Asks for confirmation before a plan is applied, and returns whether it was given. */
export type Confirm = (question: { message: string; word: string }) => Promise<boolean>;

/**
 * The engine acts only through the tool's own commands, so a playbook can do exactly what an operator can do
 * on the command line, with the same consents. A command is the list of words that follow `vlog-dr`.
 */
export interface Runner {
  readonly prompter: Prompter;
  /** Prints whole lines of text for the operator. */
  say(text: string): void;
  /** Returns a current assessment of the cluster. */
  observe(): Promise<Assessment>;
  /** Replaces a relative time with an absolute one, and returns any other text unchanged. */
  toAbsoluteTime(text: string): Promise<string>;
  findFile(name: string): Promise<FoundFile>;
  /** Returns none if the members cannot be inspected. */
  inspectDownMembers(): Promise<readonly DownMember[]>;
  /** Waits briefly before the next assessment. Throws if interrupted. */
  pause(): Promise<void>;
  /** Whether the command makes a plan that has to be applied. */
  plans(command: readonly string[]): boolean;
  /** The equivalent shell command, including the flags that selected this cluster. */
  commandLine(command: readonly string[]): string;
  /** Runs a command that makes no plan. Its output is shown as usual. */
  run(command: readonly string[]): Promise<Outcome>;
  /** Makes a plan and keeps it in a file. Changes nothing. */
  plan(command: readonly string[]): Promise<Planned>;
  /** Reads a plan that was saved earlier. Returns `undefined` if the file is gone or unusable. */
  savedPlan(file: string): Promise<Planned | undefined>;
  /** `vlog-dr apply FILE`: asks through `confirm`, and applies the plan in a separate run. */
  apply(file: string, confirm: Confirm): Promise<Outcome>;
  /** The run that was begun for a plan, if there was one. */
  findRun(planId: string): Promise<{ readonly runId: string; readonly isDone: boolean } | undefined>;
  /** `vlog-dr runs resume ID` */
  resume(runId: string): Promise<Outcome>;
}
