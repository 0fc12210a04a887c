import { expect, test } from 'vitest';
import type { Observation } from '../../../../../src/core/evidence.ts';
import type { Chain } from '../../../../../src/core/native/chain.ts';
import { NO_CONSENT } from '../../../../../src/core/native/reconstruct/consent.ts';
import { reconstructLog } from '../../../../../src/core/native/reconstruct/reconstruct.ts';
import { LOG } from '../../../../support/evidence.ts';
import { Dice, Historian, type History } from '../../../../support/property/history.ts';

/**
 * One snapshot or cache claims a higher trim point than all other evidence. The claim may be a mistake, a
 * forgery, or a real trim that no store has learned of yet. The histories are otherwise truthful.
 */
const CASES = Number(process.env.VLOG_DR_CASES ?? 600);
const SEED = Number(process.env.VLOG_DR_SEED ?? 1);

interface Case {
  readonly note: string;
  readonly history: History;
  readonly before: ReturnType<typeof reconstructLog>;
  readonly after: ReturnType<typeof reconstructLog>;
}

function cases(): Case[] {
  const all: Case[] = [];
  for (let seed = SEED; seed < SEED + CASES; seed += 1) {
    const dangers = { wipes: seed % 3 === 0, trims: seed % 2 === 0, damage: false };
    const history = new Historian(seed, dangers).run(20 + (seed % 7) * 15);
    const observation = history.world.observe();
    const dice = new Dice(seed);
    const said = dice.pick(observation.chains)?.chain ?? history.world.chain;
    // The claimed trim point is usually below the end of the log. A claim beyond the end has further
    // consequences, which the last test covers.
    const trimPoint = said.trimPoint + BigInt(dice.below(30));
    const claim = { ...said, trimPoint, version: said.version + 1 };
    const before = withChain(observation, { ...claim, trimPoint: said.trimPoint }, dice.chance(0.5));
    const after = withChain(observation, claim, dice.chance(0.5));
    all.push({
      note: `seed ${seed}: claimed ${trimPoint}`,
      history,
      before: reconstructLog(before, LOG, NO_CONSENT),
      after: reconstructLog(after, LOG, NO_CONSENT),
    });
  }
  return all;
}

function withChain(observation: Observation, chain: Chain, cached: boolean): Observation {
  const source = cached ? 'cache' : 'snapshot';
  return { ...observation, chains: [...observation.chains, { source, name: 'the claim', chain }] };
}

const ALL = cases();

test('a claimed trim point hides no entry that a server holds or may hold', () => {
  for (const { note, history, before, after } of ALL) {
    for (const { start, end, logletId, nodeset } of before.segments) {
      const stores = new Set<string>(nodeset.map((member) => member.storeId));
      for (const server of history.world.servers.values()) {
        const state = server.loglets.get(logletId);
        if (state === undefined || !stores.has(server.storeId) || server.reply === 'unadmitted') continue;
        const from = [start, state.firstHeld, before.trimPoint].reduce((most, one) =>
          one > most ? one : most,
        );
        const to = end === undefined || end > state.localTail ? state.localTail : end;
        if (from < to) expect(after.trimPoint, `${note}, ${logletId} from ${from}`).toBeLessThanOrEqual(from);
      }
    }
  }
});

test('a claimed trim point changes no segment of a proven chain', () => {
  for (const { note, before, after } of ALL) {
    const segments = ({ segments: all }: Case['after']) =>
      all.map(({ logletId, start }) => `${logletId}@${start}`);
    if (after.verdict !== 'proven') continue;
    expect(segments(after), note).toEqual(segments(before));
  }
});

test('missing positions below the trim point count as trimmed, not lost', () => {
  for (const { note, after } of ALL) {
    for (const { from } of after.loss.lost) expect(from, note).toBeGreaterThanOrEqual(after.trimPoint);
  }
});
