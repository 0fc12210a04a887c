import { Rng } from '../../../sim/rng.ts';
import { Site } from '../../site.ts';
import type { BackupWorld } from '../../world.ts';
import { type Estate, Generation } from './estate.ts';
import { deriveSigningKey } from './keys.ts';
import { ObjectStore } from './objectStore.ts';
import { Access } from './product.ts';
import { work } from './routine.ts';
import { checkRules } from './rules.ts';
import { chooseScript, DESTRUCTIVE, type Script, STEPS } from './scripts.ts';
import { NAME } from './successions.ts';

/** Starts production on an empty repository. */
export async function openEstate(
  world: BackupWorld,
  { isSigned, hasLocks }: Omit<Script, 'steps'>,
): Promise<Estate> {
  const { seed, scheduler } = world;
  const keys = isSigned ? { trusted: [deriveSigningKey(`${seed}/0`)], identity: 1 } : undefined;
  const access = new Access(new ObjectStore(scheduler, hasLocks), keys);
  world.note(
    `repository ${isSigned ? 'with' : 'without'} keys, ${hasLocks ? 'with' : 'without'} Object Lock`,
  );
  await access.initialize(scheduler.now);
  const site = new Site(world, access as never);
  site.name = NAME;
  await site.createLogs();
  return {
    world,
    access,
    sampler: new Rng(seed, 'samples'),
    production: new Generation(site),
    former: [],
    copy: undefined,
    backups: [],
    staleKeys: [],
    step: 'the first backup',
    isOver: false,
  };
}

/** Runs a history of restores, maintenance and accidents on one repository, and checks the rules after each step. */
export async function runGenerations(world: BackupWorld): Promise<void> {
  const { steps, ...repository } = chooseScript(world);
  const estate = await openEstate(world, repository);
  await work(estate);
  for (const [index, name] of steps.entries()) {
    if (estate.isOver) return;
    estate.step = `step ${index + 1} (${name})`;
    world.story.tell(() => `== ${estate.step}`);
    await STEPS[name](estate);
    world.story.tell(() => `== checks of ${estate.step}`);
    if (!estate.isOver) await checkRules(estate, DESTRUCTIVE.test(name) || index === steps.length - 1);
  }
}
