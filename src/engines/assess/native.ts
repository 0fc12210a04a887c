import type { Span } from '../../core/archive.ts';
import { omitUndefined } from '../../core/compare.ts';
import { ignorePortError } from '../../core/errors.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import { findUnrestorable } from '../../core/findings/backups.ts';
import { type Difference, reportDifferences } from '../../core/findings/differences.ts';
import type { Finding, FindingCode } from '../../core/findings/finding.ts';
import {
  estimateTotalLoss,
  findArchiveProblems,
  reportMissingMoment,
} from '../../core/findings/native/archive.ts';
import {
  adviseRestore,
  dropLogFindings,
  dropLostLogs,
} from '../../core/findings/native/checks/clusterLost.ts';
import {
  reportRecreation,
  reportUnexported,
  withReturnedServers,
  withUnopenedLogs,
} from '../../core/findings/native/checks/restores.ts';
import { isLost } from '../../core/findings/native/checks/segments.ts';
import { withRestoreStatus } from '../../core/findings/native/checks/unfinishedRestore.ts';
import type { ClusterState } from '../../core/findings/native/clusterState.ts';
import { buildReport } from '../../core/findings/native/report.ts';
import type { LogId } from '../../core/ids.ts';
import { findSegment } from '../../core/native/chain.ts';
import { listOutsideChain } from '../../core/native/outsideChain.ts';
import { judgeRestore } from '../../core/native/restoreStatus.ts';
import { findUnreadable } from '../../repository/checks/content.ts';
import { withoutKnownDamage } from '../../repository/checks/knownDamage.ts';
import { withFollowedCatalogue } from '../../repository/native/catalogue/followed.ts';
import { withCatalogue } from '../../repository/native/catalogue/store.ts';
import { LogArchive } from '../../repository/native/data/logArchive.ts';
import { withoutTruncated } from '../../repository/native/data/truncated.ts';
import type { LogletRef } from '../../repository/native/location.ts';
import { viewWithBatches } from '../../repository/native/moments/batchedEntries.ts';
import { Resolver } from '../../repository/native/resolve/resolver.ts';
import type { Cluster } from '../native/cluster.ts';
import { judge } from '../native/observe/clusterState.ts';
import { observeReturnedServers } from '../native/observe/returnedServers.ts';
import { describeLostWithSameName } from '../native/restore/lineage/sameName.ts';
import { observeOrigin, observeRecord, summarizeLogs } from '../native/restore/observeRestore.ts';
import { lastTestRestore, newestPoint } from './backups.ts';
import { WatchedReads } from './failedReads.ts';
import { measureCut, observeArchive } from './nativeArchive.ts';
import { assessData } from './nativeData.ts';
import { assessReplacement, assessRestore, findRestoredCut } from './totalLoss.ts';

interface AssessOptions {
  readonly chooseNext?: (state: ClusterState, findings: readonly Finding[]) => Assessment['next'];
  /** A follower repeats the assessment, so it reads neither other clusters' backups nor every open batch. */
  readonly isRoutine?: boolean;
  /** The comparison with the configuration, which runs meanwhile. */
  readonly differences?: Promise<readonly Difference[]> | undefined;
}

/**
 * Assesses the whole cluster, read-only. Registers and servers are queried concurrently, so a reconfiguration
 * in progress can look like a stale register or a loglet without a successor. Findings that may be transient
 * are therefore confirmed by a second observation.
 */
