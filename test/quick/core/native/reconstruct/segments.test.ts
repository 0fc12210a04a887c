import { describe, expect, test } from 'vitest';
import { type ArchiveRef, type Span, spanAt } from '../../../../../src/core/archive.ts';
import { sha256 } from '../../../../../src/core/canonical.ts';
import { logletId } from '../../../../../src/core/ids.ts';
import type { Segment } from '../../../../../src/core/native/chain.ts';
import { liveCopies } from '../../../../../src/core/native/reconstruct/candidates.ts';
import { NO_CONSENT } from '../../../../../src/core/native/reconstruct/consent.ts';
import { mergeLoglets } from '../../../../../src/core/native/reconstruct/logletInfo.ts';
import { copiesOf } from '../../../../../src/core/native/reconstruct/order.ts';
import { reconstructLog } from '../../../../../src/core/native/reconstruct/reconstruct.ts';
import { uncovered } from '../../../../../src/core/native/reconstruct/segments.ts';
import {
  healthyWorld,
  LOG,
  OFF,
  REPOSITORY,
  REQUIRED,
  rule,
  type State,
  type World,
} from '../../../../support/evidence.ts';
import { subsetsOf } from '../../../../support/subsets.ts';

const span = (from: bigint, to: bigint): Span => ({ from, to });

/** A holds the positions below 10, B holds 10 to 20, and C is active. All three are on s1, s2 and s3. */
function ended(): World {
  const world = healthyWorld({ size: 6 });
  world.reconfigure('B');
  world.acknowledge('B', 20n);
  world.reconfigure('C');
  return world;
}

/** Takes a snapshot of the next version, in which B has only its original fields plus those in `said`. */
function snapshotWith(world: World, said: Partial<Segment>): void {
  world.register = { ...world.chain, version: world.chain.version + 1 };
  const segments = world.chain.segments.map((one) => (one.logletId === 'B' ? { ...one, ...said } : one));
  world.snapshot('snapshot', { ...world.chain, segments });
}

const rebuiltB = (world: World) => world.rebuild().chain?.segments.find((one) => one.logletId === 'B');

/** Returns the merged information about B twice: with the chains read oldest first, and newest first. */
const inBothOrders = ({ chains }: World) =>
  [chains, [...chains].reverse()].map((all) =>
    [...mergeLoglets([], all).loglets.values()].find((one) => one.logletId === 'B'),
  );

describe('an archive', () => {
  const archiveOf = (...spans: Span[]): ArchiveRef => ({
    repositoryId: REPOSITORY,
    manifest: sha256('manifest'),
    spans,
  });

  function archived(archive: ArchiveRef): World {
    const world = ended();
    world.drop('B');
    snapshotWith(world, { kind: 'archive', archive });
    return world;
  }

  const rebuildFinding = (world: World, ...spans: Span[]) =>
    reconstructLog({ ...world.observe(), archives: [{ logletId: logletId('B'), spans }] }, LOG, NO_CONSENT);

  test('survives the loss of the register, and its entries are safe if the repository has them', () => {
    const archive = archiveOf(span(10n, 20n));
    const world = archived(archive);
    expect(rebuiltB(world)).toMatchObject({ kind: 'archive', archive });
    expect(rebuildFinding(world, span(10n, 16n)).loss.lost).toEqual([span(16n, 20n)]);
    expect(rebuildFinding(world, span(10n, 20n)).loss).toMatchObject({ lost: [], safe: [{ from: 0n }] });
  });

  test('of part of a segment leaves the rest possibly lost while a member is unreachable', () => {
    const world = archived(archiveOf(span(10n, 16n)));
    world.silence('s3');
    const { segments, loss } = rebuildFinding(world, span(10n, 16n));
    expect(segments[1]?.state).toBe('archived');
    expect(loss).toMatchObject({ lost: [], possiblyLost: [span(16n, 20n)] });
  });

  test.each([
    { where: 'below its start', spans: [span(9n, 12n), span(14n, 20n)] },
    { where: 'beyond its end', spans: [span(10n, 12n), span(14n, 21n)] },
  ])('is ignored if it holds positions $where', ({ spans }) => {
    expect(rebuiltB(archived(archiveOf(...spans)))?.kind).toBe('native');
  });

  test('is taken from the latest chain, regardless of the order in which chains are read', () => {
    const world = archived(archiveOf(span(10n, 16n)));
    const archive = archiveOf(span(10n, 20n));
    snapshotWith(world, { kind: 'archive', archive });
    expect(inBothOrders(world)).toMatchObject([{ archive }, { archive }]);
  });
});

