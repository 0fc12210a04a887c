import { isFailure } from '../../../core/errors.ts';
import { describePromotion } from '../../../core/findings/restate/checks/standby.ts';
import { type Promotion, readPromotion } from '../../../repository/restate/bases/promotions.ts';
import { rest } from '../../../system/retry.ts';
import type { Alarms } from '../../common/follow/alarms.ts';
import type { RestateConnection } from '../connection.ts';
import { cachedNodes } from '../observe/identity.ts';

type ReplacementWatch = Pick<RestateConnection, 'config' | 'cluster' | 'backups' | 'clock'> & {
  readonly alarms: Alarms;
};

const CHECK_MS = 5_000;
const STOPPED = 'This follower has stopped writing. It continues if the promotion is abandoned.';

/**
 * Runs the tasks of a follower until a standby replaces its cluster. The new cluster writes under another
 * fingerprint, but it inherits the old backups, which the old follower would continue to prune. The process
 * stays up, so that its alarm remains visible, and runs the tasks again if the promotion is abandoned.
 */
export async function runUntilReplaced(
  deps: ReplacementWatch,
  signal: AbortSignal,
  runTasks: (signal: AbortSignal) => Promise<unknown>,
): Promise<void> {
  const { alarms, clock } = deps;
  /** An unreadable repository changes nothing. The other tasks report it. */
  const isReplaced = async (): Promise<boolean> => {
    try {
      const promotion = await findPromotion(deps);
      if (promotion === undefined) alarms.clear(null, 'replaced');
      else alarms.raise('replaced', null, `${describePromotion(promotion)} ${STOPPED}`);
    } catch (error) {
      if (!isFailure(error)) throw error;
    }
    return alarms.has('replaced');
  };
  const runWhileCurrent = async (): Promise<void> => {
    const ended = new AbortController();
    const either = AbortSignal.any([signal, ended.signal]);
    const watch = async (): Promise<void> => {
      while (!either.aborted) {
        await rest(clock, CHECK_MS, either);
        if (!either.aborted && (await isReplaced())) ended.abort();
      }
    };
    await Promise.all([runTasks(either).finally(() => ended.abort()), watch()]);
  };
  do {
    if (!(await isReplaced())) await runWhileCurrent();
    if (!signal.aborted) await rest(clock, CHECK_MS, signal);
  } while (!signal.aborted);
}

async function findPromotion({ config, cluster, backups }: ReplacementWatch): Promise<Promotion | undefined> {
  const fingerprint =
    config.cluster.fingerprint ?? (await cluster.observe()).map(cachedNodes).find(Boolean)?.fingerprint;
  return backups && fingerprint ? await readPromotion(backups.repository, fingerprint) : undefined;
}
