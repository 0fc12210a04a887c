import { attempt, isPortError, reasonOf } from '../../core/errors.ts';
import { durationText, momentText } from '../../core/text.ts';
import type { AnyConnection } from '../../engines/connection.ts';
import { describeArchive } from '../../engines/restate/archive/summary.ts';
import { openPoints } from '../../engines/restorePoints.ts';
import { type BackendOptions, repositoryScheme } from '../../repository/backends/schemes.ts';
import { type CheckedCluster, openTestRestores } from '../../repository/checks/documents.ts';
import { describeProblem, KnownDamage } from '../../repository/checks/knownDamage.ts';
import { findHarmfulRules } from '../../repository/checks/lifecycle.ts';
import { checkPoint } from '../../repository/checks/points.ts';
import type { Repository } from '../../repository/repository.ts';
import { RecordArchive } from '../../repository/restate/records/recordArchive.ts';
import type { RestatePoint } from '../../repository/restorePoint.ts';
import { type DoctorCheck, failed, passed, warned } from './result.ts';

/** Checks the record archive and the last test restore, as far as the cluster has them. */
export async function checkRestorable(connection: AnyConnection, now: number): Promise<DoctorCheck[]> {
  const { repository } = openPoints(connection);
  const cluster =
    connection.engine === 'restate'
      ? (connection.config.cluster.fingerprint ?? (await connection.backups?.clusters())?.[0])
      : connection.cluster.clusterId;
  if (cluster === undefined) return [];
  return [
    ...(typeof cluster === 'bigint' ? await checkArchive(new RecordArchive(repository, cluster), now) : []),
    ...(await checkTestRestore(repository, cluster)),
  ];
}

async function checkArchive(archive: RecordArchive, now: number): Promise<DoctorCheck[]> {
  const check = 'Record archive';
  const report = await describeArchive(archive);
  if (report === undefined) return [];
  const newest = report.restorable.at(-1);
  const range = newest
    ? `restorable from ${momentText(newest.from)} to ${momentText(newest.until)}`
    : 'no moment is restorable';
  const detail = `${range}, checked at ${momentText(now)}`;
  const [problem] = report.problems;
  if (problem === undefined) return [{ check, state: newest ? 'ok' : 'warning', detail }];
  const advice = 'Run `vlog-dr backup --data` to replace the objects that the cluster can still supply.';
  return [(newest ? warned : failed)(check, `${detail}. ${describeProblem(problem)} ${advice}`)];
}

async function checkTestRestore(repository: Repository, cluster: CheckedCluster): Promise<DoctorCheck[]> {
  const check = 'Last test restore';
  const last = await openTestRestores(repository, cluster).newest();
  if (last === undefined) return [];
  const at = momentText(last.startedAt);
  return last.ok
    ? [passed(check, `passed at ${at}, in ${durationText(last.durationMs)}`)]
    : [failed(check, `failed at ${at}. ${last.problems.join(' ')}`)];
}

/** Returns the objects of a Restate point that the repository has lost. */
export async function findStoredProblems(connection: AnyConnection, point: RestatePoint): Promise<string[]> {
  const points = openPoints(connection);
  const { fingerprint } = point.cluster;
  const ref = (await points.list(fingerprint)).find(({ id }) => id === point.id);
  const problems =
    ref && (await checkPoint(await KnownDamage.read(points.repository, BigInt(fingerprint)), ref));
  return (problems ?? []).map(describeProblem);
}

/** An account that may not read the rules is a sensible setup, so unknown rules are no warning. */
export async function checkLifecycle(options: BackendOptions): Promise<DoctorCheck[]> {
  if (repositoryScheme(options.url) === 'file') return [];
  const check = 'Lifecycle rules';
  const rules = await attempt(() => findHarmfulRules(options));
  if (rules === undefined || isPortError(rules)) {
    const reason = rules ? reasonOf(rules) : 'The storage API does not report them.';
    const detail = `not checked. ${reason} Make sure that no rule deletes or archives objects in ${options.url}.`;
    return [passed(check, detail)];
  }
  if (rules.length === 0) return [passed(check, `none expires objects in ${options.url}`)];
  const named = rules.map(({ name, action, when }) => `rule ${name} ${action} objects ${when}`).join('; ');
  const detail =
    `${named}. New backups keep using old objects, so this breaks even the newest backup. ` +
    `Exclude ${options.url} from the rule, and let \`vlog-dr backups prune\` delete old backups.`;
  return [warned(check, detail)];
}
