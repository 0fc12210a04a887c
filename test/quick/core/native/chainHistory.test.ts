import { expect, test } from 'vitest';
import { recoveryId } from '../../../../src/core/ids.ts';
import { type Chain, registerState, trimChain, versionsBehind } from '../../../../src/core/native/chain.ts';
import { aChain, chainVersions, extended } from '../../../support/chains.ts';

const chains = chainVersions(aChain(), 6);
const at = (version: number) => chains[version - 1] as Chain;
const recovered = {
  ...at(3),
  generation: { number: 2, recoveryId: recoveryId('01JAAAAAAAAAAAAAAAAAAAAAAA') },
  version: 1_003,
  generationStart: 1_003,
};
/** A chain that was rolled back to version 3 and then grew past version 6 with different segments. */
const fork = [1, 2, 3, 4, 5].reduce((chain) => extended(chain, 77n), at(3));

test.each<[string, Chain | undefined, Chain | undefined, string]>([
  ['both are absent', undefined, undefined, 'same'],
  ['empty', undefined, at(4), 'lost'],
  ['no chain is remembered', at(1), undefined, 'newer'],
  ['the same chain', at(4), at(4), 'same'],
  ['the next version', at(5), at(4), 'newer'],
  ['a later version', at(6), at(2), 'newer'],
  ['an older version', at(3), at(4), 'older'],
  ['a different chain with the same version', { ...at(4), trimPoint: 1n }, at(4), 'diverged'],
  ['a higher version with a different history', fork, at(6), 'diverged'],
  ['a higher version with a lower trim point', at(6), { ...at(5), trimPoint: 1n }, 'diverged'],
  ['a higher version that trimmed the last remembered segment', trimChain(at(6), 45n), at(2), 'newer'],
  ['a recovered chain', recovered, at(6), 'newer'],
  ['a chain from before a recovery', at(6), recovered, 'older'],
])('compares a register with the remembered chain: %s', (_, register, remembered, state) => {
  expect(registerState(register, remembered)).toBe(state);
});

test('counts versions behind within a generation, and ignores the version jump of a recovery', () => {
  expect(versionsBehind(at(5), at(2))).toBe(3);
  expect(versionsBehind(at(5), undefined)).toBe(5);
  expect(versionsBehind(recovered, at(6))).toBe(1);
  expect(versionsBehind(at(2), at(5))).toBe(0);
  expect(versionsBehind(at(6), recovered)).toBe(0);
});
