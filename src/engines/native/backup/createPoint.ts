import { type Span, within, without } from '../../../core/archive.ts';
import { largest } from '../../../core/compare.ts';
import { DrError } from '../../../core/errors.ts';
import { listLoglets, type Observation } from '../../../core/evidence.ts';
import type { LogId } from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import { describeLogGaps } from '../../../core/native/restorePoint.ts';
import { logsText } from '../../../core/text.ts';
import { renewCatalogue } from '../../../repository/native/catalogue/refresh.ts';
import { findListedAt } from '../../../repository/native/catalogue/store.ts';
import { lockPointData } from '../../../repository/native/snapshots/locks.ts';
import { loggedIds } from '../../../repository/native/snapshots/read.ts';
import type { NativePoint } from '../../../repository/restorePoint.ts';
import type { CreatedPoint, NewPoint, RestorePoints } from '../../../repository/restorePoints.ts';
import { type Cluster, type DataBackup, requireRegister } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';
import { findLogGaps } from '../observe/gaps.ts';
import { observe } from '../observe/observe.ts';
import { assertCurrent } from '../registers/currentRegister.ts';
import { prepareRestoredBackup } from '../restore/recordRestore.ts';
import { backupData } from './backupData.ts';
import { findMoment, type LogAtMoment } from './moment.ts';
import { ensureManifests } from './pointManifests.ts';
import { assertNoneRecreated } from './recreatedLog.ts';

interface PointSource extends DataBackup {
  readonly points: RestorePoints;
  /** The program that creates the point, and its version. */
  readonly writtenBy: string;
}

type PointLog = NativePoint['logs'][number];
type Created = CreatedPoint<NewPoint<NativePoint>>;

/** The reason why a moment cannot become a point, although a later moment may. */
interface Overtaken {
  readonly because: string;
}

function overtakenByTrim(logId: LogId): Overtaken {
  return { because: `log ${logId} was trimmed before its entries were saved` };
}

/** Each further moment needs only the entries since the previous one, so a trim has less time to overtake it. */
const MOST_MOMENTS = 5;

/**
 * Creates a restore point. If the process is killed at any stage, it leaves only entries that the next backup
 * needs anyway.
 *
 *   1. Find a moment at which all logs are provably paused. The logs have resumed by the time it is proven.
 *   2. Back up the entries before that moment. If a trim deletes some of them first, find a new moment.
 *   3. Write the point. This comes last, so that any point that can be read can also be restored.
 */
export async function createNativePoint(deps: PointSource, name?: string): Promise<Created> {
  const { cluster } = deps;
  await prepareRestoredBackup({ ...cluster, archive: deps.archive });
  const seen = await observe(cluster, { useRepository: false });
  await assertCurrent(cluster, { seen });
  assertAllRegisters(seen);
  await assertNoneRecreated(
    cluster,
    seen.registers.map(({ chain }) => chain),
  );
  for (let moments = 1; ; moments += 1) {
    const outcome = await saveMoment(deps, name);
    if ('point' in outcome) return outcome;
    const { because } = outcome;
    if (moments === MOST_MOMENTS)
      throw new DrError('E_NO_INSTANT', {
        message:
          `No restore point was created in ${moments} attempts: ${because}. ` +
          'All logs accept appends; no entry was changed.',
        hint: 'Run the command again. An application must keep its entries for longer than their upload takes.',
      });
    cluster.reporter.note(`Choosing a new moment, because ${because}.`);
  }
}

async function saveMoment(deps: PointSource, name: string | undefined): Promise<Created | Overtaken> {
  const { cluster, points, writtenBy } = deps;
  const newest = (await points.list(cluster.clusterId)).at(-1);
  const { at, pauseMs, tries, ...moment } = await findMoment(cluster);
  if (moment.logs.length === 0) await assertNeverHadLogs(deps);
  const logs = await saveLogs(deps, moment.logs);
  if ('because' in logs) return logs;
  // Object Lock may prevent the removal of a point, so the check below is also made before the write.
  const pruned = await findPruned(cluster, logs);
  if (pruned !== undefined) return pruned;
  if (await isSuperseded(deps, logs, newest?.id))
    return { because: 'a point of a later moment was finished first' };
  await lockPointData({ repository: points.repository, clusterId: cluster.clusterId }, logs);
  const point = await points.write<NewPoint<NativePoint>>({
    schemaVersion: 1,
    kind: 'restore-point',
    engine: 'native',
    id: cluster.random.ulid(),
    at,
    pauseMs,
    writtenBy,
    logs,
    ...(name !== undefined && { name }),
    cluster: { id: cluster.clusterId, name: cluster.name },
  });
  const prunedSince = await findPruned(cluster, logs);
  if (prunedSince === undefined) return { point, tries, warnings: describeLogGaps(logs) };
  for (const ref of await points.list(cluster.clusterId)) if (ref.id === point.id) await points.remove(ref);
  return prunedSince;
}

/** A follower may outlive all disks of its cluster. Its empty points would then displace those that have entries. */
async function assertNeverHadLogs({ archive }: DataBackup): Promise<void> {
  for await (const logId of loggedIds(archive))
    throw new DrError('E_METASTORE_LOST', {
      message: `No restore point was created, because the MetaStore is empty although the repository knows log ${logId}.`,
      hint: 'Run `vlog-dr assess`.',
    });
}

