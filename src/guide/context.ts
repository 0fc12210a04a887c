import type { Prompter } from '../system/ports.ts';
import type { Assessment } from '../verbs/assess/result.ts';
import type { AnyPlan } from '../verbs/runs/savedPlans.ts';
import { type ConditionInput, type FoundFile, filesIn, filled } from './conditions.ts';
import type { Condition, Playbook } from './format.ts';
import type { AnswersFile, PlaybookEvent, Progress } from './progress.ts';

/** How a run was asked for. */
export interface PlaybookOptions {
  /** What a person would have typed; without it, or where it does not say, a person is asked. */
  readonly answers?: AnswersFile | undefined;
  /** Answers the ordinary question before an apply; never a consent. */
  readonly yes: boolean;
  /** Only plans: nothing is applied, written or journaled. */
  readonly dryRun: boolean;
  /** A second person must approve every plan. A resumed run inherits this from its start. */
  readonly twoPerson?: boolean;
}

/** What every step is given. */
export interface Context {
  readonly runner: Runner;
  readonly playbook: Playbook;
  /** All that are known: a refusal names the right one. */
  readonly playbooks: readonly Playbook[];
  readonly options: PlaybookOptions;
  readonly progress: Progress;
  /** What `playbook resume` goes on with; absent where nothing is kept. */
  readonly runId?: string;
  /** Does something and writes it down: before it is begun, and what came of it. */
  record<E extends PlaybookEvent>(label: string, make: () => Promise<E>): Promise<E>;
}

/** A person turned round at a question: not an error, and nothing was done. */
export class Navigation extends Error {
  readonly to: 'back' | 'stop';

  constructor(to: 'back' | 'stop') {
    super(`the person wants to ${to === 'back' ? 'go back' : 'stop'}`);
    this.name = 'Turn';
    this.to = to;
  }
}

/** A look now, with the answers so far. */
export async function gatherInput(
  { runner, progress }: Context,
  ...conditions: readonly (Condition | undefined)[]
): Promise<ConditionInput> {
  const assessment = await runner.observe();
  const { answers } = progress;
  const files = new Map<string, FoundFile>();
  for (const file of conditions.flatMap(filesIn).map((name) => filled(name, answers)))
    files.set(file, await runner.findFile(file));
  return { assessment, answers, files };
}

/** What a command came to: its exit code, and what it printed for a person. */
export interface Outcome {
  readonly exit: number;
  readonly text: string;
  /** The run that applied it; absent for a command that plans nothing, and where nothing had to be done. */
  readonly runId?: string;
}

/** One command of a step, and the log or server that it is run for. */
export interface Work {
  readonly item: string;
  readonly command: readonly string[];
}

export interface Planned {
  readonly plan: AnyPlan;
  /** Where it is kept: `vlog-dr apply FILE` carries it out. */
  readonly file: string;
  readonly text: string;
}

/** Asks before a plan is applied, and answers whether it was consented to. */
export type Confirm = (question: { message: string; word: string }) => Promise<boolean>;

/**
 * What the engine works with: the commands of the tool, and nothing else. A playbook can do what a person at the
 * command line can, with the same consents. A command is what is typed after `vlog-dr`, word by word.
 */
export interface Runner {
  readonly prompter: Prompter;
  /** Text for the person, whole lines. */
  say(text: string): void;
  /** Resolves when a person has read it, as far as it would scroll off for this text. */
  read(next: string): Promise<void>;
  /** A look at the cluster, now. */
  observe(): Promise<Assessment>;
  findFile(name: string): Promise<FoundFile>;
  /** Waits a little before the next look, or until interrupted: then it throws. */
  pause(): Promise<void>;
  /** Whether the command makes a plan that has to be applied. */
  plans(command: readonly string[]): boolean;
  /** The line to type by hand, with the flags that this cluster was chosen with. */
  commandLine(command: readonly string[]): string;
  /** Runs a command that makes no plan. Its output is shown as it would be. */
  run(command: readonly string[]): Promise<Outcome>;
  /** Makes a plan and keeps it in a file. Changes nothing. */
  plan(command: readonly string[]): Promise<Planned>;
  /** Reads a plan that was saved earlier. Returns `undefined` if the file is gone or unusable. */
  savedPlan(file: string): Promise<Planned | undefined>;
  /** `vlog-dr apply FILE`: shows the plan, asks by `confirm`, applies it in a run of its own. */
  apply(file: string, confirm: Confirm): Promise<Outcome>;
  /** The run that was begun for a plan, if there was one. */
  findRun(planId: string): Promise<{ readonly runId: string; readonly isDone: boolean } | undefined>;
  /** `vlog-dr runs resume ID` */
  resume(runId: string): Promise<Outcome>;
}
