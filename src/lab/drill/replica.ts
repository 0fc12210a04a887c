import { DrError, isFailure } from '../../core/errors.ts';
import type { LogId, Position } from '../../core/ids.ts';
import { plural } from '../../core/text.ts';
import { type Connection, openLog } from '../../engines/native/connection.ts';
import { ReaderDiverged } from '../../log/client/reader/cursorCheck.ts';
import type { CursorEntry, LogReader } from '../../log/client/reader/logReader.ts';
import { toArray } from '../../system/concurrency.ts';

const POLL_MS = 50;

/** Applies a log's entries until the signal is aborted, or until the disaster makes a read fail. */
export async function runReplica(
  connection: Connection,
  logId: LogId,
  signal: AbortSignal,
): Promise<CursorEntry[]> {
  const reader = openLog(connection, logId).reader();
  const applied: CursorEntry[] = [];
  try {
    while (!signal.aborted) {
      for await (const entries of reader.readAvailable({ after: applied.at(-1)?.cursor }))
        applied.push(...entries);
      await connection.cluster.clock.sleep(POLL_MS);
    }
  } catch (error) {
    if (!isFailure(error)) throw error;
  }
  return applied;
}

/**
 * Restarts a replica on the recovered cluster, and describes the result. Throws unless its reader reports the first
 * position that differs from a new replica, and can then continue after its last surviving entry.
 */
export async function checkReplica(
  connection: Connection,
  logId: LogId,
  applied: readonly CursorEntry[],
): Promise<string> {
  const reader = openLog(connection, logId).reader();
  const current = new Map((await toArray(reader.readWhole())).flat().map((one) => [one.position, one.crc]));
  const differs = applied.find(({ position, crc }) => current.get(position) !== crc)?.position;
  const surviving = applied.filter(({ position }) => differs === undefined || position < differs);
  await assertReported(reader, applied, differs);
  await assertReported(reader, surviving, undefined);
  return differs === undefined
    ? `it continues after ${plural(applied.length, 'entry')}, none of which was lost`
    : `its reader reported that its entries differ from position ${differs} on`;
}

async function assertReported(
  reader: LogReader,
  applied: readonly CursorEntry[],
  expected: Position | undefined,
): Promise<void> {
  let reported: Position | undefined;
  try {
    await toArray(reader.readWhole({ after: applied.at(-1)?.cursor }));
  } catch (error) {
    if (!(error instanceof ReaderDiverged)) throw error;
    reported = error.position;
  }
  if (reported === expected) return;
  const describe = (position: Position | undefined) =>
    position === undefined ? 'no difference' : `a difference at position ${position}`;
  throw new DrError('E_VERIFY_FAILED', {
    message: `The reader of a restarted replica reported ${describe(reported)}, but a comparison with the log shows ${describe(expected)}.`,
  });
}
