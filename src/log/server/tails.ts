import { omitUndefined } from '../../core/compare.ts';
import { isPortError } from '../../core/errors.ts';
import type { LogletId } from '../../core/ids.ts';
import type { LogletState } from '../../core/native/logletState.ts';
import type { CopyTail, Tails } from '../logServer.ts';
import type { View, Write } from './store.ts';

/** Counts a store's commits, and remembers which of them last changed each loglet. */
export class ChangedLoglets {
  readonly #changedAt = new Map<LogletId, number>();
  #commits = 0;
  /** Nothing is remembered about the commits up to this one. */
  #forgottenAt = 0;

  /** A commit's writes may be visible before it ends, so they count as changes for all of that time. */
  begin(writes: readonly Write[]): void {
    for (const write of writes) {
      if (write.write === 'loglet') this.#changedAt.set(write.record.logletId, this.#commits + 1);
      if (write.write !== 'forget') continue;
      this.#changedAt.clear();
      this.#forgottenAt = this.#commits + 1;
    }
  }

  end(): void {
    this.#commits += 1;
  }

  /** Implements `LogServer.tails`. A cursor is valid only in the process that issued it. */
  readTails(view: View, incarnation: string, logletIds: readonly LogletId[], cursor = ''): Tails {
    const [issuer, commits] = cursor.split('/');
    const since = issuer === incarnation ? Number(commits) : -1;
    const isUnchanged = (id: LogletId): boolean => (this.#changedAt.get(id) ?? this.#forgottenAt) <= since;
    return {
      cursor: `${incarnation}/${this.#commits}`,
      loglets: logletIds.flatMap((logletId) =>
        isUnchanged(logletId) ? [] : { logletId, ...readTail(view, logletId) },
      ),
    };
  }
}

function readTail(view: View, logletId: LogletId): { readonly copy?: CopyTail } {
  try {
    return toCopyTail(view.loglet(logletId));
  } catch (error) {
    if (isPortError(error, 'corrupt')) return {};
    throw error;
  }
}

/** A later copy counts toward no quorum, so it is left out. */
export function toCopyTail(
  state:
    | Pick<LogletState, 'localTail' | 'knownCommitted' | 'tailAtSeal' | 'close' | 'activatedAt' | 'later'>
    | undefined,
): { readonly copy?: CopyTail } {
  if (state === undefined || state.later === true) return {};
  const { localTail, knownCommitted, tailAtSeal, close, activatedAt } = state;
  const ends = omitUndefined({ tailAtSeal, closedAt: close?.end });
  return { copy: { localTail, knownCommitted, isActive: activatedAt !== undefined, ...ends } };
}
