import { toJson } from '../../../core/codec/common.ts';
import { parseJson } from '../../../core/codec/json.ts';
import { PortError } from '../../../core/errors.ts';
import type { ClusterId, LogId } from '../../../core/ids.ts';
import { diffChains } from '../../../core/native/chainDiff.ts';
import { listOrigins, type Origin } from '../../../repository/native/lineage/origins.ts';
import { Snapshots } from '../../../repository/native/snapshots/snapshots.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import { unlessSigned } from '../../../repository/signed/keyless.ts';
import { withMethods } from '../../../system/ports.ts';
import type {
  BackupsDiffResult,
  BackupsListResult,
  BackupsShowResult,
  SourceReport,
} from '../../common/backupReports.ts';
import type { Connection } from '../connection.ts';
import { requireRepository } from '../connection.ts';
import { type ChainBackups, findSnapshot, formatId, mapLogs } from './snapshots.ts';

/** Reads and checks every snapshot in the repository. Damaged snapshots are included in the list. */
export async function listBackups(
  deps: ChainBackups,
  options: { readonly logs?: readonly LogId[] } = {},
): Promise<BackupsListResult> {
  const configSavedAt = (await deps.snapshots.loadConfig())?.savedAt ?? null;
  const logs = await mapLogs(deps, options.logs, async ({ snapshots }, logId, listed) => {
    const listing: Pick<BackupsListResult, 'snapshots' | 'fences'> = { snapshots: [], fences: [] };
    for await (const found of snapshots.documents(logId, listed)) {
      const { generation, version } = found.ref;
      const named = { id: formatId(found.ref), logId, generation, version };
      if ('problem' in found) listing.snapshots.push({ ...named, state: 'damaged', problem: found.problem });
      else if (found.document.kind === 'fence')
        listing.fences.push({ ...named, recovery: found.document.recovery });
      else if (found.document.kind === 'snapshot') {
        const { takenAt, writtenBy, chain } = found.document;
        const about = { takenAt, writtenBy, segments: chain.segments.length, trimPoint: chain.trimPoint };
        listing.snapshots.push({ ...named, state: 'sound', ...about, sizeBytes: found.sizeBytes });
      }
    }
    return listing;
  });
  return {
    repository: deps.snapshots.repository.url,
    snapshots: logs.flatMap(({ snapshots }) => snapshots),
    fences: logs.flatMap(({ fences }) => fences),
    configSavedAt,
  };
}

/** Returns one snapshot as it is stored. See `findSnapshot` for the format of `id`. */
export async function showBackup(deps: ChainBackups, id: string): Promise<BackupsShowResult> {
  const ref = await findSnapshot(deps, id);
  const document = await deps.snapshots.read(ref);
  return {
    id: formatId(ref),
    ...ref,
    repository: deps.snapshots.repository.url,
    document: parseJson(toJson(document)) as Record<string, unknown>,
  };
}

/** What changed from one snapshot to another. */
export async function diffBackups(
  deps: ChainBackups,
  { from, to }: { readonly from: string; readonly to: string },
): Promise<BackupsDiffResult> {
  const [before, after] = [await findSnapshot(deps, from), await findSnapshot(deps, to)];
  const [older, newer] = [await deps.snapshots.read(before), await deps.snapshots.read(after)];
  return {
    repository: deps.snapshots.repository.url,
    from: formatId(before),
    to: formatId(after),
    changes: diffChains(older.chain, newer.chain),
  };
}

/** A native cluster from whose restore point this one descends. */
export interface Source {
  readonly clusterId: ClusterId;
  /** The restore of that cluster's point. */
  readonly origin: Origin;
  readonly report: SourceReport;
  /** Reads that cluster's backups. Its MetaStore counts as unreachable. */
  readonly deps: ChainBackups;
}

/** Finds the cluster that this one was restored from, then the one before that, and so on. */
export async function findSources(connection: Connection): Promise<Source[]> {
  const own = requireRepository(connection);
  const { repository } = own.snapshots;
  const { clock, random } = connection.cluster;
  const all = await unlessSigned(new RestorePoints(repository).list());
  const metaStore = withMethods(own.metaStore, {
    get: () =>
      Promise.reject(new PortError('unavailable', { subject: 'get', message: 'it is not configured' })),
  });
  const origins = await unlessSigned(listOrigins(repository, connection.cluster.clusterId));
  return origins.map((origin) => {
    const { source: id, point } = origin;
    const snapshots = new Snapshots({ repository, clusterId: id, clock, random, writtenBy: '' });
    const restorePoints = all.filter(({ cluster }) => cluster === id).length;
    const report = { clusterId: id, point, restorePoints };
    return { clusterId: id, origin, report, deps: { metaStore, snapshots, reporter: own.reporter } };
  });
}
