import { coverageOf } from '../../../core/archive.ts';
import { findSegment } from '../../../core/chain.ts';
import { nextCommand } from '../../../core/commandLine.ts';
import { isLost } from '../../../core/findings/checks/segments.ts';
import type { Finding, FindingCode } from '../../../core/findings/finding.ts';
import type { LogId } from '../../../core/ids.ts';
import type { Cluster } from '../../../engines/native/cluster.ts';
import { type Judged, judge } from '../../../engines/native/clusterState.ts';
import { findUnrestorable, lastTestRestore, newestPoint } from '../restorable.ts';
import type { Assessment } from '../result.ts';
import { findClusterLost, findRestoreAvailable, withUnfinishedRestore } from './clusterLost.ts';
import { nextStep } from './nextStep.ts';
import { assessData, buildReport } from './report.ts';

/**
 * Assesses the whole cluster, read-only. Registers and servers are queried concurrently, so a reconfiguration
 * in progress can look like a stale register or a loglet without a successor. Findings that may be transient
 * are therefore confirmed by a second observation.
 */
export async function assess(cluster: Cluster): Promise<Assessment> {
  const first = await judge(cluster);
  const isDoubtful = first.findings.some((finding) => PASSING.has(finding.code));
  const second = isDoubtful ? await judge(cluster) : first;
  const nameOf = ({ code, logId, logletId }: Finding) => [code, logId, logletId].join(' ');
  const before = new Set(first.findings.map(nameOf));
  const confirmed = second.findings.filter((one) => !PASSING.has(one.code) || before.has(nameOf(one)));
  const seen = { ...second, findings: confirmed };
  const { sequencers } = seen;
  const { repository } = cluster.archive ?? {};
  const { state, findings: found } = await withUnfinishedRestore(
    { state: seen.state, findings: await withRestore(cluster, seen) },
    repository,
  );
  const takenAt = cluster.clock.now();
  const [data, point, tested, available] = await Promise.all([
    assessData(cluster, state),
    newestPoint(repository, cluster.clusterId, takenAt),
    lastTestRestore(repository, cluster.clusterId, takenAt),
    findRestoreAvailable(cluster, state),
  ]);
  const findings = [
    ...(await findClusterLost(cluster, state, point.restorePoint)),
    ...found,
    ...available,
    ...findUnrestorable({ ...point, ...tested }),
  ];
  const report = buildReport({
    cluster: { id: cluster.clusterId, name: cluster.name },
    takenAt,
    state,
    findings,
    sequencers,
    data,
    next: nextStep(cluster, state, findings),
  });
  return { ...report, ...point, ...tested };
}

/**
 * Recommends `restore` for lost positions that the repository has, judging by object names, before the
 * operator gives them up.
 */
async function withRestore({ archive }: Cluster, { state, findings }: Judged): Promise<readonly Finding[]> {
  const lost = state.logs.flatMap(({ logId, register, rebuilt }) =>
    rebuilt.segments.flatMap(({ logletId, missing }) => {
      // A segment can be read from the repository only if it has an end.
      const isEnded = register !== undefined && findSegment(register, logletId)?.end !== undefined;
      return isEnded ? missing.filter(isLost).map((gap) => ({ ...gap, logId })) : [];
    }),
  );
  const held = new Set<LogId>();
  for (const { logId, logletId, ...gap } of archive === undefined ? [] : lost) {
    // An unreachable repository is reported as a separate finding.
    const objects = held.has(logId) ? [] : await archive?.objects(logId, logletId).catch(() => []);
    if (coverageOf(objects ?? [], gap).used.length > 0) held.add(logId);
  }
  return findings.map((finding) => {
    const { code, logId } = finding;
    const isHeld = code === 'SEGMENT_LOST' && logId !== undefined && held.has(logId);
    return isHeld ? { ...finding, next: nextCommand('restore', logId) } : finding;
  });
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
