import { clusterIdIn } from '../../../config/config.ts';
import { refusal } from '../../../core/errors.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { RestatePoint } from '../../../repository/restorePoint.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import type { RestateConnection } from '../connection.ts';
import { requireBackups } from '../connection.ts';

/** A restore point of a Restate cluster, and the repositories that it needs. */
export interface FoundPoint {
  readonly point: RestatePoint;
  /** The URL of the repository that holds the point. */
  readonly repository: string;
  /** Where Restate keeps snapshots of its partitions. */
  readonly partitionSnapshots?: Repository;
}

/** Finds a restore point by its id, by its name, or as `latest`. */
export async function restatePoint(connection: RestateConnection, wanted: string): Promise<FoundPoint> {
  const { partitionSnapshots } = connection;
  const points = openRestatePoints(connection);
  const point = await points.find(wanted, clusterIdIn(connection.config));
  if (point.engine === 'restate')
    return { point, repository: points.repository.url, ...(partitionSnapshots && { partitionSnapshots }) };
  throw refusal('E_WRONG_CLUSTER', {
    message:
      `Restore point ${point.id} belongs to the native cluster ${point.cluster.name}, ` +
      'but the configuration describes a Restate cluster.',
  });
}

export function openRestatePoints(connection: RestateConnection): RestorePoints {
  return new RestorePoints(requireBackups(connection).repository);
}
