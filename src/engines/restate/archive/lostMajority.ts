import { largest } from '../../../core/compare.ts';
import { attempt, ignorePortError, isPortError } from '../../../core/errors.ts';
import { type LostMajority, listMissingMajority } from '../../../core/restate/nodes/lostMajority.ts';
import { type RebuiltSet, rebuildSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import type { RebuiltLog } from '../../../core/restate/rebuild/rebuiltLog.ts';
import type { SetEvidence } from '../../../core/restate/rebuild/setEvidence.ts';
import { MAX_LAG_MS } from '../../../core/restate/restore/archiveReport.ts';
import {
  coversEveryLog,
  findSurvivors,
  mayRebuildKeepMore,
  type Survivors,
  withObstacle,
} from '../../../core/restate/restore/survivingRecords.ts';
import { hasLogs } from '../../../core/restate/sets.ts';
import { NODES } from '../../../core/restate/values.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { detectStoreKind } from '../nodes/storeKind.ts';
import { orUnreadable } from '../observe/backedUp.ts';
import { describeFollowedArchive } from './summary.ts';
import { readNewestHeld, surveySurvivors } from './survivors.ts';

const LOGS_AT_A_TIME = 8;
/** Even a working follower leaves about this much work unarchived, so losing it is no reason for a rebuild. */
const FOLLOWER_DELAY_MS = 5_000;

/** Finds out whether the logs need missing nodes, and whether the archive could replace them. Changes nothing. */
export async function observeLostMajority(
  context: RestateContext,
  evidence: SetEvidence,
): Promise<LostMajority | undefined> {
  const rebuilt = rebuildSet(evidence);
  const missing = listMissingMajority(rebuilt, evidence);
  return missing.length === 0 ? undefined : await compareWithArchive(context, evidence, rebuilt, missing);
}

/** Finds the records that the reachable nodes hold beyond the archive. */
export async function compareWithArchive(
  { cluster, backups, clock }: RestateContext,
  evidence: SetEvidence,
  rebuilt: RebuiltSet,
  missing: readonly string[],
): Promise<LostMajority> {
  if (backups === undefined || rebuilt.identity === undefined) return { missing };
  const archive = new RecordArchive(backups.repository, rebuilt.identity.fingerprint);
  const { value: report } = await orUnreadable(() => describeFollowedArchive(archive, clock.now()));
  const [history, range] = [report?.histories.at(-1), report?.restorable.at(-1)];
  const isRestorable = history !== undefined && range?.history === history.number;
  // Only in an intact archive do the records of the history lead up to the end of the range.
  const isIntact = isRestorable && range.until >= (history.completeUntil ?? Infinity);
  const archivedTo = new Map(isIntact ? history.logs.map(({ logId, to }) => [Number(logId), to]) : []);
  const survivors = findSurvivors(evidence);
  const found = survivors && (await ignorePortError(() => surveySurvivors(cluster, survivors, archivedTo)));
  if (survivors === undefined || found === undefined) return { missing };
  const canRead = survivors.waiting.length === 0 || (await canCreateStore(cluster, evidence, survivors));
  const obstacle = !isIntact ? 'unarchived' : canRead ? undefined : 'unjoined';
  const records = { survivors, logs: obstacle ? found.map((log) => withObstacle(log, obstacle)) : found };
  if (!isRestorable) return { missing, records };
  const isComplete = records.logs.every(({ obstacle }) => obstacle === undefined);
  const advised = { missing, records, archivedUntil: range.until };
  // The records of a waiting node cannot be dated, so only their positions can decide.
  if (survivors.waiting.length > 0) {
    const keepsAsMuch = coversEveryLog(survivors) && !mayRebuildKeepMore(survivors, records.logs);
    return keepsAsMuch ? advised : { missing, records };
  }
  const times = await TaskPool.each(rebuilt.logs, LOGS_AT_A_TIME, (log) =>
    ignorePortError(() => findNewestTime(cluster, evidence, log, archivedTo.get(log.logId) ?? 1n)),
  );
  const laterMs = Math.max(...times.map((time) => time ?? Infinity)) - range.until;
  return laterMs <= (isComplete ? MAX_LAG_MS : FOLLOWER_DELAY_MS) ? advised : { missing, records };
}

/**
 * Whether waiting survivors can be given a temporary metadata store. A working store is never replaced, and the
 * metadata in a bucket can be written only through a node that has joined.
 */
async function canCreateStore(
  { registers }: RestateCluster,
  { observed, sets }: SetEvidence,
  { reachable }: Survivors,
): Promise<boolean> {
  const kind = detectStoreKind(registers);
  const isWorking = sets.some((set) => set.source === 'store' && hasLogs(set));
  if (isWorking || kind === 'object-store') return false;
  if (kind === 'etcd') return !isPortError(await attempt(() => registers.get(NODES)));
  const addresses = [...reachable.values()];
  return observed.some(
    ({ address, ident }) => addresses.includes(address) && ident?.roles.includes('metadata-server'),
  );
}

/**
 * Returns the time of the last acknowledged record that a surviving node holds from the LSN `from` on, or 0. Throws
 * `PortError` if a node does not serve its records.
 */
async function findNewestTime(
  cluster: RestateCluster,
  { stored }: SetEvidence,
  { segments }: RebuiltLog,
  from: bigint,
): Promise<number> {
  let newest = 0;
  for (const { segment, observed, end } of segments) {
    if (segment.kind !== 'replicated' || observed === undefined) continue;
    const { logletId, base } = segment;
    const to = end === undefined ? observed.bounds.told - 1n : end - base;
    const range = { logletId, from: largest(from - base + 1n, 1n), to };
    if (range.to < range.from) continue;
    for (const [address, copies] of stored) {
      if (!copies.some((copy) => copy.logletId === logletId && copy.localTail > range.from)) continue;
      newest = Math.max(newest, (await readNewestHeld(cluster, address, range))?.createdAt ?? 0);
    }
  }
  return newest;
}
