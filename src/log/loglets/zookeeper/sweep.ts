import { chunked } from '../../../core/compare.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import type { LogId, Position } from '../../../core/ids.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { bucketOf, Chunks, type Session } from './chunks.ts';
import type { Znodes } from './znodes.ts';

const DELETES_PER_TRANSACTION = 1_000;
const BUCKETS_AT_A_TIME = 4;

/**
 * Deletes the znodes of a log that its records no longer refer to: trimmed chunks, and everything that
 * belonged to a dropped loglet. It runs after every trim and drop, so it also finishes an earlier sweep that
 * was interrupted.
 */
export async function sweep(znodes: Znodes, logId: LogId): Promise<void> {
  const { session } = znodes;
  // A copy's znode is created together with its record, so a copy that is listed first and then has no record
  // was dropped.
  for (const copy of await znodes.listCopies(logId)) {
    const stored = await attempt(() => znodes.readLoglet(copy.logletId), 'corrupt');
    if (isPortError(stored)) continue;
    const path = znodes.copyPath(copy);
    if (stored?.value.copy !== copy.copy) await deleteCopy(session, path);
    else if (stored.value.firstHeld > stored.value.start)
      await deleteBelow(session, path, stored.value.firstHeld);
  }
}

async function deleteBelow(session: Session, copyPath: string, firstHeld: Position): Promise<void> {
  const chunks = new Chunks(session, copyPath);
  const names = (await session.children(copyPath)) ?? [];
  const buckets = names.flatMap((name) => (/^\d+$/.test(name) ? BigInt(name) : []));
  const affected = buckets.filter((bucket) => bucket <= bucketOf(firstHeld));
  await TaskPool.each(affected, BUCKETS_AT_A_TIME, async (bucket) => {
    const all = await chunks.list(bucket);
    const trimmed = all.filter(({ to }) => to <= firstHeld);
    // Parts are deleted before their chunk, because only the chunk refers to them.
    const paths = trimmed.flatMap((chunk) => [...chunks.partPaths(chunk), chunk.path]);
    const isEmptied = trimmed.length === all.length && bucket < bucketOf(firstHeld);
    await deleteAll(session, isEmptied ? [...paths, chunks.bucketPath(bucket)] : paths);
  });
}

async function deleteCopy(session: Session, copyPath: string): Promise<void> {
  await TaskPool.each((await session.children(copyPath)) ?? [], BUCKETS_AT_A_TIME, async (name) => {
    const parent = `${copyPath}/${name}`;
    const children = (await session.children(parent)) ?? [];
    await deleteAll(session, [...children.map((child) => `${parent}/${child}`), parent]);
  });
  await deleteAll(session, [copyPath]);
}

/**
 * Deletes the znodes in order. If another sweep deletes one of them first, the others are deleted one by one.
 */
async function deleteAll(session: Session, paths: readonly string[]): Promise<void> {
  for (const group of chunked(paths, DELETES_PER_TRANSACTION)) {
    const deletes = group.map((path) => ({ type: 'delete', path }) as const);
    if (!(await session.multi(deletes)).ok) await Promise.all(deletes.map((one) => session.multi([one])));
  }
}
