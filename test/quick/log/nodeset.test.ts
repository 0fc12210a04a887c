import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  canHostSuccessor,
  type Durability,
  durabilityProblems,
  isAdmissible,
  type SuccessorRule,
} from '../../../src/core/durability.ts';
import { incarnation, logId, serverId, storeId } from '../../../src/core/ids.ts';
import { type Candidate, chooseNodeset, rotationOffset } from '../../../src/log/loglets/nodeset.ts';

function candidates(count: number, zones: number): Candidate[] {
  return Array.from({ length: count }, (_, index) => ({
    serverId: serverId(`s${index + 1}`),
    storeId: storeId(`store-${index + 1}`),
    location: `r1/z${(index % zones) + 1}`,
    incarnation: incarnation(`i${index + 1}`),
  }));
}

const all: Durability = { kind: 'all' };
const rule = (durability: Durability, minNodesetSize = 1, minZones = 0): SuccessorRule => {
  return { durability, minNodesetSize, minZones };
};
const request = { durability: all, firm: false, size: 3, turn: 0 };

describe('a nodeset', () => {
  test('is spread over zones and rotates with every turn', () => {
    const chosen = [0, 1, 2].map((turn) => {
      const choice = chooseNodeset({ ...request, candidates: candidates(6, 3), turn });
      return choice.choice === 'nodeset'
        ? `${choice.nodeset.map((one) => one.serverId).join('+')} by ${choice.sequencer.serverId}`
        : '';
    });
    expect(chosen).toEqual(['s1+s2+s3 by s1', 's5+s6+s4 by s5', 's3+s1+s2 by s3']);
  });

  test('differs between logs, so that all servers sequence and store the same number of logs', () => {
    const led = new Map<string, number>();
    const served = new Map<string, number>();
    const add = (to: Map<string, number>, id: string) => to.set(id, (to.get(id) ?? 0) + 1);
    for (let log = 1; log <= 60; log += 1) {
      const choice = chooseNodeset({
        ...request,
        candidates: candidates(5, 5),
        turn: rotationOffset(logId(`${log}`), 0),
      });
      if (choice.choice === 'none') throw new Error('none was chosen');
      add(led, choice.sequencer.serverId);
      for (const { serverId } of choice.nodeset) add(served, serverId);
    }
    expect([...led.values()]).toEqual([12, 12, 12, 12, 12]);
    expect([...served.values()]).toEqual([36, 36, 36, 36, 36]);
    expect(rotationOffset(logId('orders'), 0)).not.toBe(rotationOffset(logId('payments'), 0));
  });

  test('is smaller than requested when too few servers are live and the rules allow it', () => {
    const choice = chooseNodeset({ ...request, candidates: candidates(2, 2), rules: [rule(all, 2)] });
    expect(choice.choice === 'nodeset' && choice.nodeset.length).toBe(2);
    const none = chooseNodeset({ ...request, candidates: candidates(2, 2), rules: [rule(all, 3)] });
    expect(none).toMatchObject({ choice: 'none', problems: [expect.stringContaining('at least 3 servers')] });
  });

  test('is large enough for its policy, whatever size was requested', () => {
    const count: Durability = { kind: 'count', copies: 4 };
    const choice = chooseNodeset({ ...request, size: 1, durability: count, candidates: candidates(5, 1) });
    expect(choice.choice === 'nodeset' && choice.nodeset.length).toBe(4);
  });

  test('falls back to another policy that the rules allow, unless the request sets `firm`', () => {
    const rules = [rule({ kind: 'majority' })];
    const choice = chooseNodeset({ ...request, candidates: candidates(3, 1), rules });
    expect(choice.choice === 'nodeset' && choice.durability.kind).toBe('majority');
    expect(chooseNodeset({ ...request, firm: true, candidates: candidates(3, 1), rules }).choice).toBe(
      'none',
    );
  });

  test('excludes a full disk if the rules allow it, and a nearly full one if another server can replace it', () => {
    const chosen = (rooms: readonly Candidate['room'][], rules: SuccessorRule[]) => {
      const some = candidates(rooms.length, 1).map((one, index) => {
        const room = rooms[index];
        return { ...one, ...(room !== undefined && { room }) };
      });
      const choice = chooseNodeset({ ...request, candidates: some, rules });
      return choice.choice === 'nodeset'
        ? choice.nodeset
            .map((one) => one.serverId)
            .sort()
            .join('+')
        : choice.choice;
    };
    const [full, little, enough] = ['none', 'little', undefined] as const;
    expect(chosen([full, enough, enough, enough], [rule(all, 2)])).toBe('s2+s3+s4');
    expect(chosen([little, enough, enough, enough], [rule(all, 2)])).toBe('s2+s3+s4');
    expect(chosen([full, enough, enough], [rule(all, 2)])).toBe('s2+s3');
    expect(chosen([little, enough, enough], [rule(all, 2)])).toBe('s1+s2+s3');
    expect(chosen([full, enough, enough], [rule(all, 3)])).toBe('s1+s2+s3');
  });

  test('includes every server that an any-of policy names', () => {
    const [s4, s5] = [serverId('s4'), serverId('s5')];
    const durability: Durability = { kind: 'any-of', quorums: [[s4], [s5]] };
    const choice = chooseNodeset({ ...request, durability, candidates: candidates(5, 1) });
    expect(choice.choice === 'nodeset' && choice.nodeset.map((one) => one.serverId)).toEqual(
      expect.arrayContaining([s4, s5]),
    );
    expect(chooseNodeset({ ...request, durability, candidates: candidates(4, 1) }).choice).toBe('none');
  });
});

