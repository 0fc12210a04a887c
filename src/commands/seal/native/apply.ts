import { hasConsent } from '../../../core/consent.ts';
import { type SealStep, sealStepSchema } from '../../../core/native/seal.ts';
import {
  assertLossRemains,
  completeTail,
  proveMetaStore,
  recordLoss,
  sealLoglet,
} from '../../../engines/native/registers/seal.ts';
import type { Draft } from '../../../plans/plan.ts';
import { applier, type Procedure } from '../../../plans/steps.ts';
import { isResumed } from '../../../runs/journal.ts';
import { stepResult } from '../../../runs/step.ts';
import type { Applying } from '../../shared/planTarget.ts';
import type { SealPlan } from './draft.ts';

/**
 * Seals one loglet by force. The order matters:
 *
 *   - A seal is permanent, and the log can only continue if the MetaStore takes writes. So that is checked
 *     first.
 *   - A loss is recorded before anything is built on the tail. Any client that reconfigures, now or after a
 *     crash, then starts the successor where the record says.
 */
export function sealSteps(plan: Draft<SealPlan>): Procedure<Applying<SealPlan>, SealStep> {
  const [sealed, completed] = [stepResult(sealStepSchema), stepResult(sealStepSchema)];
  const answering = plan.members.filter(({ localTail }) => localTail !== undefined).map(({ id }) => id);
  const isLast = plan.place === 'last';
  return {
    steps: [
      isLast &&
        plan.metaStore.writable && {
          name: 'prove the MetaStore',
          describe: 'Check that the MetaStore accepts writes.',
          run: proveMetaStore,
        },
      sealed.from({
        name: 'seal',
        describe:
          `Seal loglet ${plan.logletId} on ${answering.join(', ') || 'any server that returns'}, ` +
          'so that it accepts no more appends.',
        run: sealLoglet,
      }),
      hasConsent(plan.given, 'accept-loss') && {
        name: 'record the loss',
        describe: `Record in the chain that acknowledged entries starting at ${plan.tail} may be missing.`,
        isNeeded: () => sealed.value.lossFrom !== undefined,
        run: async (input) => {
          if (isResumed(input.journal)) await assertLossRemains(input, sealed.value);
          await recordLoss(input, sealed.value);
        },
      },
      isLast &&
        completed.from({
          name: 'complete',
          describe:
            'Copy missing entries to each server that has a copy, ' +
            `up to the tail (currently ${plan.tail}).`,
          run: completeTail,
        }),
    ],
    result: () => ({ ...sealed.value, ...completed.optional }),
  };
}

export const applySeal = applier(sealSteps);
