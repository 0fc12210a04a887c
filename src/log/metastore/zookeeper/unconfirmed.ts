import { encodeRegister } from '../../../core/codec/chain.ts';
import type { LogId } from '../../../core/ids.ts';
import type { Operation } from '../../zookeeper/operations.ts';
import { PATHS, type ZooKeeperRegisters } from './registers.ts';

/**
 * Undoes the last write of each register unless it is known to be committed, and returns the affected logs.
 * Use it only on a private copy of one member's data.
 *
 * A member logs a proposal before it is committed, and a server that starts on a copy applies the whole log.
 * The lost majority may have discarded such a proposal and installed another chain instead. A value that the
 * register never held must not become evidence, whereas an older value is merely stale.
 */
export async function dropUnconfirmedWrites(
  registers: ZooKeeperRegisters,
  plainBytes: number,
): Promise<LogId[]> {
  const dropped: LogId[] = [];
  for (const logId of await registers.listLogs()) {
    const [stored, receipts] = await Promise.all([registers.read(logId), registers.receipts(logId)]);
    const [last, previous] = receipts.toReversed();
    if (last === undefined || last.version !== stored?.version) continue;
    if ((await registers.session.stat(PATHS.receipt(logId, last)))?.dataLength !== 0) continue;
    const confirmed = previous && (await registers.readCopy(logId, previous));
    const path = PATHS.register(logId);
    const operations: Operation[] = (confirmed === undefined ? receipts : [last]).map((receipt) => ({
      type: 'delete',
      path: PATHS.receipt(logId, receipt),
    }));
    if (confirmed === undefined) operations.push({ type: 'delete', path });
    else
      operations.push({ type: 'set', path, data: Buffer.from(encodeRegister(logId, confirmed, plainBytes)) });
    const outcome = await registers.session.multi(operations);
    if (!outcome.ok)
      throw new Error(`cannot undo the last write of log ${logId} in a copy: ${outcome.reason}`);
    dropped.push(logId);
  }
  return dropped;
}
