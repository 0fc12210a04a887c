import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { logletId } from '../../../../../src/core/ids.ts';
import { listSides } from '../../../../../src/core/native/reconstruct/holdings.ts';
import { generation, healthyWorld, ids, kinds, LOG, type World } from '../../../../support/evidence.ts';

/**
 * A is followed by B on s4, s5 and s6. A second control plane continued from A with C on s6, s7 and s8. Both
 * sides use s6.
 */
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

/**
 * Simulates an apply: stores the chain in the register under generation 2, and adds a last loglet of that
 * generation.
 */
function applied(world: World, side: string): void {
  const { chain } = world.rebuild(chosen(side));
  if (chain === undefined) throw new Error('nothing to install');
  world.register = { ...world.chain, ...chain };
  world.recover(2);
  for (const server of world.servers.values()) server.generation = generation(2);
  world.reconfigure('last', { on: ['s1', 's2', 's9'] });
}

test('lists the sides of a fork and their entries when no side is chosen', () => {
  const { branching } = forked({ right: 2 }).rebuild();
  expect(listSides(branching)).toMatchObject([
    { logletId: 'B1', loglets: [{ logletId: 'B1', from: 10n, acknowledged: 15n, to: 15n }] },
    {
      logletId: 'C1',
      loglets: [{ to: 15n }, { logletId: 'C2', from: 15n, to: 20n, servers: ['s6', 's7', 's8'] }],
    },
  ]);
});

test('attributes entries of the last common loglet to the only side that included them', () => {
  const [, right] = listSides(forked({ apart: 2n }).rebuild().branching);
  expect(right?.loglets[0]).toMatchObject({ logletId: 'A', from: 10n, acknowledged: 10n, to: 12n });
});

describe.each([
  { side: 'B1', chain: ['A', 'B1'], other: ['C1'] },
  { side: 'C1', chain: ['A', 'C1'], other: ['B1'] },
])('when the side of $side is chosen', ({ side, chain, other }) => {
  test('the chain follows that side, is unproven, and lists the other side', () => {
    const rebuilt = forked().rebuild(chosen(side));
    expect(ids(rebuilt.segments)).toEqual(chain);
    expect(kinds(rebuilt)).toEqual(['side chosen']);
    expect(rebuilt.verdict).toBe('unproven');
    expect(ids(rebuilt.branching.otherSides)).toEqual(other);
    expect(rebuilt.isForkedOnServers).toBe(true);
  });

  test('a second rebuild from loglets alone follows the same side, even with servers unreachable', () => {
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

test('it is not a contradiction if the other side closed the last common loglet at a later position', () => {
  expect(kinds(forked({ apart: 2n }).rebuild(chosen('B1')))).toEqual(['side chosen']);
});

test('a side can be chosen by any of its loglets', () => {
  expect(ids(forked({ right: 2 }).rebuild(chosen('C2')).segments)).toEqual(['A', 'C1', 'C2']);
});

test('a fork remains visible on the servers after a choice, even next to an abandoned loglet', () => {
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

test('choosing a side overrides neither another contradiction nor the decision of a recovery', () => {
  const world = forked();
  world.acknowledge('A', 14n, ['s1']);
  expect(kinds(world.rebuild(chosen('B1')))).toContain('committed beyond the tail');
  const later = forked();
  applied(later, 'B1');
  expect(ids(later.rebuild(chosen('C1')).segments)).toEqual(['A', 'B1', 'last']);
});
