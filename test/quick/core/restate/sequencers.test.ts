import { describe, expect, test } from 'vitest';
import type { NodeIncarnation, SequencerStatus } from '../../../../src/core/restate/evidence.ts';
import { makeLogletId } from '../../../../src/core/restate/logs/loglets.ts';
import { rebuildSet } from '../../../../src/core/restate/rebuild/rebuildSet.ts';
import {
  guessedSequencers,
  sameSequencers,
  sequencersToCorrect,
  withSequencers,
} from '../../../../src/core/restate/rebuild/sequencers.ts';
import type { Chains } from '../../../../src/core/restate/values.ts';
import { decodeChains } from '../../../../src/engines/restate/format/decode.ts';
import { encodeChains, patchChains } from '../../../../src/engines/restate/format/encode.ts';
import {
  copy,
  evidence,
  found,
  live,
  REPLICATION,
  segment,
  waiting,
} from '../../../support/restate/evidence.ts';

const chains: Chains = {
  version: 7,
  logs: new Map([
    [0, [segment(0, 0, 1n), segment(0, 1, 11n)]],
    [1, [segment(1, 0, 1n)]],
  ]),
};
const all = new Set([makeLogletId(0, 0), makeLogletId(0, 1), makeLogletId(1, 0)]);
const says = (nodeId: number, logletId: bigint, sequencer?: NodeIncarnation): SequencerStatus => ({
  logletId,
  nodeId,
  ...(sequencer !== undefined && { sequencer }),
});
const WRITER = { id: 3, generation: 2 };
const GUESS = { id: 1, generation: 1 };

describe('the sequencer of a loglet', () => {
  test('is listed as guessed when the cluster must repair the loglet and no log-server named its sequencer', () => {
    const whole = [copy(0, 0, 'sealed 11/11'), copy(0, 1, 'open 6/6')];
    const short = [copy(0, 0, 'sealed 11/11'), copy(0, 1, 'open 4/4')];
    const guessedWith = (last: typeof whole, sequencers?: SequencerStatus[]) =>
      guessedSequencers(
        rebuildSet(
          evidence({
            observed: [waiting(1), waiting(2), waiting(3)],
            stored: new Map([
              ['http://n1/', [whole[0] as (typeof whole)[0], copy(0, 1, 'open 6/4')]],
              ['http://n2/', last],
              ['http://n3/', short],
            ]),
            stated: { replication: REPLICATION },
            ...(sequencers !== undefined && { sequencers }),
          }),
        ).logs,
      );
    // n2 knows that every record is acknowledged, so there is nothing to repair.
    expect(guessedWith(whole)).toEqual([]);
    expect(guessedWith(short)).toEqual([makeLogletId(0, 1)]);
    expect(guessedWith(short, [says(1, makeLogletId(0, 1), WRITER)])).toEqual([]);
  });

  test('is guessed to be a node that is not live, because a live one would keep appending and be refused', () => {
    const stored = new Map(
      [1, 2, 3].map(
        (id) => [`http://n${id}/`, [copy(0, 0, 'sealed 11/11'), copy(0, 1, 'open 6/6')]] as const,
      ),
    );
    // n1 was suspended while the other nodes moved on to a second loglet.
    const cache = found('cache', 'the cache of n1');
    const observed = [live(1, {}), waiting(2), waiting(3)];
    const [log] = rebuildSet(evidence({ sets: [cache], observed, stored })).logs;
    expect(log?.segments[1]?.segment).toMatchObject({ sequencer: { id: 2 } });
  });

  const last = makeLogletId(0, 1);

  test('is corrected to the one that several log-servers report', () => {
    const looks = [says(1, last, WRITER), says(2, last, WRITER), says(3, last)];
    expect(sequencersToCorrect(chains, looks, all)).toEqual(new Map([[last, WRITER]]));
    expect(sequencersToCorrect(chains, looks, new Set([makeLogletId(1, 0)]))).toEqual(new Map());
    const first = makeLogletId(0, 0);
    const ofFirst = [says(1, first, WRITER), says(2, first, WRITER)];
    expect(sequencersToCorrect(chains, ofFirst, all)).toEqual(new Map([[first, WRITER]]));
  });

  test('stays as guessed when only one log-server disagrees, because that server holds every record and the others accept the guess', () => {
    expect(sequencersToCorrect(chains, [says(1, last, WRITER), says(2, last)], all)).toEqual(new Map());
  });

  test('stays as guessed when a log-server has accepted the guess, because that server accepts no other', () => {
    const looks = [says(1, last, WRITER), says(2, last, WRITER), says(3, last, GUESS)];
    expect(sequencersToCorrect(chains, looks, all)).toEqual(new Map());
  });

  test('is the only field that a correction changes in the register', () => {
    const corrections = new Map([[makeLogletId(0, 1), WRITER]]);
    const changed = withSequencers(chains, corrections);
    expect([...changed.keys()]).toEqual([0]);
    const patched = decodeChains(patchChains(encodeChains(chains), 8, changed));
    if (!patched.ok) throw new Error(patched.problem);
    expect(patched.value.logs.get(0)).toEqual([
      segment(0, 0, 1n),
      { ...segment(0, 1, 11n), sequencer: WRITER },
    ]);
    expect(patched.value.logs.get(1)).toEqual(chains.logs.get(1));
    expect(sameSequencers(chains, patched.value, all)).toBe(false);
    expect(sameSequencers(chains, chains, all)).toBe(true);
  });

  test('is corrected when only the generation of its node differs', () => {
    const restarted = { ...GUESS, generation: 2 };
    const looks = [says(1, last, restarted), says(2, last, restarted)];
    expect(sequencersToCorrect(chains, looks, all)).toEqual(new Map([[last, restarted]]));
  });

  test('is compared only for the given loglets that both chains list', () => {
    const corrected = { version: 8, logs: withSequencers(chains, new Map([[last, WRITER]])) };
    expect(sameSequencers(chains, corrected, new Set([makeLogletId(0, 0)]))).toBe(true);
    expect(sameSequencers({ version: 6, logs: new Map() }, corrected, all)).toBe(true);
  });
});