describe('later copies', () => {
  function copyB(world: World, id: string, difference: Partial<State> = {}): void {
    const { activatedAt: _, ...state } = world.state('s1', 'B');
    world.server(id).loglets.set(state.descriptor.logletId, { ...state, later: true, ...difference });
  }

  const members = (world: World, ...on: string[]) => world.drafted('any', { on }).nodeset;

  test('survive the loss of the register, because each is marked as a later copy', () => {
    const world = ended();
    copyB(world, 's4');
    expect(rebuiltB(world)?.copies).toEqual(members(world, 's4'));
  });

  test('are listed only if they span all untrimmed positions, even with a damaged entry', () => {
    const world = ended();
    copyB(world, 's4', { firstHeld: 12n });
    copyB(world, 's5', { localTail: 19n });
    copyB(world, 's6', { corrupt: [spanAt(15n)] });
    expect(rebuiltB(world)?.copies).toEqual(members(world, 's6'));
    world.trim(12n);
    expect(rebuiltB(world)?.copies).toEqual(members(world, 's4', 's6'));
  });

  test('stay listed while their server is unreachable, and are dropped if the server answers without them', () => {
    const world = ended();
    snapshotWith(world, { copies: members(world, 's4', 's6') });
    copyB(world, 's5');
    world.silence('s4');
    expect(rebuiltB(world)?.copies).toEqual(members(world, 's4', 's5'));
  });

  test('are not listed for a segment that becomes the last one when its successor is given up', () => {
    const world = healthyWorld({ size: 5 });
    world.reconfigure('B');
    world.acknowledge('B', 20n);
    world.reconfigure('C', { on: ['s5'] });
    copyB(world, 's4');
    world.silence('s5');
    const last = world.rebuild({ acceptLoss: new Set([LOG]) }).chain?.segments.at(-1);
    expect(last?.logletId).toBe('B');
    expect(last).not.toHaveProperty('copies');
  });

  test('are dropped if the latest chain lists none, regardless of the order in which chains are read', () => {
    const world = ended();
    snapshotWith(world, { copies: members(world, 's4') });
    snapshotWith(world, {});
    for (const facts of inBothOrders(world)) expect(facts).not.toHaveProperty('laterCopies');
  });

  test('serve entries as members do, except from a stopped server or a retired store', () => {
    const world = ended();
    for (const id of ['s4', 's5', 's6']) copyB(world, id);
    world.answerAs('offline', 's2', 's5');
    for (const id of ['s3', 's6']) world.server(id).retired = true;
    const giving = world
      .rebuild()
      .branching.path.map((facts) => liveCopies(facts).map((one) => one.serverId));
    expect(giving).toEqual([['s1'], ['s1', 's4'], ['s1']]);
  });
});

