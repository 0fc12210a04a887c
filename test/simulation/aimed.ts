import type { Durability } from '../../src/core/durability.ts';
import type { Profile } from './profiles.ts';
import { CALM } from './sim/network.ts';

const WINDY = { lost: 0.004, twice: 0.02, late: 0.004, spreadMs: 15 };

/**
 * Each of these profiles targets one failure, and the seed determines everything else. They cover the
 * protocol rules that could otherwise be removed without a broad profile failing within a few hundred seeds.
 */
export const AIMED: Readonly<Record<string, Profile>> = {
  tails: {
    about: 'the tail is asked for by several at once, and of idle sequencers, while others end the loglet',
    servers: [3, 5],
    logs: 1,
    segments: [1, 1],
    appends: [2, 6],
    weather: CALM,
    budget: { clientKills: 1 },
    snapshots: ['off'],
    disasters: ['none'],
    aim: (_, rng) => ({ tailRounds: rng.between(3, 8), reconfigurers: 0, trims: 0 }),
  },
  points: {
    about: 'restore points are made while clients read one log and append to another, and others reconfigure',
    servers: [3, 5],
    logs: 3,
    segments: [1, 4],
    appends: [1, 3],
    weather: CALM,
    budget: { kills: 1, clientKills: 1 },
    snapshots: ['off'],
    disasters: ['none'],
    aim: (_, rng) => ({ logs: 3, restorePoints: rng.between(3, 6), appenders: 0, readers: 0, trims: 0 }),
  },
  collectors: {
    about: 'orphans are looked for and deleted all the time, while others provision, install and lose',
    servers: [3, 5],
    logs: 1,
    segments: [4, 8],
    appends: [2, 6],
    weather: WINDY,
    budget: { kills: 1, clientKills: 1 },
    snapshots: ['off'],
    disasters: ['none'],
    aim: (_, rng) => ({
      collectors: rng.between(1, 3),
      reconfigurers: 2,
      racing: true,
      readers: 1,
      trims: 0,
    }),
  },
  twins: {
    about:
      'two operators begin at once, each with registers of its own, and no repository to claim a number in',
    servers: [3, 5],
    logs: 1,
    segments: [1, 3],
    appends: [2, 6],
    weather: WINDY,
    budget: { kills: 1 },
    snapshots: ['off'],
    disasters: ['alive, cut off from the operator'],
    aim: (_, rng) => ({ operators: 2, twins: true, silent: rng.chance(0.7) ? 0 : 1, recoveryKills: 0 }),
  },
  newdisk: {
    about: 'a disk is replaced after the fence, and an old control plane that still runs can reach it',
    servers: [3, 4],
    logs: 1,
    segments: [12, 16],
    appends: [6, 14],
    weather: WINDY,
    budget: {},
    snapshots: ['off'],
    disasters: ['alive, cut off from the operator'],
    aim: () => ({
      nodesetSize: 2,
      policies: [{ kind: 'all' }],
      rules: [{ durability: { kind: 'all' }, minNodesetSize: 2, minZones: 0 }],
      busy: true,
      silent: 1,
      silence: 'last nodeset but one',
      lateWipes: 1,
      oldSideDisk: true,
      trims: 0,
    }),
  },
  undecided: {
    about: 'the only reachable member of the last loglet missed its activation; the others are unreachable',
    servers: [4, 5],
    logs: 1,
    segments: [2, 4],
    appends: [3, 8],
    weather: WINDY,
    budget: { clientKills: 1 },
    snapshots: ['off'],
    disasters: ['lost'],
    aim: (_, rng) => ({
      nodesetSize: 3,
      policies: [{ kind: 'majority' }],
      rules: [{ durability: { kind: 'majority' }, minNodesetSize: 3, minZones: 0 }],
      severed: true,
      silent: 2,
      silence: 'last nodeset but one',
      consents: false,
      strike: { moment: rng.pick(['active', 'active', 'stored'] as const), count: rng.between(1, 4) },
      trims: 0,
    }),
  },
  slowwriter: {
    about: 'required snapshots on their way into a slow repository when the recovery begins',
    servers: [4, 6],
    logs: 1,
    segments: [2, 5],
    appends: [3, 8],
    weather: WINDY,
    budget: { clientKills: 1 },
    snapshots: ['required'],
    disasters: ['alive, cut off from the operator', 'alive, cut off from the operator', 'lost'],
    aim: (_, rng) => ({
      nodesetSize: 2,
      policies: [{ kind: 'all' }],
      rules: [{ durability: { kind: 'all' }, minNodesetSize: rng.between(1, 2), minZones: 0 }],
      repositoryDelayMs: rng.between(300, 3_000),
      silent: 2,
      silence: 'last nodeset',
      strike: { moment: rng.pick(['installed', 'installed', 'stored'] as const), count: rng.between(1, 5) },
      trims: 0,
    }),
  },
  rollback: {
    about:
      'an old copy of the register is restored while the servers of the newer loglets are down; ' +
      'the log continues, and the MetaStore is lost',
    servers: [5, 8],
    logs: 1,
    segments: [1, 3],
    appends: [2, 5],
    weather: CALM,
    budget: {},
    snapshots: ['off'],
    disasters: ['lost'],
    aim: (_, rng) => {
      const nodesetSize = rng.between(2, 3);
      const durability = rng.pick<Durability>([
        { kind: 'all' },
        { kind: 'all' },
        { kind: 'majority' },
        { kind: 'count', copies: 2 },
      ]);
      const rules = [{ durability, minNodesetSize: rng.between(2, nodesetSize), minZones: 0 }];
      return { rollback: true, nodesetSize, policies: [durability], rules, trims: 0, caches: false };
    },
  },
  mixed: {
    about:
      'one log moves between all kinds of loglet and is trimmed, while disks are added and replaced, ' +
      'and the MetaStore and the repository are rolled back',
    servers: [3, 7],
    logs: 1,
    segments: [1, 1],
    appends: [1, 1],
    weather: CALM,
    budget: {},
    snapshots: ['off', 'off', 'required', 'best-effort'],
    disasters: ['lost'],
    aim: ({ servers }, rng) => {
      const nodesetSize = rng.between(2, 3);
      const durability = rng.pick<Durability>([{ kind: 'all' }, { kind: 'majority' }]);
      const minNodesetSize = rng.chance(0.7) ? Math.min(nodesetSize, servers - 1) : 2;
      return {
        mixedSteps: rng.between(3, 10),
        ensemble: rng.chance(0.6),
        nodesetSize,
        policies: [durability],
        rules: [{ durability, minNodesetSize, minZones: 0 }],
      };
    },
  },
  edits: {
    about:
      'several logs live on different servers, while an operator adds, removes, renames and relocates ' +
      'servers, and changes the policy',
    servers: [4, 7],
    logs: 3,
    segments: [1, 1],
    appends: [1, 1],
    weather: CALM,
    budget: {},
    snapshots: ['off', 'off', 'off', 'off', 'required', 'best-effort'],
    disasters: ['lost'],
    aim: (_, rng) => ({ editedSteps: rng.between(3, 9), logs: 3, zones: rng.between(2, 3) }),
  },
  relocations: {
    about: 'a server moves to another zone, and only a loglet that is then lost records the move',
    servers: [3, 4],
    logs: 1,
    segments: [1, 1],
    appends: [1, 1],
    weather: CALM,
    budget: {},
    snapshots: ['off'],
    disasters: ['lost'],
    aim: (_, rng) => ({
      editedSteps: rng.between(2, 3),
      relocations: true,
      zones: 2,
      nodesetSize: 3,
      policies: [{ kind: 'all' }],
      rules: [{ durability: { kind: 'all' }, minNodesetSize: 2, minZones: 2 }],
    }),
  },
  advice: {
    about: 'the operator types what `assess` proposes, and nothing else, until nothing is proposed',
    servers: [3, 6],
    logs: 2,
    segments: [1, 4],
    appends: [3, 8],
    weather: CALM,
    budget: { kills: 2, wipes: 1, clientKills: 1, rottenEntries: 1 },
    snapshots: ['off', 'off', 'required', 'best-effort'],
    disasters: ['none', 'lost', 'lost, old register restored'],
    wiped: 2,
    changes: { returns: true },
    aim: (_, rng) => ({ advised: true, repositoryGone: rng.chance(0.2) }),
  },
};
