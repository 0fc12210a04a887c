import { PortError } from '../../../core/errors.ts';
import { epochAbove, guessedVersion, versionAbove } from '../../../core/restate/sets.ts';
import { FREEZE_REASON } from '../../../core/restate/standby/standby.ts';
import { EPOCH_PREFIX } from '../../../core/restate/values.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { RestateContext } from '../context.ts';
import { decodeEpoch, requireDecoded } from '../format/decode.ts';
import { encodeEpoch } from '../format/encode.ts';

const REFRESH_S = 3_600;
const PARTITIONS_AT_A_TIME = 32;

/**
 * Keeps the standby's epochs and replica sets above production's, which the replayed records announce. A
 * recovery of production can raise those past the standby's. The nodes would then adopt production's
 * placement, and would ignore a leader of their own. With `unfreezes`, this also allows elections. Returns
 * whether it changed a register.
 */
export async function raiseEpochs(
  { cluster, clock }: RestateContext,
  { unfreezes }: { readonly unfreezes: boolean },
): Promise<boolean> {
  const [partitions, replicas] = await Promise.all([cluster.partitions(), cluster.replicas()]);
  if (!partitions?.length || replicas === undefined)
    throw new PortError('unavailable', {
      subject: 'read the epochs',
      message: 'no node reports the partitions',
    });
  const guessed = guessedVersion(Math.floor(clock.now() / 1_000));
  const changed = await TaskPool.each(partitions, PARTITIONS_AT_A_TIME, async ({ partitionId, ...seen }) => {
    const key = `${EPOCH_PREFIX}${partitionId}`;
    const { bytes = new Uint8Array(), version: expected } = (await cluster.registers.get(key)) ?? {};
    const { freeze, ...stored } = requireDecoded(key, decodeEpoch(partitionId, bytes));
    // Production's versions may also have come from the clock, and a node stops if two replica sets share a
    // version.
    const isOvertaken = Math.max(seen.currentVersion, guessed - REFRESH_S) > stored.currentVersion;
    if (freeze !== FREEZE_REASON || !(unfreezes || isOvertaken)) return false;
    const applied = replicas.flatMap((one) => (one.partitionId === partitionId && one.leaderEpoch) || []);
    const version = versionAbove(Math.max(stored.version, seen.currentVersion), guessed);
    const epoch = epochAbove([stored.epoch, seen.leaderEpoch, ...applied], guessed);
    const raised = { ...stored, version, currentVersion: version, epoch, ...(!unfreezes && { freeze }) };
    const value = { version, bytes: encodeEpoch(raised, BigInt(clock.now()), bytes) };
    if ((await cluster.registers.compareAndSet(key, expected, value)).outcome === 'installed') return true;
    throw new PortError('conflict', { subject: `restate ${key}`, message: 'it was changed concurrently' });
  });
  return changed.includes(true);
}
