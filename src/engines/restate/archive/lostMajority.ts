import type { Span } from '../../../core/archive.ts';
import { ascending, largest } from '../../../core/compare.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import { type LostMajority, listMissingMajority } from '../../../core/restate/nodes/lostMajority.ts';
import { rebuildSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import type { RebuiltLog } from '../../../core/restate/rebuild/rebuiltLog.ts';
import type { SetEvidence } from '../../../core/restate/rebuild/setEvidence.ts';
import { MAX_LAG_MS } from '../../../core/restate/restore/archiveReport.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { orUnreadable } from '../observe/backedUp.ts';
import { describeFollowedArchive } from './summary.ts';

const LOGS_AT_A_TIME = 8;
/** Even a working follower leaves about this much work unarchived, so losing it is no reason for a rebuild. */
const FOLLOWER_DELAY_MS = 5_000;

/** Finds out whether the logs need missing nodes, and whether the archive could replace them. Changes nothing. */
export async function observeLostMajority(
  { cluster, backups, clock }: RestateContext,
  evidence: SetEvidence,
): Promise<LostMajority | undefined> {
  const rebuilt = rebuildSet(evidence);
  const missing = listMissingMajority(rebuilt, evidence);
  if (missing.length === 0) return undefined;
  if (backups === undefined || rebuilt.identity === undefined) return { missing };
  const archive = new RecordArchive(backups.repository, rebuilt.identity.fingerprint);
  const { value: report } = await orUnreadable(() => describeFollowedArchive(archive, clock.now()));
  const [history, range] = [report?.histories.at(-1), report?.restorable.at(-1)];
  if (history === undefined || range?.history !== history.number) return { missing };
  // Only in an intact archive do the records of the history lead up to the end of the range.
  const isIntact = range.until >= (history.completeUntil ?? Infinity);
  const tails = await TaskPool.each(rebuilt.logs, LOGS_AT_A_TIME, async (log) => {
    const archivedTo = history.logs.find(({ logId }) => logId === String(log.logId))?.to ?? 1n;
    const tail = await attempt(() => examineTail(cluster, evidence, log, isIntact ? archivedTo : 1n));
    return isPortError(tail) ? { newest: Infinity, hasHole: true } : tail;
  });
  const laterMs = Math.max(...tails.map(({ newest }) => newest)) - range.until;
  if (laterMs <= FOLLOWER_DELAY_MS) return { missing, archivedUntil: range.until };
  if (!isIntact || tails.some(({ hasHole }) => hasHole)) return { missing, laterWork: 'incomplete' };
  return { missing, laterWork: 'complete', ...(laterMs <= MAX_LAG_MS && { archivedUntil: range.until }) };
}

/**
 * Examines the acknowledged records from the LSN `from` on. `newest` is the time of the last one that a surviving
 * node holds, or 0. `hasHole` is set if they lack an earlier one, which a restore cannot get past. Throws
 * `PortError` if a node does not serve its records, as it does not until it has joined.
 */
async function examineTail(
  cluster: RestateCluster,
  { stored }: SetEvidence,
  { segments }: RebuiltLog,
  from: bigint,
): Promise<{ readonly newest: number; readonly hasHole: boolean }> {
  const held: Span[] = [];
  let newest = 0;
  for (const { segment, observed, end } of segments) {
    if (segment.kind !== 'replicated' || observed === undefined) continue;
    const { logletId, base } = segment;
    const to = end === undefined ? observed.bounds.told - 1n : end - base;
    const range = { logletId, from: largest(from - base + 1n, 1n), to };
    if (range.to < range.from) continue;
    for (const [address, copies] of stored) {
      if (!copies.some((copy) => copy.logletId === logletId && copy.localTail > range.from)) continue;
      const own = (await cluster.digest(address, range)).filter(({ state }) => state === 'exists');
      const last = own.at(-1)?.to;
      if (last === undefined) continue;
      held.push(...own.map((one) => ({ from: base + one.from - 1n, to: base + one.to })));
      const { records } = await cluster.records.read(address, { logletId, from: last, to: last });
      newest = Math.max(newest, records[0]?.createdAt ?? Infinity);
    }
  }
  let reached = from;
  for (const span of held.sort((a, b) => ascending(a.from, b.from))) {
    if (span.from > reached) return { newest, hasHole: true };
    reached = largest(reached, span.to);
  }
  return { newest, hasHole: false };
}