const durabilities = fc.oneof(
  fc.constantFrom<Durability>({ kind: 'all' }, { kind: 'majority' }),
  fc.integer({ min: 1, max: 5 }).map((copies): Durability => ({ kind: 'count', copies })),
  fc
    .record({ zones: fc.integer({ min: 1, max: 3 }), copies: fc.integer({ min: 1, max: 5 }) })
    .map((spread): Durability => ({ kind: 'spread', ...spread })),
  fc
    .array(fc.uniqueArray(fc.integer({ min: 1, max: 6 }), { minLength: 1, maxLength: 3 }), {
      minLength: 1,
      maxLength: 3,
    })
    .map(
      (sets): Durability => ({
        kind: 'any-of',
        quorums: sets.map((set) => set.map((n) => serverId(`s${n}`))),
      }),
    ),
);
const rules = fc.array(
  fc.record({
    durability: durabilities,
    minNodesetSize: fc.integer({ min: 1, max: 6 }),
    minZones: fc.integer({ min: 0, max: 4 }),
  }),
  { maxLength: 3 },
);

test('every chosen nodeset is admissible, and one is chosen whenever the rules can be met', () => {
  fc.assert(
    fc.property(
      fc.record({
        count: fc.integer({ min: 0, max: 8 }),
        zones: fc.integer({ min: 1, max: 4 }),
        size: fc.integer({ min: 1, max: 8 }),
        turn: fc.nat(20),
        durability: durabilities,
        rules,
      }),
      ({ count, zones, ...rest }) => {
        const live = candidates(count, zones);
        const choice = chooseNodeset({ ...rest, firm: false, candidates: live });
        // A spread policy with more zones than copies cannot be met by any set of servers.
        const sane = rest.rules.filter(
          ({ durability }) => durability.kind !== 'spread' || durability.zones <= durability.copies,
        );
        if (choice.choice === 'none') {
          expect(canHostSuccessor(sane, live)).toBe(false);
          return;
        }
        expect(durabilityProblems(choice.durability, choice.nodeset)).toEqual([]);
        expect(isAdmissible(rest.rules, choice)).toBe(true);
        expect(choice.nodeset.map((one) => one.serverId)).toContain(choice.sequencer.serverId);
      },
    ),
    { numRuns: 2_000 },
  );
});
