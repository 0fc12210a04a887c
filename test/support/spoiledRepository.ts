import { readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { succeeds } from '../../src/system/durableFile.ts';
import type { DataFollowerProcess } from './restate/dataFollower.ts';
import { eventually } from './restate.ts';
import { SeededRandom } from './seededRandom.ts';

/** The flags with which one check of a small repository reads every object. */
export const CHECK_EVERYTHING = [
  '--verify-every',
  '1s',
  '--verify-budget',
  '100000000',
  '--metrics-port',
  '0',
];

const ACCIDENTS = ['remove', 'flip a bit of', 'truncate', 'hide'] as const;
export type Accident = (typeof ACCIDENTS)[number];

/** Removes, damages and hides the objects of a file repository. */
export class Spoiler {
  readonly #root: string;
  readonly #random: SeededRandom;
  readonly #hidden: string[] = [];

  constructor(root: string, seed: number) {
    this.#root = root;
    this.#random = new SeededRandom(seed);
  }

  async list(pattern: RegExp): Promise<string[]> {
    const entries = await readdir(this.#root, { recursive: true, withFileTypes: true });
    const files = entries.filter((entry) => entry.isFile());
    const keys = files.map((file) => relative(this.#root, join(file.parentPath, file.name)));
    return keys.filter((key) => pattern.test(key) && !key.endsWith('.hidden')).sort();
  }

  /**
   * Chooses the kind of object first, so that the many small objects do not crowd out the few important ones.
   */
  async strike(kinds: readonly RegExp[]): Promise<string[]> {
    const done: string[] = [];
    for (let left = 1 + this.#random.below(3); left > 0; left -= 1) {
      const keys = await this.list(this.#pick(kinds) as RegExp);
      const key = this.#random.below(2) === 0 ? keys.at(-1) : this.#pick(keys);
      const accident = this.#pick(ACCIDENTS) as Accident;
      // The follower may have deleted the object meanwhile.
      if (key !== undefined && (await succeeds(this.spoil(key, accident)))) done.push(`${accident} ${key}`);
    }
    return done;
  }

  async spoil(key: string, accident: Accident): Promise<void> {
    const file = join(this.#root, key);
    if (accident === 'remove') return await rm(file);
    if (accident === 'hide') {
      await rename(file, `${file}.hidden`);
      return void this.#hidden.push(file);
    }
    const bytes = await readFile(file);
    const at = this.#random.below(Math.max(1, bytes.length));
    if (accident === 'flip a bit of' && bytes.length > 0) bytes.writeUInt8(bytes.readUInt8(at) ^ 4, at);
    await writeFile(file, accident === 'truncate' ? bytes.subarray(0, at) : bytes);
  }

  /** Brings the hidden objects back, even over their replacements. */
  async reveal(): Promise<void> {
    for (const file of this.#hidden.splice(0)) await succeeds(rename(`${file}.hidden`, file));
  }

  #pick<T>(items: readonly T[]): T | undefined {
    return items[this.#random.below(Math.max(1, items.length))];
  }
}

/** Waits for one whole check that begins after this call. */
export async function awaitCheck(follower: DataFollowerProcess): Promise<void> {
  const wanted = (await follower.metric('verify_checks_total')) + 2;
  await eventually('a check', async () => (await follower.metric('verify_checks_total')) >= wanted);
}

export function countAlarms(follower: DataFollowerProcess): number {
  return follower.seen('alarm').filter(({ kind }) => kind === 'backupDamaged').length;
}

/** Waits until a whole check has found the newest backup intact. */
export async function awaitRepair(
  follower: DataFollowerProcess,
  accidents: readonly string[],
): Promise<void> {
  const checksBefore = await follower.metric('verify_checks_total');
  await eventually('the repair', async () => {
    const alarms = countAlarms(follower);
    if ((await follower.metric('backed_up')) !== 1) return false;
    await awaitCheck(follower);
    return countAlarms(follower) === alarms && (await follower.metric('backed_up')) === 1;
  }).catch(async (cause) => {
    const checks = (await follower.metric('verify_checks_total')) - checksBefore;
    const events = JSON.stringify(['alarm', 'base', 'restorePoint'].flatMap((name) => follower.seen(name)));
    throw new Error(`no repair in ${checks} checks after ${accidents}: ${events}`, { cause });
  });
}

/**
 * Spoils objects under a running follower. After one check, either the follower has raised an alarm, or
 * `mustRestore` passes. After an alarm it must pass once the alarm has cleared, because the cluster can still
 * supply everything. Returns whether there was an alarm.
 */
export async function playRound(
  follower: DataFollowerProcess,
  spoil: () => Promise<string[]>,
  mustRestore: (accidents: string) => Promise<void>,
): Promise<boolean> {
  const alarms = countAlarms(follower);
  const accidents = await spoil();
  await awaitCheck(follower);
  const hasAlarm = countAlarms(follower) > alarms;
  if (hasAlarm) await awaitRepair(follower, accidents);
  if (process.env.SPOIL_ROUNDS !== undefined) console.log(hasAlarm ? 'alarm' : 'no alarm', accidents);
  await mustRestore(
    `${hasAlarm ? 'after the repair of' : 'without an alarm after'}: ${accidents.join(', ')}`,
  );
  return hasAlarm;
}

/** `SPOIL_SEED` and `SPOIL_ROUNDS` choose other accidents, and more of them. */
export function readSchedule(rounds: number): { readonly seed: number; readonly rounds: number } {
  return { seed: Number(process.env.SPOIL_SEED ?? 1), rounds: Number(process.env.SPOIL_ROUNDS ?? rounds) };
}
