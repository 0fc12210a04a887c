import type { MissingInput } from '../../../core/missingInput.ts';
import { type Requirements, readRequirements } from '../../../plans/requirements.ts';
import type { RegistersPlan } from './schema.ts';

/** Lets the operator correct the plan's guesses before accepting them. */
export function registersRequirements(plan: RegistersPlan): Requirements {
  const { stated, unknowns } = plan;
  const guesses = unknowns.flatMap(({ code, guess }): MissingInput[] => {
    const ifOmitted = `The plan assumes ${guess}.`;
    if (code === 'PARTITION_TABLE' && stated.partitions === undefined)
      return [{ flag: '--partitions', question: 'How many partitions did the cluster have?', ifOmitted }];
    if (code !== 'FEATURES' || stated.features !== undefined) return [];
    const question = 'Which features did the cluster have (none, if it was created before Restate 1.7)?';
    return [{ flag: '--features', question, ifOmitted }];
  });
  const common = readRequirements(plan);
  return common.consents.length === 0 ? common : { ...common, inputs: [...common.inputs, ...guesses] };
}
