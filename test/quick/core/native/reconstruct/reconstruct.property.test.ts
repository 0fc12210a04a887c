import { describe, expect, test } from 'vitest';
import { canonicalJson } from '../../../../../src/core/canonical.ts';
import { NO_CONSENT } from '../../../../../src/core/native/reconstruct/consent.ts';
import { reconstructLog } from '../../../../../src/core/native/reconstruct/reconstruct.ts';
import { LOG } from '../../../../support/evidence.ts';
import { type Dangers, Dice, Historian } from '../../../../support/property/history.ts';
import { type Case, story, unmentioned, wrongs } from '../../../../support/property/truth.ts';

const CASES = Number(process.env.VLOG_DR_CASES ?? 600);
const SEED = Number(process.env.VLOG_DR_SEED ?? 1);
const CALM: Dangers = { wipes: false, trims: false, damage: false };

function casesOf(dangers: Dangers): Case[] {
  const all: Case[] = [];
  for (let seed = SEED; seed < SEED + CASES; seed += 1) {
    const history = new Historian(seed, dangers).run(20 + (seed % 7) * 15);
    const observation = history.world.observe();
    all.push({ seed, history, observation, rebuilt: reconstructLog(observation, LOG, NO_CONSENT) });
  }
  return all;
}

const SETTINGS: readonly [string, Dangers][] = [
  ['racing reconfigurers and unreachable servers', CALM],
  ['replaced disks', { ...CALM, wipes: true }],
  ['trims', { ...CALM, trims: true }],
  ['replaced disks, trims and damaged records', { wipes: true, trims: true, damage: true }],
  ['trims and earlier proven recoveries', { ...CALM, trims: true, recoveries: 'proven' }],
  ['earlier recoveries that an operator accepted', { ...CALM, recoveries: 'accepted' }],
];

describe.each(SETTINGS)('generated histories with %s', (_, dangers) => {
  const cases = casesOf(dangers);
  test('a proven chain matches the true chain and contains every acknowledged entry', () => {
    for (const one of cases) {
      if (one.rebuilt.verdict !== 'proven') continue;
      const wrong = wrongs(one);
      if (wrong.length > 0) expect(wrong, story(one)).toEqual([]);
    }
  });

  test('an acknowledged entry that no reachable store holds is reported as lost or possibly lost', () => {
    for (const one of cases) expect(unmentioned(one), story(one)).toEqual([]);
  });

  test('a single control plane causes no contradiction unless a disk was wiped or damaged', () => {
    for (const one of cases) {
      if (one.rebuilt.verdict !== 'contradiction') continue;
      const kinds = one.rebuilt.problems.filter((it) => it.weighs === 'contradiction').map((it) => it.kind);
      const excused =
        one.history.wiped || one.history.damaged ? ['committed beyond the tail', 'trim beyond the tail'] : [];
      expect(
        kinds.filter((kind) => !excused.includes(kind)),
        story(one),
      ).toEqual([]);
    }
  });

  test('the result does not depend on the order of the evidence', () => {
    for (const one of cases.filter(({ seed }) => seed % 5 === 0)) {
      const dice = new Dice(one.seed);
      const { observation } = one;
      const servers = dice
        .shuffled(observation.servers)
        .map((server) =>
          server.answer.kind === 'answered'
            ? { ...server, answer: { ...server.answer, loglets: dice.shuffled(server.answer.loglets) } }
            : server,
        );
      const other = { ...observation, servers, chains: dice.shuffled(observation.chains) };
      const again = reconstructLog(other, LOG, NO_CONSENT);
      expect(canonicalJson(again), story(one)).toBe(canonicalJson(one.rebuilt));
    }
  });
});