export async function assessNative(
  given: Cluster,
  { chooseNext = () => null, isRoutine = false, differences }: AssessOptions = {},
): Promise<Assessment> {
  const openView = isRoutine ? withCatalogue : withFollowedCatalogue;
  const reads =
    given.archive && new WatchedReads(openView(given.archive.repository, given.clock), given.clusterId);
  const cluster =
    reads && given.archive ? { ...given, archive: given.archive.withRepository(reads.view) } : given;
  const [recordBefore, first] = await Promise.all([observeRecord(cluster), judge(cluster)]);
  // If the repository records the end of a restore, the second observation finds every register of it.
  const origin = await observeOrigin(cluster, recordBefore, first);
  const isDoubtful = first.findings.some((finding) => PASSING.has(finding.code));
  const second = isDoubtful ? await judge(cluster) : first;
  const nameOf = ({ code, logId, logletId }: Finding) => [code, logId, logletId].join(' ');
  const before = new Set(first.findings.map(nameOf));
  const confirmed = second.findings.filter((one) => !PASSING.has(one.code) || before.has(nameOf(one)));
  const { repository } = cluster.archive ?? {};
  const restorable = await listRestorableLogs(cluster, second.state);
  // A restore may have begun or finished during the observation.
  const recordAfter = second.state.observation.registerReadable ? await observeRecord(cluster) : 'unknown';
  const wasRunning = typeof recordBefore === 'object' && recordBefore.stage !== 'finished';
  const record = wasRunning ? recordBefore : recordAfter;
  const status = judgeRestore({ record, origin, logs: summarizeLogs(first, second) });
  const running = status.kind === 'copying' || status.kind === 'opening';
  const stored = typeof record === 'object' ? record : undefined;
  const opened = withUnopenedLogs(second.state, adviseRestore(confirmed, restorable));
  const { state, findings: found } = withRestoreStatus(opened, status);
  const takenAt = cluster.clock.now();
  // A follower checks the sizes in a task of its own.
  const intact = isRoutine ? cluster : hideTruncated(cluster);
  const point = await newestPoint(intact.archive?.repository, cluster.clusterId, takenAt);
  const archived = await observeArchive(intact, point.restorePoint, { isRoutine });
  const isInUse = !running && state.observation.registers.length > 0;
  const [{ standings: data, heldLater }, tested, restore = [], replaced = [], sameNamed = []] =
    await Promise.all([
      assessData(intact, state, archived?.batched ?? []),
      lastTestRestore(repository, cluster.clusterId, takenAt),
      // An unreachable repository is reported as a separate finding.
      running ? [] : ignorePortError(() => assessRestore(cluster, state)),
      ignorePortError(() => assessReplacement(cluster, state, { restore: stored, isThorough: !isRoutine })),
      isInUse && !isRoutine && stored === undefined
        ? ignorePortError(() => describeLostWithSameName(cluster))
        : [],
    ]);
  const hasForeign = isInUse && found.some(({ code }) => code === 'WRONG_CLUSTER');
  const returned = hasForeign ? await observeReturnedServers(cluster) : undefined;
  const isBegun = found.some(({ code, next }) => code === 'RESTORE_UNFINISHED' && next);
  const findings = [
    ...(restore.some(({ code }) => code === 'CLUSTER_LOST') ? [] : replaced),
    ...restore.filter(({ code }) => code !== 'RESTORE_AVAILABLE' || !isBegun),
    ...withReturnedServers(state, dropLogFindings(found, restore), returned),
    ...reportUnexported(stored, takenAt),
    ...reportRecreation(sameNamed),
    ...reportDifferences((await differences) ?? []),
    ...findUnrestorable({ ...point, ...tested }),
  ];
  findings.push(...(reads?.report(findings) ?? []));
  findings.push(...findArchiveProblems(archived, findings));
  findings.push(...((await reads?.reportDamage(cluster.clusterId, findings)) ?? []));
  // An outdated chain does not say which of the backed-up entries belong to the log.
  const stale = findings.filter(({ code }) => code === 'METASTORE_STALE').flatMap(({ logId }) => logId ?? []);
  for (const logId of stale) data.delete(logId);
  const hasOwnCuts = archived?.newest !== undefined || archived?.report !== undefined;
  const cut = hasOwnCuts ? undefined : await findRestoredCut(cluster, stored);
  // Inherited entries end where the cut does. With more or fewer, the cut no longer describes the backups.
  const isAtCut = (state.observation.backedUp ?? []).every(({ logId }) => {
    const end = cut?.logs.find((log) => log.logId === logId)?.end;
    return end !== undefined && data.get(logId)?.upTo === end;
  });
  const newest = cut && isAtCut ? measureCut(cut) : undefined;
  const hasEntries = [...data.values()].some(({ upTo }) => upTo > 0n);
  if (isInUse && !isRoutine && archived && hasEntries && !hasOwnCuts && !newest)
    findings.push(...reportMissingMoment(findings));
  const report = buildReport({
    cluster: { id: cluster.clusterId, name: cluster.name },
    takenAt,
    state: dropLostLogs(state, restore),
    findings,
    acknowledged: second.sequencers.acknowledged,
    data,
    next: chooseNext(state, findings),
  });
  const isUnread = findings.some(({ code }) => code === 'REPOSITORY_UNREACHABLE');
  // Without its register, a log's backups were not compared with its chain.
  const isUnexamined =
    state.logs.some(({ register }) => register === undefined) && archived?.newest === undefined;
  const lacksLogs = ['forgotten', 'blocked', 'needs rebuild'].includes(status.kind);
  const ifAllLost =
    isUnread || isUnexamined || lacksLogs || (stale.length > 0 && cluster.archive !== undefined)
      ? undefined
      : estimateTotalLoss(newest ? { newest } : archived, report.logs, heldLater);
  return { ...report, ...point, ...tested, ...omitUndefined({ archive: archived?.report, ifAllLost }) };
}

