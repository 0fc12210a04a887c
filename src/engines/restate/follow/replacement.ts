import { isFailure } from '../../../core/errors.ts';
import { describePromotion } from '../../../core/findings/restate/checks/standby.ts';
import { type Promotion, readPromotion } from '../../../repository/restate/bases/promotions.ts';
import { rest } from '../../../system/retry.ts';
import type { RestateConnection } from '../../connection.ts';
import type { Alarms } from '../../follow/alarms.ts';
import { cachedNodes } from '../observe/identity.ts';

type ReplacementWatch = Pick<RestateConnection, 'config' | 'cluster' | 'backups' | 'clock'> & {
  readonly alarms: Alarms;
};

const CHECK_MS = 5_000;

/**
 * Runs the tasks of a follower until a standby replaces its cluster. The new cluster writes under another
 * fingerprint, but it inherits the old backups, which the old follower would continue to prune. The process
 * stays up, so that its alarm remains visible.
 */
export async function runUntilReplaced(
  deps: ReplacementWatch,
  signal: AbortSignal,
  runTasks: (signal: AbortSignal) => Promise<unknown>,
): Promise<void> {
  const ended = new AbortController();
  const either = AbortSignal.any([signal, ended.signal]);
  const check = async (): Promise<void> => {
    const promotion = await findPromotion(deps);
    if (promotion === undefined) return;
    deps.alarms.raise('replaced', null, `${describePromotion(promotion)} This follower has stopped writing.`);
    ended.abort();
  };
  const watch = async (): Promise<void> => {
    while (!either.aborted) {
      await rest(deps.clock, CHECK_MS, either);
      if (!either.aborted) await check();
    }
  };
  await check();
  if (!ended.signal.aborted) await Promise.all([runTasks(either).finally(() => ended.abort()), watch()]);
  while (!signal.aborted) await rest(deps.clock, CHECK_MS, signal);
}

/** The other tasks report a repository that cannot be read. */
async function findPromotion({ config, cluster, backups }: ReplacementWatch): Promise<Promotion | undefined> {
  try {
    const fingerprint =
      config.cluster.fingerprint ?? (await cluster.observe()).map(cachedNodes).find(Boolean)?.fingerprint;
    return backups && fingerprint ? await readPromotion(backups.repository, fingerprint) : undefined;
  } catch (error) {
    if (isFailure(error)) return undefined;
    throw error;
  }
}
