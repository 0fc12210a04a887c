import { type ConsentFlag, missingFlags } from '../core/consent.ts';
import type { MissingInput } from '../core/missingInput.ts';
import type { Plan } from './plan.ts';

/** What a plan still lacks from the operator. A caller can supply it without knowing the kind of plan. */
export interface Requirements {
  readonly isRefused: boolean;
  /** The consents without which the plan is refused. */
  readonly consents: readonly ConsentFlag[];
  /** Consents that the plan can do without, but that would let it do more. */
  readonly optionalConsents: readonly ConsentFlag[];
  readonly inputs: readonly MissingInput[];
  /** The plan leaves some logs out, and the same command plans them after it has been applied. */
  readonly isPartial: boolean;
}

/** The requirements that the common fields of a plan state. */
export function readRequirements({ decision, needs = [], given = [], inputs = [] }: Plan): Requirements {
  const isRefused = decision === 'refuse';
  const missing = missingFlags({ needs, given });
  return {
    isRefused,
    consents: isRefused ? missing : [],
    optionalConsents: [],
    inputs: decision === 'nothing to do' ? [] : inputs,
    isPartial: false,
  };
}

export interface Requiring<P> {
  /** Needed only if `decision`, `needs`, `given` and `inputs` do not state all that the plan lacks. */
  requirements?(plan: P): Requirements;
}

export function findRequirements<P extends Plan>(kind: Requiring<P>, plan: P): Requirements {
  return kind.requirements?.(plan) ?? readRequirements(plan);
}
