import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { logletId } from '../../../../src/core/ids.ts';
import { listSides } from '../../../../src/core/reconstruct/holdings.ts';
import { generation, healthyWorld, ids, kinds, LOG, type World } from '../../../support/evidence.ts';

/** A, then B on s4 s5 s6; a second control plane went on from A with C on s6 s7 s8. They share s6. */
function forked({ left = 1, right = 1, apart = 0n } = {}): World {
  const world = healthyWorld({ size: 9 });
  const before = world.chain;
  world.store('A', 10n + apart, ['s2']);
  const grow = (prefix: string, count: number, on: string[], start: bigint) => {
    for (let number = 1; number <= count; number += 1) {
      const name = `${prefix}${number}`;
      const last = world.chain.segments.at(-1)?.logletId ?? '';
      world.seal(last);
      const next = world.successor(name, { on, ...(number === 1 && { start }) });
      world.install(next);
      world.activate(name);
      const own = number === 1 ? (prefix === 'B' ? ['s1'] : ['s2', 's3']) : undefined;
      world.close(last, next, own);
      world.acknowledge(name, next.start + 5n);
    }
  };
  grow('B', left, ['s4', 's5', 's6'], 10n);
  const registered = world.chain;
  world.register = before;
  grow('C', right, ['s6', 's7', 's8'], 10n + apart);
  world.register = registered;
  return world;
}

const chosen = (side: string) => ({ chosenSides: new Map([[LOG, logletId(side)]]) });

/** What an apply does: the chain goes into the register of generation 2, and gets a last loglet of that generation. */
function applied(world: World, side: string): void {
  const { chain } = world.rebuild(chosen(side));
  if (chain === undefined) throw new Error('nothing to install');
  world.register = { ...world.chain, ...chain };
  world.recover(2);
  for (const server of world.servers.values()) server.generation = generation(2);
  world.reconfigure('last', { on: ['s1', 's2', 's9'] });
}

test('without a choice the sides are shown, with what each of them holds', () => {
  const { branching } = forked({ right: 2 }).rebuild();
  expect(listSides(branching)).toMatchObject([
    { logletId: 'B1', loglets: [{ logletId: 'B1', from: 10n, acknowledged: 15n, to: 15n }] },
    {
      logletId: 'C1',
      loglets: [{ to: 15n }, { logletId: 'C2', from: 15n, to: 20n, servers: ['s6', 's7', 's8'] }],
    },
  ]);
});

test('what one side took in of the last common loglet, and the other did not, is that side’s alone', () => {
  const [, right] = listSides(forked({ apart: 2n }).rebuild().branching);
  expect(right?.loglets[0]).toMatchObject({ logletId: 'A', from: 10n, acknowledged: 10n, to: 12n });
});

describe.each([
  { side: 'B1', chain: ['A', 'B1'], other: ['C1'] },
  { side: 'C1', chain: ['A', 'C1'], other: ['B1'] },
])('the side of $side is chosen', ({ side, chain, other }) => {
  test('the log is that side, never proven, and the other one is named', () => {
    const rebuilt = forked().rebuild(chosen(side));
    expect(ids(rebuilt.segments)).toEqual(chain);
    expect(kinds(rebuilt)).toEqual(['side chosen']);
    expect(rebuilt.verdict).toBe('unproven');
    expect(ids(rebuilt.branching.otherSides)).toEqual(other);
    expect(rebuilt.isForkedOnServers).toBe(true);
  });

  test('the register is lost again: loglets alone give the same chain, whichever servers are silent', () => {
    fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 12 }),
        fc.integer({ min: 1, max: 12 }),
        fc.bigInt({ min: 0n, max: 3n }),
        fc.subarray(['s3', 's4', 's5', 's6', 's7', 's8']),
        (left, right, apart, silent) => {
          const world = forked({ left, right, apart });
          applied(world, side);
          const truth = ids(world.chain.segments);
          for (const id of silent) world.server(id).reply = 'silent';
          const rebuilt = world.rebuild();
          expect(kinds(rebuilt)).not.toContain('fork');
          expect(rebuilt.verdict).not.toBe('contradiction');
          expect(truth.join()).toContain(ids(rebuilt.segments).join());
          expect(rebuilt.segments.at(-1)?.logletId).toBe('last');
        },
      ),
      { numRuns: 40 },
    );
  });
});

test('that the other side closed the last common loglet further on is no contradiction', () => {
  expect(kinds(forked({ apart: 2n }).rebuild(chosen('B1')))).toEqual(['side chosen']);
});

test('a side is chosen by any of its loglets', () => {
  expect(ids(forked({ right: 2 }).rebuild(chosen('C2')).segments)).toEqual(['A', 'C1', 'C2']);
});

test('a chosen fork still shows on the servers, also beside a loglet that a recovery abandoned', () => {
  const world = healthyWorld();
  const first = world.chain;
  world.reconfigure('abandoned');
  world.register = first;
  world.recover(2);
  for (const name of ['B', 'C']) {
    world.successor(name);
    world.activate(name);
  }
  const rebuilt = world.rebuild(chosen('C'));
  expect(ids(rebuilt.branching.abandoned)).toEqual(['abandoned']);
  expect(rebuilt.isForkedOnServers).toBe(true);
});

test('a choice overrides no other contradiction, and nothing that a recovery has decided', () => {
  const world = forked();
  world.acknowledge('A', 14n, ['s1']);
  expect(kinds(world.rebuild(chosen('B1')))).toContain('committed beyond the tail');
  const later = forked();
  applied(later, 'B1');
  expect(ids(later.rebuild(chosen('C1')).segments)).toEqual(['A', 'B1', 'last']);
});