/** The point that is written last becomes `latest`, so it must not be behind one that was created meanwhile. */
async function isSuperseded(
  { cluster, points }: PointSource,
  logs: readonly PointLog[],
  newestBefore: string | undefined,
): Promise<boolean> {
  const newest = (await points.list(cluster.clusterId)).at(-1);
  if (newest === undefined || newest.id === newestBefore) return false;
  const item = await points.read(newest);
  const ends = new Map(logs.map(({ logId, end }) => [logId, end]));
  return 'point' in item && item.point.logs.some(({ logId, end }) => end > (ends.get(logId) ?? -1n));
}

async function saveLogs(deps: DataBackup, moment: readonly LogAtMoment[]): Promise<PointLog[] | Overtaken> {
  // Entries beyond the newest cut are the sign of a backup that has lost its moment (`verifyLatest`).
  const ends = new Map(moment.map(({ chain, end }) => [chain.logId, end]));
  const copied = await backupData({ ...deps, ends }, [...ends.keys()]);
  // The objects of such a log cover its positions, but with other entries than the log has now.
  const conflict = copied.find(({ problem }) => problem?.code === 'E_CONTRADICTION');
  if (conflict?.problem !== undefined)
    throw new DrError('E_CONTRADICTION', {
      message:
        `No restore point was created, because log ${conflict.logId} contradicts its backup. ` +
        `${conflict.problem.message}`,
    });
  const described = await eachLog(moment, (log) => describeLog(deps, log));
  const logs: PointLog[] = [];
  for (const [index, { chain }] of moment.entries()) {
    const { logId } = chain;
    const log = described[index];
    if (log !== undefined) logs.push(log);
    else if ((await requireRegister(deps.cluster, logId)).trimPoint > chain.trimPoint)
      return overtakenByTrim(logId);
    else {
      const { problem } = copied.find((one) => one.logId === logId) ?? {};
      // If the backup missed nothing, the catalogue hid a loss from it.
      if (problem === undefined && (await findListedAt(deps.archive)) !== undefined)
        await renewCatalogue(deps.cluster, deps.archive, false);
      throw notHeld(logId, problem?.message);
    }
  }
  return logs;
}

/** Names a manifest for every entry that the log had at the moment. Returns `undefined` if one is missing. */
async function describeLog(
  { cluster, archive }: DataBackup,
  { chain, end }: LogAtMoment,
): Promise<PointLog | undefined> {
  const { logId, generation, version, trimPoint: from } = chain;
  const gaps = within({ from, to: end }, await findLogGaps(cluster, chain));
  if (gaps.length > LIMITS.corruptPerCopy) throw tooManyGaps(logId, gaps);
  const wanted = chain.segments.flatMap((segment) =>
    without({ from: largest(segment.start, from), to: segment.end ?? end }, gaps).map((span) => ({
      segment,
      span,
    })),
  );
  const segments = await ensureManifests(archive, logId, wanted);
  if (segments === undefined) return undefined;
  return { logId, from, end, chain: { generation, version }, segments, ...(gaps.length > 0 && { gaps }) };
}

/**
 * Finds a log whose trimmed entries a prune may delete without knowing of this point. A prune first deletes the
 * snapshots from before the trim, then lists the points, and only then deletes entries. If such a snapshot
 * still exists after the point was written, every prune therefore sees the point in time.
 */
async function findPruned(cluster: Cluster, logs: readonly PointLog[]): Promise<Overtaken | undefined> {
  const { snapshots } = cluster;
  if (snapshots === undefined) return undefined;
  const found = await eachLog(logs, async ({ logId, from }) => {
    if ((await requireRegister(cluster, logId)).trimPoint <= from) return [];
    for await (const item of snapshots.list(logId))
      if ('document' in item) return item.document.chain.trimPoint > from ? [overtakenByTrim(logId)] : [];
    return [];
  });
  return found.flat()[0];
}

/**
 * A log whose register was lost would be missing from the point, and operators usually restore the newest
 * point.
 */
function assertAllRegisters({ registers, servers }: Observation): void {
  const known = new Set(registers.map(({ logId }) => logId));
  const lost = new Set(
    listLoglets({ servers }).flatMap(({ activatedAt, descriptor: { logId } }) =>
      activatedAt === undefined || known.has(logId) ? [] : [logId],
    ),
  );
  if (lost.size === 0) return;
  throw new DrError('E_METASTORE_LOST', {
    message:
      `No restore point was created: the MetaStore has no chain of ${logsText([...lost])}, ` +
      'although servers hold their entries. No entry was changed.',
  });
}

function notHeld(logId: LogId, problem = 'Its entries are not in the repository.'): DrError {
  return new DrError('E_UNREACHABLE', {
    message:
      `No restore point was created: not all entries of log ${logId} could be copied. ` +
      `${problem} All logs accept appends; no entry was changed.`,
    hint: `\`vlog-dr backup --log ${logId}\` shows what is missing, and \`vlog-dr assess\` how to recover it.`,
  });
}

/** A restored log is one loglet, and a LogServer lists only so many gaps for each. */
function tooManyGaps(logId: LogId, gaps: readonly Span[]): DrError {
  const most = LIMITS.corruptPerCopy;
  return new DrError('E_NOT_RESTORABLE', {
    message:
      `No restore point was created: log ${logId} has ${gaps.length} gaps, but a point can hold at most ${most}. ` +
      'Its entries were backed up; no entry was changed.',
    hint: `Use \`vlog-dr backup\` until the log has been trimmed to ${gaps.at(-most - 1)?.to}.`,
  });
}
