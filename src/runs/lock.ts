import { readdir, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { parseJson } from '../core/codec/json.ts';
import { DrError } from '../core/errors.ts';
import { OverLimit } from '../core/limits.ts';
import { makeDirectory } from '../system/durableFile.ts';
import { createFile, errorCode } from '../system/files.ts';
import { readText } from '../system/input.ts';
import { identifySelf, isAliveIn, type ProcessIdentity } from '../system/processes.ts';

/**
 * The lock consists of numbered files. The highest-numbered file names the holder, or says that the lock is
 * free.
 *
 *   1. Read the highest number n. If a live process holds it, refuse.
 *   2. Create n+1 exclusively. Of several processes that saw n, one succeeds and the others start again.
 *   3. Check again. If a higher number exists, n was stale, so withdraw and start again.
 *   4. Only then remove the lower numbers. The highest is never removed, so a crash leaves at worst a dead
 *      holder.
 *
 * A single file that is deleted on release would not work: two processes that find a dead holder could each
 * delete the other's lock.
 */
interface Holder {
  readonly runId: string;
  readonly process: ProcessIdentity;
}

export async function acquireLock(directory: string, runId: string): Promise<{ release(): Promise<void> }> {
  await makeDirectory(directory);
  const holder: Holder = { runId, process: await identifySelf() };
  for (;;) {
    const top = await highest(directory);
    const held = await livingHolder(directory, top);
    if (held !== undefined)
      throw new DrError('E_LOCKED', {
        message:
          `Run ${held.runId} (process ${held.process.pid} on ${held.process.host}) is ` +
          'applying changes to this cluster. Nothing was done.',
        hint:
          `Wait for it to finish, or inspect it with \`vlog-dr runs show ${held.runId}\`.` +
          (held.process.host === holder.process.host
            ? ''
            : ` A process on another host cannot be checked. If it has ended, delete the directory ${directory}.`),
        context: { runId: held.runId, pid: held.process.pid, host: held.process.host },
      });
    const mine = top + 1;
    if (!(await createFile(pathOf(directory, mine), JSON.stringify(holder)))) continue;
    if ((await highest(directory)) === mine) {
      await removeBelow(directory, mine);
      return { release: () => release(directory, mine) };
    }
    await unlink(pathOf(directory, mine));
  }
}

/** The run that holds the lock, if its process is alive. */
export async function currentHolder(directory: string): Promise<string | undefined> {
  // The directory does not exist if the lock was never taken.
  const top = await highest(directory).catch(() => 0);
  return (await livingHolder(directory, top).catch(() => undefined))?.runId;
}

async function release(directory: string, mine: number): Promise<void> {
  await createFile(pathOf(directory, mine + 1), JSON.stringify({ released: true }));
  await removeBelow(directory, mine + 1);
}

async function livingHolder(directory: string, number: number): Promise<Holder | undefined> {
  if (number === 0) return undefined;
  try {
    const holder = parseJson(await readText(pathOf(directory, number))) as Partial<Holder>;
    if (holder.process === undefined || holder.runId === undefined) return undefined;
    return (await isAliveIn(directory, holder.process)) ? (holder as Holder) : undefined;
  } catch (error) {
    // If the file was removed in the meantime, a higher number exists, and the next check will find it.
    if (errorCode(error) === 'ENOENT' || error instanceof SyntaxError || error instanceof OverLimit)
      return undefined;
    throw error;
  }
}

async function highest(directory: string): Promise<number> {
  return Math.max(0, ...(await numbersIn(directory)));
}

async function removeBelow(directory: string, limit: number): Promise<void> {
  for (const number of await numbersIn(directory)) {
    if (number < limit) await unlink(pathOf(directory, number)).catch(() => undefined);
  }
}

async function numbersIn(directory: string): Promise<number[]> {
  return (await readdir(directory)).filter((name) => /^\d{12}$/.test(name)).map(Number);
}

function pathOf(directory: string, number: number): string {
  return join(directory, String(number).padStart(12, '0'));
}