describe('missing positions', () => {
  test('that an operator gave up are merged from all chains and kept separate from new losses', () => {
    const world = ended();
    world.drop('B');
    snapshotWith(world, { lost: [span(10n, 12n)] });
    snapshotWith(world, { lost: [span(12n, 15n)] });
    expect(rebuiltB(world)?.lost).toEqual([span(10n, 15n)]);
    expect(world.rebuild().segments[1]?.missing).toMatchObject([
      { ...span(15n, 20n), accepted: false },
      { ...span(10n, 15n), accepted: true },
    ]);
  });

  test('are the only positions that are not safe, even when spread over several segments', () => {
    const world = ended();
    for (const id of ['s1', 's2', 's3']) {
      world.state(id, 'A').corrupt = [spanAt(3n), spanAt(6n)];
      world.state(id, 'B').corrupt = [spanAt(15n)];
    }
    expect(world.rebuild().loss.safe).toEqual([span(0n, 3n), span(4n, 6n), span(7n, 15n), { from: 16n }]);
  });

  test('are the maximal ranges that no copy holds intact, for various damage to two copies', () => {
    const positions = [0n, 1n, 2n, 3n, 4n];
    const asked = span(1n, 3n);
    for (const first of subsetsOf(positions))
      for (const second of [positions, [0n, 1n], [2n, 3n]]) {
        const world = healthyWorld({ on: ['s1', 's2'] });
        world.state('s1', 'A').corrupt = first.map(spanAt);
        world.state('s2', 'A').corrupt = second.map(spanAt);
        const gone = [1n, 2n].filter((one) => first.includes(one) && second.includes(one));
        const expected = gone.length === 2 ? [asked] : gone.map(spanAt);
        expect(uncovered(asked, copiesOf(world.observe(), LOG))).toEqual(expected);
      }
  });
});

describe('the number of copies wanted is the nodeset size, capped at the servers in service', () => {
  const wanted = (world: World) => world.rebuild().segments[0]?.copiesWanted;

  /** A is on s1, s2 and s3, which are the only servers. The store of s3 is then retired. */
  function shrunk(): World {
    const world = healthyWorld();
    world.reconfigure('B', { on: ['s1', 's2'], retired: ['s3-disk'] });
    return world;
  }

  test('a server that reports itself as retired does not count', () => {
    const world = shrunk();
    world.server('s3').retired = true;
    expect(wanted(world)).toBe(2);
  });

  test('an unreachable server whose stores are all retired does not count', () => {
    const world = shrunk();
    world.silence('s3');
    expect(wanted(world)).toBe(2);
  });

  test('an unreachable server counts if it received a new store after the old one was retired', () => {
    const world = shrunk();
    world.replaceDisk('s3');
    world.reconfigure('C');
    world.silence('s3');
    expect(wanted(world)).toBe(3);
  });

  test('an unreachable server that no loglet names counts', () => {
    const world = shrunk();
    world.add('s4', 'eu/z4');
    world.silence('s3', 's4');
    expect(wanted(world)).toBe(3);
  });
});

describe('the constraints on the successor of the rebuilt chain', () => {
  test('stores that descriptors list as retired stay retired', () => {
    expect(healthyWorld({ retired: ['s9-disk'] }).rebuild().chain?.retired).toEqual(['s9-disk']);
  });

  test('only a recovery releases a log from the repository that its last loglet requires', () => {
    const world = healthyWorld({ snapshots: REQUIRED });
    world.snapshot('cache', { ...world.chain, snapshots: OFF });
    expect(world.rebuild().chain?.snapshots).toEqual(REQUIRED);
    world.recover(2, { snapshots: OFF });
    world.snapshot('cache');
    expect(world.rebuild().chain?.snapshots).toEqual(OFF);
  });

  test('default to the policy and nodeset size of the last loglet if its rules are unknown', () => {
    const world = healthyWorld({ size: 4, nextRules: [rule(1)] });
    world.seal('A');
    world.successor('B', { on: ['s4'] });
    world.silence('s1', 's2', 's3');
    expect(world.rebuild({ acceptLoss: new Set([LOG]) }).chain).toMatchObject({
      nextRules: [{ durability: { kind: 'all' }, minNodesetSize: 3, minZones: 0 }],
      snapshots: OFF,
    });
  });
});
