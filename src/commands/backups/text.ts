import type { ClusterId } from '../../core/ids.ts';
import { describeGap, listGaps } from '../../core/moment.ts';
import { DAY_MS } from '../../core/quantities.ts';
import { type ArchiveReport, describeGaps } from '../../core/restate/restore/archiveReport.ts';
import { listOf, momentText, plural, rangeText, truncateLines } from '../../core/text.ts';
import { describeRetention, formatDuration } from '../../engines/clusters/retention.ts';
import type { SourceReport } from '../../engines/common/backupReports.ts';
import type { BranchReport } from '../../engines/common/restateReports.ts';
import type { RetentionPolicy, StoredRetention } from '../../repository/retentionPolicy.ts';

/** Prints the current cluster's lines, followed by those of each earlier cluster. */
export function sourcesText<T extends SourceReport>(
  current: { readonly clusterId: ClusterId; readonly text: string },
  sources: readonly T[],
  describe: (source: T) => string,
): string {
  if (sources.length === 0) return current.text;
  const indent = (text: string): string => text.replace(/^/gm, '  ');
  return [
    `Cluster ${current.clusterId} (CURRENT)`,
    indent(current.text),
    ...sources.flatMap((source) => [
      '',
      `Cluster ${source.clusterId} (the source of a restore)`,
      indent(
        `The cluster above was restored from its point ${source.point.id} of ${momentText(source.point.at)}.`,
      ),
      indent(describe(source)),
    ]),
  ].join('\n');
}

const STATES = {
  current: 'CURRENT',
  replaced: 'replaced by a restore',
  separate: 'has its own configuration and retention',
} as const;

/**
 * Prints each branch under a heading. A cluster that was never restored has one branch, which needs no
 * heading.
 */
export function branchesText<T extends BranchReport>(
  branches: readonly T[],
  describe: (branch: T) => readonly string[],
): string[] {
  if (branches.length === 1) return branches.flatMap(describe);
  const current = branches.find(({ state }) => state === 'current');
  const replacement = branches.findLast(({ origin }) => origin?.replaces === current?.fingerprint);
  return listOf(
    ...branches.flatMap((branch, index) => [
      ...(index === 0 ? [] : ['']),
      `Branch ${branch.fingerprint} (${STATES[branch.state]})`,
      ...[...originText(branch), ...describe(branch)].map((text) => text.replace(/^/gm, '  ')),
    ]),
    replacement &&
      `\nA restore made branch ${replacement.fingerprint} from the current branch. ` +
        `If that restore replaced this cluster, set \`cluster.fingerprint\` to ${replacement.fingerprint}.`,
  );
}

function originText({ origin }: BranchReport): string[] {
  if (origin === undefined) return [];
  const { source, restoredAt } = origin;
  return [
    `Began at ${momentText(restoredAt)}, ` +
      `with a restore of branch ${source.fingerprint} to ${momentText(source.at)}.`,
  ];
}

/** The lines that `backups list` prints about the stored retention. */
export function retentionText({ policy, damage }: StoredRetention): string[] {
  if (damage !== undefined) return [`DAMAGED ${damage.key}: ${damage.problem} The retention is unknown.`];
  const [follower, prune] = [describeRetention(policy), describePruneRetention(policy)];
  return listOf(
    follower !== '' && `Retention of the follower: ${follower}`,
    prune !== '' && `Retention of a prune without options: at least ${prune}`,
  );
}

function describePruneRetention({ keepSnapshots, keepSnapshotsForMs }: RetentionPolicy): string {
  return [
    ...(keepSnapshots === undefined ? [] : [plural(keepSnapshots, 'snapshot')]),
    ...(keepSnapshotsForMs === undefined ? [] : [formatDuration(keepSnapshotsForMs)]),
  ].join(' and ');
}

/** Explains why a prune deletes less than this machine's clock suggests. */
export function countedFromText(countedFrom: number, now: number): string[] {
  return now - countedFrom < DAY_MS
    ? []
    : [`Ages are counted from the newest backup, which was taken at ${momentText(countedFrom)}.`];
}

/** The lines that `backups list` and `backups verify` print about the record archive. */
export function archiveText(
  report: Pick<ArchiveReport, 'restorable' | 'problems'> & Partial<ArchiveReport>,
  branch: BranchReport['state'] = 'current',
): string[] {
  const { histories = [], restorable, problems, checkedAt } = report;
  const checked = checkedAt === undefined ? '' : `, checked at ${momentText(checkedAt)}`;
  const ranges = restorable.map((range) => `Restorable: any moment ${rangeText(range)}${checked}`);
  const breaks = histories.flatMap(({ reason, startedAt, gaps }) => {
    if (reason === 'first') return [];
    const why = reason === 'gap' ? describeGaps(gaps) : 'A recovery or a restore changed the logs.';
    return [`New history at ${momentText(startedAt)}. ${why}`];
  });
  const advice = branch === 'current' ? ' `vlog-dr backup --follow` creates one.' : '';
  if (ranges.length === 0) ranges.push(`No time range is restorable.${advice}`);
  return [
    ...ranges,
    ...truncateLines(listGaps(restorable).map(describeGap)),
    ...truncateLines(breaks),
    ...truncateLines(problems.map(({ key, state, problem }) => `${state.toUpperCase()} ${key}: ${problem}`)),
  ];
}
