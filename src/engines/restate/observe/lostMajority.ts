import { largest } from '../../../core/compare.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import { type LostMajority, listMissingMajority } from '../../../core/restate/nodes/lostMajority.ts';
import { rebuildSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import type { RebuiltLog } from '../../../core/restate/rebuild/rebuiltLog.ts';
import type { SetEvidence } from '../../../core/restate/rebuild/setEvidence.ts';
import { MAX_LAG_MS } from '../../../core/restate/restore/archiveReport.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { describeFollowedArchive } from '../archive/summary.ts';
import type { RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { orUnreadable } from './backedUp.ts';

const LOGS_AT_A_TIME = 8;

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
  const times = await TaskPool.each(rebuilt.logs, LOGS_AT_A_TIME, async (log) => {
    const archivedTo = history.logs.find(({ logId }) => logId === String(log.logId))?.to ?? 1n;
    const time = await attempt(() => dateLastRecord(cluster, evidence, log, isIntact ? archivedTo : 1n));
    return isPortError(time) ? Infinity : time;
  });
  const isCurrent = times.every((time) => time <= range.until + MAX_LAG_MS);
  return isCurrent ? { missing, archivedUntil: range.until } : { missing };
}

/**
 * Returns the time of the newest acknowledged record from the LSN `from` on that a surviving node holds, or 0 if
 * there is none. Throws `PortError` if a node does not serve that record, as it does not until it has joined.
 */
async function dateLastRecord(
  cluster: RestateCluster,
  { stored }: SetEvidence,
  { segments }: RebuiltLog,
  from: bigint,
): Promise<number> {
  let newest = 0;
  for (const { segment, observed } of segments.toReversed()) {
    if (segment.kind !== 'replicated' || observed === undefined) continue;
    const { logletId, base } = segment;
    const range = { logletId, from: largest(from - base + 1n, 1n), to: observed.bounds.told - 1n };
    if (range.to < range.from) continue;
    for (const [address, copies] of stored) {
      if (!copies.some((copy) => copy.logletId === logletId && copy.localTail > range.from)) continue;
      const held = (await cluster.digest(address, range)).findLast(({ state }) => state === 'exists');
      if (held === undefined) continue;
      const { records } = await cluster.records.read(address, { logletId, from: held.to, to: held.to });
      newest = Math.max(newest, records[0]?.createdAt ?? Infinity);
    }
    if (newest > 0) break;
  }
  return newest;
}
