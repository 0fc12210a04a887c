import { DrError } from '../../../core/errors.ts';
import { hasReached, isStopped } from '../../../core/restate/standby/standby.ts';
import { findAbandonObstacle } from '../../../core/restate/standby/standbyHealth.ts';
import { CHAINS } from '../../../core/restate/values.ts';
import { readOrigin } from '../../../repository/restate/bases/origins.ts';
import { readPromotion, withdrawPromotion } from '../../../repository/restate/bases/promotions.ts';
import { retry } from '../../../system/retry.ts';
import { resumeLogs } from '../backup/barrier.ts';
import type { RestateConnection } from '../connection.ts';
import { decodeChains } from '../format/decode.ts';
import type { Standby } from './context.ts';
import { findCurrentCluster, observeStandby } from './observe.ts';
import { RETRYING, readRegister, requireState, writeState } from './state.ts';
import { writeMark } from './switchoverMark.ts';

/** The changes that give up an unfinished move, in their order. Every function here is idempotent. */

export const SEALED_FOR_GOOD =
  'The switchover has sealed production permanently, so only the standby can serve. Finish the switchover.';

export async function isProductionStopped({ cluster }: RestateConnection): Promise<boolean> {
  return isStopped(await readRegister(cluster, CHAINS, decodeChains));
}

export async function resumeProduction(production: RestateConnection): Promise<void> {
  if (!(await isProductionStopped(production))) await resumeLogs(production);
  if (await isProductionStopped(production))
    throw new DrError('E_PLAN_OUT_OF_DATE', { message: SEALED_FOR_GOOD, hint: 'Run `vlog-dr assess`.' });
}

/**
 * A promotion changes the same register before it allows elections, so only one of the two can succeed, even
 * if they run on different machines.
 */
export async function stopPromotion(
  standby: Standby,
  planned: { readonly fingerprint: string; readonly mustBeSeededAgain: boolean },
): Promise<void> {
  const { backups: _, ...withoutRepository } = standby;
  await retry(standby.clock, RETRYING, async () => {
    const state = await requireState(standby.cluster);
    const hasChanged =
      state.fingerprint !== planned.fingerprint || hasReached(state, 'final') !== planned.mustBeSeededAgain;
    const obstacle = hasChanged
      ? 'The standby has changed since the plan was made.'
      : findAbandonObstacle(await observeStandby(withoutRepository, state));
    if (obstacle !== undefined)
      throw new DrError('E_PLAN_OUT_OF_DATE', { message: obstacle, hint: 'Run `vlog-dr assess`.' });
    const change = planned.mustBeSeededAgain
      ? { outcome: 'abandoned' as const }
      : { phase: 'following' as const };
    await writeState(standby.cluster, { ...state, ...change });
  });
  await writeMark(standby, undefined);
}

/** A promotion that could not write to the repository has left its record in the snapshot destination. */
export async function withdrawRecords({ cluster, backups, partitionSnapshots }: Standby): Promise<void> {
  const { fingerprint, source } = await requireState(cluster);
  if (partitionSnapshots !== undefined) {
    const { replaces = source.fingerprint } =
      (await readOrigin(partitionSnapshots, BigInt(fingerprint))) ?? {};
    if ((await readPromotion(partitionSnapshots, replaces))?.successor === fingerprint)
      await withdrawPromotion(partitionSnapshots, fingerprint);
  }
  if (String(await findCurrentCluster(backups, BigInt(source.fingerprint))) === fingerprint)
    await withdrawPromotion(backups.repository, fingerprint);
}
