import { asFailure, isFailure } from '../../../core/errors.ts';
import { findExtent } from '../../../core/restate/restore/history.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { waitAtMost } from '../../../system/hedge.ts';
import type { Reporter } from '../../../system/ports.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';

/** The follower may be down, or stuck at a lost record, and the cluster needs its copies in any case. */
const PATIENCE_MS = 60_000;
const READ_MS = 10_000;
const POLL_MS = 500;
/** An archive that ended longer ago has no follower. */
const ABANDONED_MS = 10 * 60_000;

type Context = Pick<RestateContext, 'backups' | 'clock'> & { readonly reporter: Reporter };

/**
 * Delays the trims of one run until the follower has archived their records. Restate's trim delay does not apply
 * to a requested trim, and after a gap in the archive every standby must be seeded again.
 */
export class TrimGuard {
  readonly #context: Context;
  #hasGivenUp = false;

  constructor(context: Context) {
    this.#context = context;
  }

  async awaitArchived(fingerprint: bigint, logId: number, lastLsn: bigint): Promise<void> {
    const { backups, clock, reporter } = this.#context;
    if (backups === undefined || this.#hasGivenUp) return;
    const archive = new RecordArchive(backups.repository, fingerprint);
    const observe = async (): Promise<'safe' | 'behind' | 'unknown'> => {
      const summary = await waitAtMost(clock, READ_MS, archive.summarize().catch(asFailure));
      if (summary === undefined || isFailure(summary)) return 'unknown';
      const newest = summary.histories.at(-1);
      if (newest === undefined || (findExtent(newest, logId)?.next ?? 0n) > lastLsn) return 'safe';
      return clock.now() - (newest.completeUntil ?? newest.start.at) < ABANDONED_MS ? 'behind' : 'unknown';
    };
    const schedule = { forMs: PATIENCE_MS, everyMs: POLL_MS };
    if ((await pollUntil(clock, schedule, observe, (state) => state !== 'behind')) === 'safe') return;
    this.#hasGivenUp = true;
    reporter.warn(
      'Trimming records that may not be archived. If the follower reports a gap, seed any standby again.',
    );
  }
}
