import { DrError } from '../../../core/errors.ts';
import { findExtent, type History } from '../../../core/restate/history.ts';
import type { Base } from '../../../repository/restate/bases/format.ts';
import { isTakenDuring } from '../../../repository/restate/records/moments.ts';
import { continuesBase } from '../../../repository/restate/records/restorable.ts';
import { RollbackGuard } from '../archive/rollbacks.ts';
import type { BackedUpRestate } from '../context.ts';
import { takeBase } from './base.ts';

/**
 * Takes a base, and writes it only if the record archive is still in the history `number` afterwards, and
 * continues it. `awaitArchive` returns the current history once that history is complete up to the given
 * time.
 *
 * A base must not be written before the archive has caught up with it. Otherwise a recovery could end a log
 * between the end of the archive and the end of the base, and the history would then continue with records
 * that do not match the base.
 */
export async function takeContinuedBase(
  deps: BackedUpRestate,
  { id, history: number }: { readonly id: string; readonly history: number },
  awaitArchive: (at: number) => Promise<History | undefined>,
): Promise<Base> {
  return await takeBase({ ...deps, history: number }, id, async (base) => {
    const confirm = async (): Promise<void> => {
      const history = await awaitArchive(base.at);
      if (history === undefined || !continuesBase(history, base)) throw explainMismatch(base, history);
    };
    if (!(await new RollbackGuard(deps).keepsEnds(base.logs, confirm, base.at)))
      throw new DrError('E_BAD_DATA', { message: 'A log went back in time while the base was being taken.' });
  });
}

function explainMismatch(base: Omit<Base, 'digest'>, history: History | undefined): DrError {
  if (history === undefined || !isTakenDuring(base, history))
    return new DrError('E_BAD_DATA', {
      message: 'The record archive fell behind or began a new history while the base was being taken.',
    });
  const log = base.logs.find(({ logId, from }) => (findExtent(history, logId)?.from ?? from + 1n) > from);
  if (log !== undefined && log.snapshot === undefined)
    return new DrError('E_CONFIG', {
      message:
        `The first records of log ${log.logId} are no longer available, ` +
        'so a restore needs a snapshot of its partition.',
      hint:
        'Give Restate a `worker.snapshots.destination`, ' +
        'and set `partitionSnapshots` to the same location.',
    });
  return new DrError('E_BAD_DATA', {
    message: 'The archived records do not continue the snapshots yet, because a partition is behind its log.',
  });
}
