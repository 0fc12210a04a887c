import type { Frozen } from '../core/codec/common.ts';

/**
 * One step of an apply. A plan prints the same list of steps that the apply runs, so the operator consents to
 * everything that can happen. A step must be idempotent: if a run is killed in the middle of it, the resumed
 * run repeats it.
 */
export interface Step<Context> {
  /** Unique within a run, and stored in journals, so it must not change between releases. */
  readonly name: string;
  readonly describe: string;
  /**
   * Replaces `describe` in a long plan, unless `--verbose` is given. Steps with the same summary share one
   * line. `false` leaves out a step that only checks, waits or repeats a listed step.
   */
  readonly summary?: string | false;
  /** The step has no effect in a cluster without a repository. */
  readonly needsRepository?: true;
  /**
   * The step changes neither the cluster nor a repository, so an error after it may still say that nothing
   * was changed.
   */
  readonly isReadOnly?: true;
  /** Decides at run time whether the step is run. The plan marks such a step "if needed". */
  readonly isNeeded?: (context: Context) => boolean;
  readonly run: (context: Context) => Promise<unknown>;
  /** Called if this step fails. The run continues unless this handler throws. */
  readonly onError?: (error: unknown, context: Context) => void;
  /** The nested steps that this step's `run` function executes. */
  readonly inner?: Steps<never>;
  readonly result?: StepResult<unknown>;
}

/** `false` and `undefined` stand for steps that a plan does not need. */
export type Steps<Context> = readonly (Step<Context> | StepGroup<Context> | false | undefined)[];

/**
 * A value that one step produces for later ones. A resumed run reads it from the journal. If several steps
 * set it, the last one counts.
 */
export class StepResult<T> {
  readonly schema: { parse(stored: unknown): T };
  /** `undefined` until a step has set it. */
  optional: T | undefined;

  constructor(schema: { parse(stored: unknown): T }) {
    this.schema = schema;
  }

  get value(): T {
    if (this.optional === undefined) throw new Error('a result was read before its step was run');
    return this.optional;
  }

  from<Context>(step: Step<Context> & { readonly run: (context: Context) => Promise<T> }): Step<Context> {
    return { ...step, result: this };
  }
}

/** Creates a step result whose value has the read-only form of the schema's type. */
export function stepResult<T>(schema: { parse(stored: unknown): T }): StepResult<Frozen<T>> {
  return new StepResult(schema as { parse(stored: unknown): Frozen<T> });
}

/** Steps that are not simply run in order, for example because several logs are handled at once. */
export interface StepGroup<Context> {
  readonly inner: Steps<never>;
  readonly run: (context: Context) => Promise<unknown>;
}
