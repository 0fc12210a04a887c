import type { RegistryVersion } from '../../../core/restate/objects/deploymentPeriods.ts';
import type { Call } from '../../../core/restate/objects/objectCalls.ts';
import {
  type ReplayRequest,
  type ReplayResult,
  StateReplay,
} from '../../../core/restate/objects/objectHistory.ts';
import type { Selection } from '../../../core/restate/objects/selection.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { listOf, plural } from '../../../core/text.ts';
import type { ClusterView } from '../archive/clusterWatch.ts';
import { type RestateConnection, requireBackups } from '../connection.ts';
import { readRegistrations } from '../format/registrations.ts';
import { findBranchesFrom, listCurrentBranches } from '../moments/lineage/currentBranch.ts';
import { readRegistersAt } from '../moments/source.ts';
import type { PastNode } from '../restore/pastNode.ts';
import { type LaterRecords, openNewestHistory, type RecordsRead, replayRecords } from './laterRecords.ts';
import { connectToPast } from './pastMoment.ts';
import { findCalls, listOpenCalls } from './serviceState.ts';

export interface Changes extends RecordsRead {
  /** The objects that have a write or an edit, by label. */
  readonly replayed: ReadonlyMap<string, ReplayResult>;
  /** The calls of the tracked objects, by invocation. */
  readonly calls?: ReadonlyMap<string, Call>;
  /** The version of the registry at the moment, and the later ones. */
  readonly registry?: readonly RegistryVersion[];
}

interface Moment {
  readonly selection: Pick<Selection, 'at' | 'source' | 'logs'>;
  readonly node: PastNode;
}

interface ChangeRequest extends Omit<ReplayRequest, 'earlierCalls'> {
  /** The cluster at the end of the range. Only the records that have led to its state count. */
  readonly fingerprint: bigint;
  /** The running cluster, which supplies the records that are not archived. */
  readonly view?: ClusterView | undefined;
  readonly until?: number | undefined;
}

/** Finds the calls and edits that have changed some objects since a moment. */
export async function findChanges(
  connection: RestateConnection,
  moment: Moment,
  request: ChangeRequest,
): Promise<Changes> {
  const later = await locateRecords(connection, moment, request);
  if (later === undefined) {
    const incompleteLogs = moment.selection.logs.map(({ logId }) => Number(logId));
    return { replayed: new Map(), incompleteLogs, ends: [] };
  }
  const stage = connection.reporter.stage('reading the later changes');
  const replayAfter = async (earlierCalls: readonly Call[]) => {
    const replay = new StateReplay({ ...request, earlierCalls });
    const read = await replayRecords(connection, replay, later, (count) =>
      stage.update(plural(count, 'record')),
    );
    return { replay, read };
  };
  const admin = connectToPast(moment.node);
  const open = await listOpenCalls(admin, request.service);
  const first = await replayAfter(open);
  // A restart names only its original. There may be millions of finished calls, so they are read on demand.
  const originals = await findCalls(admin, request.service, [...first.replay.unknownOriginals]);
  const { replay, read } = originals.length === 0 ? first : await replayAfter([...open, ...originals]);
  stage.done();
  const { initialRegistry: initial } = later;
  const registry = listOf(
    initial && {
      version: initial.version,
      at: moment.selection.at,
      registrations: readRegistrations(initial),
    },
    ...read.registry,
  );
  return { ...read, registry, calls: replay.calls, replayed: replay.finish(read.incompleteLogs) };
}

/** Returns `undefined` if the cluster does not descend from the moment. */
async function locateRecords(
  connection: RestateConnection,
  { selection, node }: Moment,
  { fingerprint, view, until }: ChangeRequest,
): Promise<LaterRecords | undefined> {
  const start = { fingerprint: BigInt(selection.source.fingerprint), at: selection.at };
  const branches = findBranchesFrom(await listCurrentBranches(connection, fingerprint), start);
  if (branches === undefined) return undefined;
  const archives = await Promise.all(
    branches.map(async (one, index) => ({
      archive: index === 0 ? node.source.archive : await openNewestHistory(connection, one.fingerprint),
      until: one.until,
    })),
  );
  const { backups } = requireBackups(connection);
  const registers = await readRegistersAt(backups, node.source, selection.source.registerRecords ?? []);
  return {
    from: selection.logs.map(({ logId, end }) => ({ logId: Number(logId), next: end })),
    initialRegistry: registers.get(SCHEMA),
    replaced: archives.slice(0, -1),
    archive: archives.at(-1)?.archive,
    view: view?.nodes.fingerprint === fingerprint ? view : undefined,
    until,
  };
}

/** Finds the changes since some positions in the logs of the running cluster. */
export async function findRecentChanges(
  connection: RestateConnection,
  request: ReplayRequest,
  { from, view }: Pick<LaterRecords, 'from'> & { readonly view: ClusterView },
): Promise<Changes> {
  const read = async (archive?: LaterRecords['archive']): Promise<Changes> => {
    const replay = new StateReplay(request);
    const { incompleteLogs, ends } = await replayRecords(connection, replay, { from, view, archive });
    const unlisted = [...view.logs.keys()].filter((logId) => !from.some((one) => one.logId === logId));
    return {
      ends,
      incompleteLogs: [...incompleteLogs, ...unlisted],
      replayed: replay.finish(incompleteLogs),
    };
  };
  const changes = await read();
  if (changes.incompleteLogs.length === 0) return changes;
  // The logs may have been trimmed since then.
  const archive = await openNewestHistory(connection, view.nodes.fingerprint);
  return archive === undefined ? changes : await read(archive);
}
