import { refusal } from '../../../../core/errors.ts';
import { Bases } from '../../../../repository/restate/bases/bases.ts';
import { type Ancestor, listLineage } from '../../../../repository/restate/bases/origins.ts';
import type { SetBackups } from '../../../../repository/restate/registerSets.ts';
import type { RestatePoint } from '../../../../repository/restorePoint.ts';
import { pickPoint } from '../../../../repository/restorePoints.ts';
import type { RestateConnection } from '../../connection.ts';
import { requireBackups } from '../../connection.ts';
import { openRestatePoints } from '../points.ts';

/** Finds the branch: the cluster, among those that restores have replaced, that has a moment. */

export async function theOnlyCluster(backups: SetBackups): Promise<bigint> {
  const [only, ...others] = await backups.clusters();
  if (only !== undefined && others.length === 0) return only;
  throw refusal('E_CONFIG', {
    message:
      only === undefined
        ? 'The repository holds no backup of a Restate cluster.'
        : `The repository holds backups of several clusters: ${[only, ...others].join(', ')}.`,
    hint: 'Add `cluster.fingerprint` to the configuration.',
  });
}

/** The configured cluster, followed by the clusters that earlier restores have replaced. */
export async function* listOwnLineage(connection: RestateConnection): AsyncIterable<Ancestor> {
  const { backups } = requireBackups(connection);
  yield* listLineage(
    backups.repository,
    connection.config.cluster.fingerprint ?? (await theOnlyCluster(backups)),
  );
}

/** Finds a restore point of the configured cluster, or of one that it has replaced. */
export async function findPoint(
  connection: RestateConnection,
  wanted: string,
): Promise<RestatePoint | undefined> {
  const points = openRestatePoints(connection);
  const { fingerprint } = connection.config.cluster;
  const clusters = fingerprint === undefined ? [undefined] : listLineage(points.repository, fingerprint);
  for await (const ancestor of clusters) {
    const cluster = ancestor?.fingerprint.toString();
    if (pickPoint(await points.list(cluster), wanted) === undefined) continue;
    const point = await points.find(wanted, cluster);
    return point.engine === 'restate' ? point : undefined;
  }
  return undefined;
}

/** Finds the cluster that ran at this time. For `Infinity`, it is the newest one that has a base. */
export async function findClusterAt(connection: RestateConnection, at: number): Promise<bigint | undefined> {
  const { repository } = requireBackups(connection).backups;
  for await (const { fingerprint, since } of listOwnLineage(connection))
    if (at === Infinity ? (await new Bases(repository, fingerprint).list()).length > 0 : since <= at)
      return fingerprint;
  return undefined;
}
