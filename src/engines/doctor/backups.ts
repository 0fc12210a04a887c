import { attempt, DrError, isFailure, isPortError, reasonOf } from '../../core/errors.ts';
import { durationText, momentText, rangeText } from '../../core/text.ts';
import { type BackendOptions, repositoryScheme } from '../../repository/backends/schemes.ts';
import { type CheckedCluster, openTestRestores } from '../../repository/checks/documents.ts';
import { KnownDamage } from '../../repository/checks/knownDamage.ts';
import { findHarmfulRules, findMissingRules } from '../../repository/checks/lifecycle.ts';
import { checkPoint } from '../../repository/checks/points.ts';
import { describeProblem } from '../../repository/checks/problem.ts';
import { openResolver } from '../../repository/native/resolve/open.ts';
import type { Repository } from '../../repository/repository.ts';
import { RecordArchive } from '../../repository/restate/records/recordArchive.ts';
import type { RestorePoint } from '../../repository/restorePoint.ts';
import type { AnyConnection } from '../clusters/connection.ts';
import { openPoints } from '../clusters/connection.ts';
import { eachLog } from '../native/manyLogs.ts';
import { heldLog } from '../native/observe/observePoint.ts';
import { requireNative } from '../native/restore/choosePoint.ts';
import { describeArchive } from '../restate/archive/summary.ts';
import { verifyRestatePoint } from '../restate/backup/pointVolumes.ts';
import { restatePoint } from '../restate/moments/points.ts';
import { type DoctorCheck, failed, passed, warned } from './result.ts';

/** Checks whether the backups in the repository could be restored now. */
export async function checkStoredBackups(connection: AnyConnection, now: number): Promise<DoctorCheck[]> {
  const { repository } = connection.config;
  if (repository === undefined) return [];
  const restorable = await attempt(() => checkRestorable(connection, now));
  return [
    ...(await checkLifecycle(repository)),
    ...(await checkDeletedVersions(repository)),
    ...(isPortError(restorable) ? [failed('Restorable backups', restorable.message)] : restorable),
    await checkRestorePoint(connection, now),
  ];
}

/** Checks the record archive and the last test restore, as far as the cluster has them. */
async function checkRestorable(connection: AnyConnection, now: number): Promise<DoctorCheck[]> {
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
  const range = newest ? `restorable ${rangeText(newest)}` : 'no moment is restorable';
  const detail = `${range}, judging by a listing at ${momentText(now)}`;
  const [problem] = report.problems;
  if (problem === undefined) return [{ check, state: newest ? 'ok' : 'warning', detail }];
  const advice = 'Run `vlog-dr backup` to replace the objects that the cluster can still supply.';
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

/** Like the other rules, these may be hidden from the account on purpose. */
export async function checkDeletedVersions(options: BackendOptions): Promise<DoctorCheck[]> {
  const check = 'Deleted versions';
  const missing = await attempt(() => findMissingRules(options));
  if (missing === undefined) return [];
  if (isPortError(missing)) {
    const advice = 'If the bucket has versioning, make sure that a rule expires noncurrent versions.';
    return [passed(check, `not checked. ${reasonOf(missing)} ${advice}`)];
  }
  if (missing.length === 0) return [passed(check, `a lifecycle rule removes them from ${options.url}`)];
  const detail =
    'the bucket has versioning, so each deleted object leaves a version and a delete marker. A follower ' +
    'deletes objects all day, so they add to the bill and slow down listings. ' +
    `Add a lifecycle rule for ${options.url} with ${missing.join(' and ')}.`;
  // The cost endangers no recovery, so it does not change the exit code.
  return [passed(check, detail)];
}

/**
 * Checks whether the newest restore point could be restored now. It uses only fast checks: object names,
 * manifests, and the data that the nodes hold. `restore-point verify` reads every byte.
 */
async function checkRestorePoint(connection: AnyConnection, now: number): Promise<DoctorCheck> {
  const check = 'Newest restore point';
  try {
    const { point, problems } = await findNewestPoint(connection);
    const made = `${point.name ?? point.id} from ${momentText(point.at)}`;
    const [problem] = problems;
    return problem === undefined
      ? passed(check, `${made} could be restored today, judging by a listing at ${momentText(now)}`)
      : failed(check, `${made} cannot be restored: ${problem}`);
  } catch (error) {
    if (!isFailure(error)) throw error;
    const isNone = error instanceof DrError && error.code === 'E_UNKNOWN_POINT';
    // Restore points are optional, so a cluster without one still counts as ready.
    return isNone
      ? passed(check, 'none; `vlog-dr restore-point create` records one consistent moment of all logs')
      : failed(check, error.message);
  }
}

async function findNewestPoint(
  connection: AnyConnection,
): Promise<{ readonly point: RestorePoint; readonly problems: readonly string[] }> {
  const points = openPoints(connection);
  if (connection.engine === 'restate') {
    const found = await restatePoint(connection, 'latest');
    const { id, cluster } = found.point;
    const ref = (await points.list(cluster.fingerprint)).find((one) => one.id === id);
    const lost =
      ref && (await checkPoint(await KnownDamage.read(points.repository, BigInt(cluster.fingerprint)), ref));
    const { problems } = await verifyRestatePoint(connection, found);
    return { point: found.point, problems: [...(lost ?? []).map(describeProblem), ...problems] };
  }
  const point = requireNative(await points.find('latest', connection.cluster.clusterId));
  const { intact } = await KnownDamage.read(points.repository, point.cluster.id);
  const resolver = await openResolver(intact, point);
  const logs = await eachLog(point.logs, (log) => heldLog(resolver, log));
  return { point, problems: logs.flatMap(({ problems }) => problems) };
}
