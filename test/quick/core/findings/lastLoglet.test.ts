import { describe, expect, test } from 'vitest';
import { nextCommand } from '../../../../src/core/commandLine.ts';
import { severityOf } from '../../../../src/core/findings/finding.ts';
import { deriveState, withProbes } from '../../../../src/core/findings/native/clusterState.ts';
import { logletId, serverId } from '../../../../src/core/ids.ts';
import { healthyWorld, rule, type World } from '../../../support/evidence.ts';
import { found, foundAs, look, observing, saidAs, wrong } from './look.ts';

const MAJORITY = { kind: 'majority' } as const;

test('reports LOG_STUCK_SEALED after an accepted loss, even if all servers are back and unsealed', () => {
  const world = healthyWorld();
  world.acceptLoss(4n);
  expect(wrong(world)).toContain('LOG_STUCK_SEALED');
});

test('reports SUCCESSOR_IMPOSSIBLE when too few servers remain for the next loglet', () => {
  const world = healthyWorld();
  const few = world.register && {
    ...world.register,
    nextRules: [{ durability: { kind: 'all' as const }, minNodesetSize: 9, minZones: 1 }],
  };
  expect(wrong(world)).not.toContain('SUCCESSOR_IMPOSSIBLE');
  world.register = few;
  expect(found(world)).toContainEqual(
    expect.objectContaining({
      code: 'SUCCESSOR_IMPOSSIBLE',
      message: expect.stringContaining('at least 9 servers'),
    }),
  );
});

test('counts an unreachable server as a host for the next loglet, but not a retired or unconfigured one', () => {
  const world = healthyWorld({ size: 5, nextRules: [rule(4)] });
  world.silence('s3');
  world.server('s4').retired = true;
  const servers = world.observe().servers.map((one) => ({ ...one, configured: one.serverId !== 's5' }));
  expect(saidAs('SUCCESSOR_IMPOSSIBLE', world, observing(world, { servers }))).toEqual([
    expect.stringContaining('has only s1, s2 and s3.'),
  ]);
});

test.each([
  { silent: ['s3'], needed: 3, outlook: 'It can be sealed, and the log can continue in a new loglet.' },
  { silent: ['s3'], needed: 4, outlook: 'It can be sealed, but too few servers are left for a new loglet.' },
  { silent: ['s1', 's2', 's3'], needed: 3, outlook: 'It cannot be sealed either.' },
])('explains the options for a log without a commit quorum: $outlook', ({ silent, needed, outlook }) => {
  const world = healthyWorld({ nextRules: [rule(needed)] });
  world.silence(...silent);
  expect(foundAs('LOG_NOT_WRITABLE', world)).toMatchObject([
    { serverIds: silent, message: expect.stringContaining(outlook) },
  ]);
});

test('reports LOG_NOT_ACTIVATED only if no commit quorum can be activated, even counting the unreachable servers', () => {
  const world = healthyWorld({ durability: MAJORITY });
  delete world.state('s1', 'A').activatedAt;
  world.silence('s3');
  expect(wrong(world)[0]).toBe('LOG_NOT_WRITABLE');
  delete world.state('s2', 'A').activatedAt;
  expect(wrong(world)[0]).toBe('LOG_NOT_ACTIVATED');
});

/** The probes of a cluster in which s1 reaches its peers, and the sequencer of this loglet refuses requests. */
function refusing(loglet: string) {
  return { refused: new Set([logletId(loglet)]), peers: new Map([[serverId('s1'), new Map()]]), short: [] };
}

