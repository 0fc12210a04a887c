import { ignorePortError, isPortError, messageOf, PortError } from '../../../core/errors.ts';
import type { Chain, ChainIdentity } from '../../../core/native/chain.ts';
import type { CompareAndSetOutcome } from '../../metaStore.ts';
import type { Operation } from '../../zookeeper/operations.ts';
import { holds } from '../sameCluster.ts';
import { newReceipt, PATHS, type Receipt, type ZooKeeperRegisters } from './registers.ts';

/**
 * A transaction can be rejected although the register still holds the expected value, for example if another
 * client rewrote the same value. That is not a conflict, and a few more attempts suffice.
 */
const TRIES = 8;

/**
 *   1. Read the register's receipts, and then its value. If that is not the expected value, report a
 *      conflict.
 *   2. Send one transaction. It sets the value if the znode has the version that was read, and if the newest
 *      receipt that was read still exists. The version alone is not enough: it restarts at 0 if the znode is
 *      deleted and created again, and it can recur in an ensemble that was restored from an old copy.
 *   3. If ZooKeeper rejects the transaction, nothing was written. Start again.
 *   4. If there is no reply, look for the receipt of this version. Ours means success, and another writer's
 *      means that ours can no longer be applied. An unchanged register proves nothing, because a delayed
 *      write may still arrive.
 */
export async function compareAndSet(
  registers: ZooKeeperRegisters,
  expected: ChainIdentity | undefined,
  { chain, text }: { readonly chain: Chain; readonly text: string },
): Promise<CompareAndSetOutcome> {
  const { logId } = chain;
  const { session } = registers;
  const path = PATHS.register(logId);
  const data = Buffer.from(text);
  for (let tries = 0; tries < TRIES; tries += 1) {
    await session.sync();
    const [hasOwner, receipts] = await Promise.all([
      registers.checkOwner(chain.clusterId),
      registers.receipts(logId),
    ]);
    const stored = await registers.read(logId);
    const current =
      expected === undefined ? registers.decodeIntact(logId, stored) : registers.decode(logId, stored);
    if (!holds(current, expected)) return { outcome: 'conflict', current };
    if (!hasOwner || (stored === undefined && tries > 0))
      await prepare(() => registers.claim(chain.clusterId));
    if (!hasOwner) continue;

    const receipt = newReceipt(stored === undefined ? 0 : stored.version + 1);
    const operations: Operation[] = [];
    if (stored === undefined) operations.push({ type: 'create', path, data });
    else {
      const guard = receipts.at(-1);
      if (guard === undefined) {
        // Another program created this znode, or deleted its children.
        await prepare(() => session.create(PATHS.receipt(logId, newReceipt(stored.version))));
        continue;
      }
      if (current !== undefined && guard.version === stored.version)
        await prepare(() => completeHistory(registers, guard, current));
      operations.push(
        { type: 'check', path: PATHS.receipt(logId, guard) },
        { type: 'set', path, data, version: stored.version },
        ...registers.prune(receipts, chain),
      );
    }
    operations.push(
      { type: 'create', path: PATHS.receipt(logId, receipt) },
      // This lets a follower detect a change of any register with one request.
      { type: 'set', path: PATHS.logs, data: new Uint8Array() },
    );
    if (!(await send(registers, operations, chain, receipt))) continue;
    // If this fails, the next writer of the register writes the copy.
    await ignorePortError(() => registers.writeCopy(receipt, chain));
    return { outcome: 'installed' };
  }
  throw new PortError('unavailable', {
    subject: `zookeeper compareAndSet ${logId}`,
    message: `the register was rewritten concurrently ${TRIES} times`,
  });
}

/** Returns whether the transaction was applied. Throws `outcomeUnknown` if that cannot be determined. */
async function send(
  registers: ZooKeeperRegisters,
  operations: readonly Operation[],
  { logId }: Chain,
  ours: Receipt,
): Promise<boolean> {
  try {
    return (await registers.session.multi(operations)).ok;
  } catch (error) {
    if (!isPortError(error, 'outcomeUnknown')) throw error;
    const receipts = await ignorePortError(async () => {
      await registers.session.sync();
      return await registers.receipts(logId);
    });
    const rivals = receipts?.filter(({ version }) => version === ours.version) ?? [];
    if (rivals.length === 0) throw error;
    return rivals.some(({ name }) => name === ours.name);
  }
}

/** Adds the current value to the history, if its writer crashed before doing so. */
async function completeHistory(
  registers: ZooKeeperRegisters,
  receipt: Receipt,
  current: Chain,
): Promise<void> {
  const stat = await registers.session.stat(PATHS.receipt(current.logId, receipt));
  if (stat?.dataLength === 0) await registers.writeCopy(receipt, current);
}

/**
 * Runs a write that changes no register. Even without a reply, the caller's own operation has had no effect.
 */
export async function prepare<T>(write: () => Promise<T>): Promise<T> {
  try {
    return await write();
  } catch (cause) {
    if (!isPortError(cause, 'outcomeUnknown')) throw cause;
    const message = `a preparatory request got no reply (${messageOf(cause.cause ?? cause)}). No register was changed`;
    throw new PortError('unavailable', { subject: cause.subject, message, cause });
  }
}
