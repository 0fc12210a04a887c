import { describeUnusable } from '../../core/archive.ts';
import { capital } from '../../core/text.ts';

/** An object that a backup needs and that cannot be used. */
export interface ObjectProblem {
  readonly key: string;
  readonly state: 'damaged' | 'missing';
  /** A whole sentence. */
  readonly problem: string;
}

export function describeProblem({ key, state, problem }: ObjectProblem): string {
  return `${describeUnusable({ key, state })} ${problem}`;
}

export function toMissing(key: string, problem: string): ObjectProblem {
  return { key, state: 'missing', problem };
}

/** Turns the detail of an error into a sentence. */
export function toSentence(detail: string): string {
  return capital(detail).replace(/\.?$/, '.');
}