describe('the sequencer of a loglet that is open on a commit quorum', () => {
  test('is reported as gone when its server is unreachable', () => {
    const world = healthyWorld({ durability: MAJORITY });
    world.silence('s1');
    expect(saidAs('SEQUENCER_GONE', world)).toEqual([expect.stringContaining('on s1, is gone.')]);
  });

  test('cannot continue once one copy is sealed', () => {
    const world = healthyWorld({ durability: MAJORITY });
    world.seal('A', ['s3']);
    expect(saidAs('SEQUENCER_GONE', world)).toEqual([
      expect.stringContaining('on s1, cannot continue, because the loglet is sealed on s3.'),
    ]);
  });

  test('must be replaced if it refuses appends to the loglet, even though its process is alive', () => {
    const taking = (refused: string) =>
      withProbes(deriveState(look(healthyWorld())), refusing(refused)).logs.map(({ last }) => last?.taking);
    expect(taking('A')).toEqual(['appends after a new sequencer']);
    expect(taking('B')).toEqual(['appends']);
  });
});

describe('a loglet that one loss would make unsealable', () => {
  const margin = (world: World) =>
    foundAs('LOGLET_ONE_LOSS_FROM_UNSEALABLE', world).map((one) => [severityOf(one), one.message]);

  test('is reported as info if the durability policy itself tolerates no loss', () => {
    expect(margin(healthyWorld({ on: ['s1'] }))).toEqual([
      [
        'info',
        'The loss of s1 or zone eu/z1 would make the last loglet of log orders ' +
          'unsealable under its durability policy.',
      ],
    ]);
  });

  test('is reported as a warning if a member is already missing', () => {
    const world = healthyWorld({ durability: MAJORITY });
    world.silence('s3');
    expect(margin(world)).toEqual([
      [
        'warning',
        expect.stringMatching(
          /^The loss of s1, s2, zone eu\/z1 or zone eu\/z2 .* unsealable \(s3 already missing\)\.$/,
        ),
      ],
    ]);
  });
});

describe('a loglet that cannot be sealed', () => {
  /** Makes the given servers unreachable in a log whose second loglet uses `majority`. */
  function without(...silent: string[]): World {
    const world = healthyWorld({ durability: MAJORITY });
    world.reconfigure('B', { durability: MAJORITY });
    world.silence(...silent);
    return world;
  }

  test.each([
    { silent: ['s2', 's3'], said: /copies on s2 and s3 are unavailable .* groups returns: s2, or s3\.$/ },
    { silent: ['s1', 's2', 's3'], said: /groups returns: s1\+s2, or s1\+s3, or s2\+s3\.$/ },
  ])(
    'names the servers whose return would make it sealable when $silent are unreachable',
    ({ silent, said }) => {
      expect(saidAs('LOGLET_UNSEALABLE', without(...silent))).toEqual([expect.stringMatching(said)]);
    },
  );

  test('is reported with only one server unreachable if a single copy commits an entry', () => {
    const world = healthyWorld({ durability: { kind: 'count', copies: 1 } });
    world.silence('s3');
    expect(saidAs('LOGLET_UNSEALABLE', world)).toEqual([
      expect.stringContaining('copies on s3 are unavailable'),
    ]);
  });

  test('has seal as its next command only if a copy is reachable and the register exists', () => {
    const next = (world: World) => foundAs('LOGLET_UNSEALABLE', world).map((one) => one.next);
    const world = without('s2', 's3');
    expect(next(world)).toEqual([nextCommand('seal', 'orders')]);
    world.register = undefined;
    expect(next(world)).toEqual([undefined]);
    expect(next(without('s1', 's2', 's3'))).toEqual([undefined]);
  });

  test('is reported as LOG_STUCK_SEALED once its loss is accepted', () => {
    const world = without('s2', 's3');
    world.acceptLoss(10n);
    expect(wrong(world)).toContain('LOG_STUCK_SEALED');
    expect(wrong(world)).not.toContain('LOGLET_UNSEALABLE');
  });
});

test('derives no state for a last loglet that is known only from a close record, because its policy is unknown', () => {
  const world = healthyWorld({ size: 6 });
  world.reconfigure('B', { on: ['s4', 's5', 's6'] });
  world.silence('s4', 's5', 's6');
  world.register = undefined;
  const [log] = withProbes(deriveState(look(world)), refusing('B')).logs;
  expect(log?.rebuilt.end?.tip.logletId).toBe('B');
  expect(log?.last).toBeUndefined();
});