/** The name of a truncated object still shows which positions were committed, so this view is only for the backups' health. */
function hideTruncated(cluster: Cluster): Cluster {
  const { archive, clusterId } = cluster;
  if (archive === undefined) return cluster;
  const isUnreadable = async (key: string) => (await findUnreadable(archive.repository, key)) !== undefined;
  return {
    ...cluster,
    archive: archive.withRepository(withoutTruncated(archive.repository, clusterId, isUnreadable)),
  };
}

/** Lists the logs with lost positions that the repository has, judging by object names. */
async function listRestorableLogs({ archive }: Cluster, state: ClusterState): Promise<Set<LogId>> {
  const lost = state.logs.flatMap(({ logId, register, rebuilt }) =>
    rebuilt.segments.flatMap(({ logletId, missing }) => {
      // A segment can be read from the repository only if it has an end.
      const isEnded = register !== undefined && findSegment(register, logletId)?.end !== undefined;
      if (!isEnded) return [];
      // `restore LOG` cannot read the loglets outside the chain, but it names the restore that can.
      const outside = listOutsideChain(state.observation.backedUp ?? [], rebuilt, register.dismissed).map(
        (one) => one.logletId,
      );
      return missing
        .filter(isLost)
        .flatMap(({ from, to }) => [logletId, ...outside].map((id) => ({ logId, logletId: id, from, to })));
    }),
  );
  const held = new Set<LogId>();
  if (archive === undefined || lost.length === 0) return held;
  const { clusterId } = archive;
  const repository = await withoutKnownDamage(archive.repository, clusterId).catch(() => archive.repository);
  const archived = new LogArchive({ repository, clusterId });
  const resolver = new Resolver(await viewWithBatches(archived).catch(() => archived));
  const isHeld = async (span: LogletRef & Span): Promise<boolean> =>
    (await resolver.resolve(await resolver.toCurrentNeed(span))).pieces.length > 0;
  // An unreachable repository is reported as a separate finding.
  for (const { logId, logletId, from, to } of lost)
    if (!held.has(logId) && (await isHeld({ logId, logletId, from, to }).catch(() => false))) held.add(logId);
  return held;
}

/** The findings that a reconfiguration in progress can cause temporarily. */
const PASSING: ReadonlySet<FindingCode> = new Set<FindingCode>([
  'METASTORE_STALE',
  'METASTORE_LOST',
  'CONTRADICTION',
  'LOG_STUCK_SEALED',
  'LOG_NOT_ACTIVATED',
  'SEQUENCER_GONE',
  'SEGMENT_UNDER_REPLICATED',
  'BACKUP_BEHIND',
]);
