import { expect, test } from 'vitest';
import { z } from 'zod';
import { isGiven } from '../../../src/commands/rebuild-metastore/restate/consent.ts';
import { consentFlagSchema } from '../../../src/core/codec/common.ts';
import { decodeConsent, encodeConsent, toArguments } from '../../../src/core/consent.ts';
import { NO_EVIDENCE } from '../../../src/core/evidence.ts';
import { decodeSavedPlan, encodePlanFile } from '../../../src/plans/file.ts';
import { planHead, withPlanId } from '../../../src/plans/plan.ts';

test.each([
  ['--old-metastore-destroyed', { kind: 'old-metastore-destroyed' }],
  ['--accept-loss orders', { kind: 'accept-loss', subject: 'orders' }],
  ['--lost node two', { kind: 'lost', subject: 'node two' }],
] as const)('stores a consent as %s', (text, risk) => {
  expect(encodeConsent(risk)).toBe(text);
  expect(decodeConsent(consentFlagSchema.parse(text))).toEqual(risk);
});

test('passes a subject with a space as one argument', () => {
  expect(toArguments(encodeConsent({ kind: 'lost', subject: 'node two' }))).toEqual(['--lost', 'node two']);
});

test.each(['--accept-anything', '--accept-loss', '--destroyed s1', 'destroyed', ''])(
  'rejects a saved plan that needs the unknown consent %j',
  (unknown) => {
    const read = (need: string) => {
      const plan = withPlanId({ needs: [need] });
      const schema = z.object({ planId: planHead.planId, needs: planHead.needs });
      return decodeSavedPlan(
        schema as never,
        'plan.json',
        encodePlanFile({ plan: plan as never, evidence: NO_EVIDENCE, targetMetaStore: 'registers' }),
      );
    };
    expect(read('--destroyed').plan.needs).toEqual(['--destroyed']);
    expect(() => read(unknown)).toThrow(expect.objectContaining({ code: 'E_UNKNOWN_VERSION' }));
  },
);

test('--old-metastore-destroyed accepts no other risk', () => {
  const consent = {
    acceptLoss: new Set<string>(),
    acceptUnproven: new Set<string>(),
    oldMetaStoreDestroyed: true,
  };
  expect(isGiven({ kind: 'old-metastore-destroyed' }, consent, [])).toBe(true);
  expect(isGiven({ kind: 'repository-destroyed' }, consent, [])).toBe(false);
});
