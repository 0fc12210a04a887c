import type { AnyPlan } from '../../../src/commands/shared/savedPlans.ts';

export type Mishap =
  | 'kill'
  | 'Ctrl-C'
  | 'stalled repository'
  | 'return of production'
  | 'loss of the machine';

/** One interruption of one plan. */
export interface SweepTrial {
  readonly mishap: Mishap;
  /** Decides everything else that varies, such as the time for which the step runs. */
  readonly seed: number;
  /** Takes the steps that the plan lists, and returns the one to interrupt. */
  chooseStep(steps: readonly string[]): string;
}

/** A situation that needs a certain kind of plan. */
export interface Scenario {
  readonly name: string;
  /** The external programs that it needs, as `describeWith` names them. */
  readonly programs: readonly string[];
  readonly mishaps: readonly Mishap[];
  /**
   * Causes the situation, interrupts the plan, and lets the operator obey. Throws unless the system is in
   * order afterwards. Each call runs in a test of its own.
   */
  run(trial: SweepTrial): Promise<unknown>;
  /** Stops the processes that the trials have shared. */
  close?(): Promise<void>;
}

export type ScenarioTable = { readonly [Kind in AnyPlan['kind']]?: readonly Scenario[] };
