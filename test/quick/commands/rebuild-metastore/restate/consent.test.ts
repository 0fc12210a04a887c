import { expect, test } from 'vitest';
import { parseAcceptLoss } from '../../../../../src/cli/acceptLoss.ts';
import { Options } from '../../../../../src/cli/options.ts';
import { isGiven } from '../../../../../src/commands/rebuild-metastore/restate/consent.ts';
import { consentFlagSchema } from '../../../../../src/core/codec/common.ts';
import { decodeConsent } from '../../../../../src/core/consent.ts';
import { node } from '../../../../support/restate/evidence.ts';

const nodes = [1, 2, 3].map((id) => node(id));
const given = (flag: string, ...words: readonly string[]) => {
  const accepted = new Set(words);
  const acceptLoss = parseAcceptLoss(new Options({ acceptLoss: words }), 'rebuild-metastore');
  const consent = { acceptLoss, acceptUnproven: accepted, lost: accepted };
  return isGiven(
    decodeConsent(consentFlagSchema.parse(flag)),
    { ...consent, oldMetaStoreDestroyed: false },
    nodes,
  );
};

test('`all` accepts a risk for every log, but not unproven cluster metadata', () => {
  expect(['--accept-loss 7', '--accept-unproven 7'].map((flag) => given(flag, 'all'))).toEqual([true, true]);
  expect(given('--accept-unproven cluster', 'all')).toBe(false);
  expect(given('--accept-unproven cluster', 'cluster')).toBe(true);
});

test('the deployments and the rules are given up only by name', () => {
  const words = ['all', 'rules', 'deployments'];
  expect(words.map((word) => given('--accept-loss deployments', word))).toEqual([false, false, true]);
});

test('the consent for an unreachable node names it by name or id, and does not cover a log', () => {
  expect(['N2', 'n2', 'all', 'N3', '2'].map((word) => given('--accept-unproven N2', word))).toEqual([
    ...[true, true, true, false, false],
  ]);
  expect(given('--accept-unproven 2', 'N2')).toBe(false);
});

test('`--lost` accepts the name of a node or the id that Restate prints', () => {
  expect([given('--lost n2', 'n2'), given('--lost n2', 'N2'), given('--lost n2', 'N3')]).toEqual([
    ...[true, true, false],
  ]);
});
