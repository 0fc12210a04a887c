import { describe, expect, it } from 'vitest';
import { serverId, storeId } from '../../../../src/core/ids.ts';
import {
  committedLowerBound,
  contradictionText,
  foreseenAtSeal,
  inferTail,
} from '../../../../src/core/native/tail.ts';

const member = (name: string) => ({ serverId: serverId(name), storeId: storeId(name), location: 'r/z' });
const loglet = {
  start: 0n,
  nodeset: [member('a'), member('b'), member('c')],
  durability: { kind: 'count', copies: 2 },
} as const;
const sealed = (name: string, localTail: bigint, tailAtSeal = localTail) => ({
  serverId: serverId(name),
  localTail,
  tailAtSeal,
  knownCommitted: 0n,
});

describe('two reconfigurers that reach different survivors of one loglet', () => {
  // Server `a` stored entries up to 5, and servers `b` and `c` up to 3. Two copies make an entry durable.
  it('may infer different tails, both valid because nothing above 3 was acknowledged', () => {
    expect(inferTail(loglet, [sealed('b', 3n), sealed('c', 3n)])).toMatchObject({ tail: 3n });
    expect(inferTail(loglet, [sealed('a', 5n), sealed('b', 3n)])).toMatchObject({ tail: 5n });
  });

  it('do not count repaired entries as committed, because the other reconfigurer may still install a lower boundary', () => {
    const repaired = [sealed('a', 5n), sealed('b', 5n, 3n)];
    expect(committedLowerBound(loglet, repaired)).toBe(3n);
    expect(committedLowerBound(loglet, [sealed('a', 5n), sealed('b', 5n)])).toBe(5n);
  });
});

describe('open copies that are queried one after another during appends', () => {
  const open = (name: string, localTail: bigint, knownCommitted: bigint) => ({
    serverId: serverId(name),
    localTail,
    knownCommitted,
  });
  const tailOf = (...answers: Parameters<typeof foreseenAtSeal>[0]) =>
    inferTail(loglet, foreseenAtSeal(answers));

  it('are not a contradiction when the last copy reports more entries, because the others have since received them', () => {
    expect(tailOf(open('a', 97n, 95n), open('b', 98n, 96n), open('c', 100n, 100n))).toEqual({
      kind: 'tail',
      tail: 100n,
      committed: 100n,
      repairable: true,
    });
  });

  it('reveal a loss when a sealed copy, whose tail is final, ends below an acknowledged entry', () => {
    const answers = [sealed('a', 97n), sealed('b', 98n), open('c', 100n, 100n)];
    expect(tailOf(...answers)).toMatchObject({
      tail: 98n,
      // If `a` is stopped, the other servers may have acknowledged every entry, so the report of `c` is then
      // accepted.
      contradiction: { from: 98n, to: 100n, said: 'c', heldBy: ['c'], lackedBy: ['a'] },
    });
  });
});

describe('a close record whose successor was later abandoned', () => {
  const all = { ...loglet, durability: { kind: 'all' } } as const;
  const closed = (name: string, localTail: bigint, closedAt: bigint) => ({
    ...sealed(name, localTail),
    knownCommitted: closedAt,
    closedAt,
  });

  it('gives the final tail, even if a copy has not been repaired up to it', () => {
    const inferred = inferTail(all, [closed('a', 6n, 6n), closed('b', 3n, 6n), sealed('c', 6n)]);
    expect(inferred).toMatchObject({ tail: 6n });
    expect(inferred).not.toHaveProperty('contradiction');
  });

  it('reveals a loss when no server holds the entries up to its end', () => {
    const inferred = inferTail(all, [closed('a', 5n, 6n), closed('b', 3n, 6n), sealed('c', 6n - 1n)]);
    expect(inferred).toMatchObject({ tail: 3n, contradiction: { from: 3n, to: 6n } });
  });
});

describe('the message for a contradiction', () => {
  const told = (heldBy: string[], lackedBy: string[]) =>
    contradictionText(
      {
        from: 2n,
        to: 4n,
        said: serverId('c'),
        heldBy: heldBy.map(serverId),
        lackedBy: lackedBy.map(serverId),
      },
      'segment 0',
    );

  it('names the servers to stop so that nothing is lost', () => {
    expect(told(['b', 'c'], ['a'])).toBe(
      'a lacks entries 2 to 4 of segment 0. They were acknowledged, and b and c have them. ' +
        'A disk may have been restored from an older copy. ' +
        'Stop a, and keep its disk: without it the log can continue without loss.',
    );
    expect(told(['c'], ['a', 'b'])).toBe(
      'a and b lack entries 2 to 4 of segment 0. They were acknowledged, and c has them. ' +
        'A disk may have been restored from an older copy. ' +
        'Stop a and b, and keep their disks: without them the log can continue without loss.',
    );
  });

  it('only describes the missing entries when stopping a server would not help', () => {
    expect(told([], [])).toBe(
      'c knows of acknowledged entries up to 4 in segment 0, ' +
        'but the reachable servers hold entries only up to 2.',
    );
  });
});
