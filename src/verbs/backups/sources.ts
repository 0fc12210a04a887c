import { PortError } from '../../core/errors.ts';
import { type ClusterId, clusterId } from '../../core/ids.ts';
import { isRestoredFrom } from '../../core/restorePoint.ts';
import { momentText } from '../../core/text.ts';
import { type BackupDeps, backupDeps } from '../../engines/backups.ts';
import type { Connection } from '../../engines/connection.ts';
import type { SourceReport } from '../../engines/native/sourceReport.ts';
import { Snapshots } from '../../repository/native/snapshots/snapshots.ts';
import { type PointRef, RestorePoints } from '../../repository/restorePoints.ts';
import { isFingerprint } from '../../repository/retentionPolicy.ts';
import { unlessSigned } from '../../repository/signed/keyless.ts';
import { withMethods } from '../../system/ports.ts';

/** A native cluster from whose restore point this one descends. */
export interface Source {
  readonly clusterId: ClusterId;
  readonly report: SourceReport;
  /** Reads that cluster's backups. Its MetaStore counts as unreachable. */
  readonly deps: BackupDeps;
}

/**
 * Finds the cluster that this one was restored from, then the one before that, and so on. The link is the id
 * of a restored loglet, which is derived from the id of the point, so it lasts until the point or that
 * loglet's segment is gone.
 */
export async function findSources(connection: Connection): Promise<Source[]> {
  const own = backupDeps(connection);
  const { repository } = own.snapshots;
  const { clock, random } = connection.cluster;
  const all = await unlessSigned(new RestorePoints(repository).list());
  const metaStore = withMethods(own.metaStore, {
    get: () =>
      Promise.reject(new PortError('unavailable', { subject: 'get', message: 'it is not configured' })),
  });
  const sources: Source[] = [];
  let candidates = all.filter(
    ({ cluster }) => !isFingerprint(cluster) && cluster !== connection.cluster.clusterId,
  );
  for (;;) {
    const point = await findRestoredPoint((sources.at(-1)?.deps ?? own).snapshots, candidates);
    if (point === undefined) return sources;
    const id = clusterId(point.cluster);
    const snapshots = new Snapshots({ repository, clusterId: id, clock, random, writtenBy: '' });
    const restorePoints = all.filter(({ cluster }) => cluster === id).length;
    const report = { clusterId: id, point: { id: point.id, at: point.at }, restorePoints };
    sources.push({ clusterId: id, report, deps: { metaStore, snapshots, reporter: own.reporter } });
    candidates = candidates.filter(({ cluster }) => cluster !== id);
  }
}

async function findRestoredPoint(
  snapshots: Snapshots,
  points: readonly PointRef[],
): Promise<PointRef | undefined> {
  if (points.length === 0) return undefined;
  for await (const [logId, refs] of snapshots.listDocuments()) {
    const oldest = refs.find(({ version }) => version > 0);
    const item = oldest && (await snapshots.find(oldest));
    const first = item !== undefined && 'document' in item ? item.document.chain.segments[0] : undefined;
    const point = first && points.find(({ id }) => isRestoredFrom(id, logId, first.logletId));
    if (point !== undefined) return point;
  }
  return undefined;
}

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
      `Cluster ${source.clusterId} (has its own configuration and retention)`,
      indent(
        `The cluster above was restored from its point ${source.point.id} of ${momentText(source.point.at)}.`,
      ),
      indent(describe(source)),
    ]),
  ].join('\n');
}
