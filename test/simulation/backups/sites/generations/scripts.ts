import type { BackupWorld } from '../../world.ts';
import { deleteFolders, expireObjects, rotBeforeMerge, rotObject } from './accidents.ts';
import type { Estate, Generation, Step } from './estate.ts';
import {
  appendOnly,
  archive,
  merge,
  namePoint,
  prune,
  rotateIdentity,
  rotateKey,
  storeMoreSmallObjects,
  storeSmallObjects,
  trim,
  waitDays,
  work,
} from './routine.ts';
import { changeSite, finishCopies, loseProduction, makeCopy } from './successions.ts';

function inTurn(...steps: Step[]): Step {
  return async (estate) => {
    for (const step of steps) if (!estate.isOver) await step(estate);
  };
}

function onCopy(step: (estate: Estate, copy: Generation) => Promise<unknown>): Step {
  return async (estate) => {
    if (estate.copy === undefined) await makeCopy(estate);
    if (!estate.isOver) await step(estate, estate.copy);
  };
}

const archiveProduction: Step = (estate) => archive(estate, estate.production);

export const STEPS = {
  work,
  append: appendOnly,
  'kill the follower': inTurn(appendOnly, (estate) => archive(estate, estate.production, { isKilled: true })),
  'name a point': namePoint,
  trim,
  'work days later': inTurn(waitDays, work),
  prune: (estate) => prune(estate, estate.production, estate.world.rng.pick([1, 4])),
  'prune days later': inTurn(waitDays, prune),
  'store small objects': storeSmallObjects,
  'archive small objects': inTurn(storeSmallObjects, archiveProduction),
  merge: inTurn(storeMoreSmallObjects, merge),
  'rotate the key': rotateKey,
  'rotate the identity': rotateIdentity,

  restore: loseProduction,
  'restore latest': (estate) => loseProduction(estate, { to: 'latest', order: 'copy first' }),
  'restore the earliest time': (estate) => loseProduction(estate, { to: 'earliest' }),
  'restore without finishing': (estate) => loseProduction(estate, { to: 'latest', order: 'unfinished' }),
  'change the site': changeSite,
  'fail over': (estate) => changeSite(estate, { to: 'latest', order: 'append first' }),
  'fail back': (estate) => changeSite(estate, { to: 'latest', order: 'copy first' }),
  'finish the copies': finishCopies,

  'make a copy': makeCopy,
  'make a copy without finishing': (estate) => makeCopy(estate, { to: 'latest', order: 'unfinished' }),
  'name a point of the copy': onCopy(namePoint),
  'trim the copy': onCopy(trim),
  'prune the copy days later': onCopy((estate, copy) => inTurn(waitDays, () => prune(estate, copy))(estate)),

  'delete folders': deleteFolders,
  'delete folders under the follower': (estate) => deleteFolders(estate, 'follower'),
  'expire objects': expireObjects,
  'rot an object': rotObject,
  'rot an object before a merge': rotBeforeMerge,
} satisfies Record<string, Step>;

export type StepName = keyof typeof STEPS;

/** After these steps, the checks restore every retained backup instead of a sample. */
export const DESTRUCTIVE = /^(prune|merge|rotate the key)/;

export interface Script {
  readonly steps: readonly StepName[];
  readonly isSigned: boolean;
  readonly hasLocks: boolean;
}

/** Independent draws rarely reach these histories, so some seeds consist of one. The seed decides the rest. */
const SEQUENCES: Readonly<Record<number, Partial<Script>>> = {
  1: { steps: ['fail over', 'fail back', 'name a point', 'trim', 'prune days later'] },
  3: { steps: ['work', 'restore latest', 'restore the earliest time', 'rotate the key'], isSigned: true },
  5: { steps: ['restore latest', 'restore latest', 'delete folders under the follower'], hasLocks: false },
  7: { steps: ['store small objects', 'rot an object before a merge'] },
  9: {
    steps: ['archive small objects', 'make a copy without finishing', 'merge', 'finish the copies'],
    hasLocks: false,
  },
  11: { steps: ['restore without finishing', 'restore latest', 'prune days later'] },
  13: { steps: ['rotate the key', 'work', 'rotate the identity', 'work'], isSigned: true },
  15: { steps: ['work', 'rot an object', 'restore latest', 'prune days later'], hasLocks: true },
  17: {
    steps: [
      'restore without finishing',
      'trim',
      'prune days later',
      'restore',
      'name a point',
      'trim',
      'prune days later',
    ],
  },
  19: {
    steps: [
      'make a copy without finishing',
      'name a point of the copy',
      'trim',
      'work days later',
      'prune days later',
    ],
  },
  21: { steps: ['restore', 'work days later', 'restore', 'expire objects', 'restore'] },
  23: {
    steps: [
      'archive small objects',
      'restore',
      'store small objects',
      'name a point',
      'merge',
      'prune days later',
    ],
  },
};
const SEQUENCE_EVERY = 25;

/** Small objects are expensive to simulate, so only the sequences store them. */
const DRAWN: readonly StepName[] = [
  'work',
  'append',
  'name a point',
  'name a point',
  'trim',
  'trim',
  'work days later',
  'prune',
  'prune days later',
  'prune days later',
  'rotate the key',
  'rotate the key',
  'rotate the identity',
  'restore',
  'restore',
  'restore',
  'change the site',
  'change the site',
  'finish the copies',
  'make a copy',
  'name a point of the copy',
  'trim the copy',
  'prune the copy days later',
  'delete folders',
  'expire objects',
  'rot an object',
];

export function drawSteps({ rng }: BackupWorld, length: number): StepName[] {
  return Array.from({ length }, () => rng.pick(DRAWN));
}

export function chooseScript(world: BackupWorld): Script {
  const { seed, rng } = world;
  const first = rng.pick<StepName>(['restore', 'restore', 'change the site', 'make a copy']);
  return {
    isSigned: rng.chance(0.6),
    hasLocks: rng.chance(0.3),
    steps: [first, ...drawSteps(world, rng.between(3, 5))],
    ...SEQUENCES[seed % SEQUENCE_EVERY],
  };
}
