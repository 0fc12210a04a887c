import type { Span } from '../../../../core/archive.ts';
import { digestOf } from '../../../../core/canonical.ts';
import { nextCommand } from '../../../../core/commandLine.ts';
import { omitUndefined } from '../../../../core/compare.ts';
import {
  type AcceptedLoss,
  type Consents,
  expandAll,
  missingFlags,
  planConsents,
} from '../../../../core/consent.ts';
import { type ClusterId, type LogId, type ServerId, clusterId as toClusterId } from '../../../../core/ids.ts';
import { formatTime } from '../../../../core/moment.ts';
import { lastSegment } from '../../../../core/native/chain.ts';
import { describeIncomplete, type IncompleteMoment } from '../../../../core/native/incompleteMoment.ts';
import {
  findPointDoubt,
  findPointObstacles,
  isRestoredFrom,
  isUncopied,
} from '../../../../core/native/restorePoint.ts';
import type { RestoreStatus, UnfinishedRestore } from '../../../../core/native/restoreStatus.ts';
import { hasStepsLeft } from '../../../../core/native/restoreStatus.ts';
import { containsCommitQuorum, quorumSystem } from '../../../../core/quorum.ts';
import { listed, listOf, logsText, ranges } from '../../../../core/text.ts';
import type { HeldLog, PointState } from '../../../../engines/native/observe/observePoint.ts';
import type { EmptyServers } from '../../../../engines/native/restore/emptyServers.ts';
import type { OpenCut } from '../../../../engines/native/restore/openCut.ts';
import type { Draft } from '../../../../plans/plan.ts';
import { unsignedAssumption } from '../../../../plans/text.ts';
import { type RestorePointPlan, toPlannedPoint } from './schema.ts';

type PlannedLog = RestorePointPlan['logs'][number];

interface PointInput
  extends PointState,
    Pick<RestorePointPlan, 'leftBehind' | 'later' | 'requested' | 'requestedAt' | 'nextAt' | 'replaces'>,
    Partial<Pick<OpenCut, 'isArchived' | 'doubts' | 'incomplete'>> {
  readonly newer?: IncompleteMoment | undefined;
  readonly appendFirst?: boolean | undefined;
  readonly unread?: RestorePointPlan['unread'] | undefined;
  readonly transferMs?: number | undefined;
  readonly bypassed?: readonly string[];
  readonly isEarlier?: boolean;
  readonly empty?: EmptyServers;
  /** The state of the restore that an earlier run has begun. */
  readonly status?: RestoreStatus;
  readonly mayAbandon?: boolean | undefined;
  /** The reasons why the logs cannot be placed on the servers. */
  readonly misplaced?: readonly string[];
  /** Remarks that do not prevent the restore. */
  readonly notes?: readonly string[];
  readonly unreadable?: ReadonlyMap<LogId, readonly Span[]>;
  readonly acceptLoss?: AcceptedLoss;
}

/** The cluster that the restore fills. */
interface Target {
  readonly clusterId: ClusterId;
  /** Present if the configured id belongs to the lost cluster. */
  readonly newClusterId: ClusterId | undefined;
  readonly servers: ServerId[];
  readonly joining: EmptyServers['joining'];
  /** The servers of the lost cluster that could not be examined. */
  readonly unheard: readonly ServerId[];
}

/** The work that an earlier run has left unfinished. */
interface EarlierRun {
  /** It was restoring the same point. */
  readonly isResumed: boolean;
  /** It has opened a log whose history is not on the servers yet. */
  readonly hasUncopied: boolean;
  /** It has begun to open the logs before their copy, so this run must keep that order. */
  readonly requiresAppendFirst: boolean;
  readonly obstacles: readonly string[];
  /** The other point that it was restoring, if this plan gives that restore up. */
  readonly abandons: RestorePointPlan['abandons'];
}

/** The entries that the restored cluster will lack, or may lack. */
interface Losses extends Consents {
  readonly descriptions: readonly string[];
  readonly doubts: readonly string[];
}

/** Plans to restore all logs or none, because entries in one log may depend on entries in another. Pure. */
export function draftRestorePoint(observed: PointInput): Draft<RestorePointPlan> {
  const { cluster, point, notes = [], bypassed = [], leftBehind = [] } = observed;
  const target = findTarget(observed);
  const earlier = examineEarlierRun(observed, target.servers);
  const logs = observed.logs.map((held) => planLog(observed, held));
  const hasWork = earlier.isResumed || earlier.hasUncopied || logs.some(({ state }) => state !== 'there');
  const obstacles = findObstacles(observed, target, earlier, logs);
  const losses = findLosses(observed, hasWork);
  const decision = decide(obstacles, losses, hasWork);
  const remarks = obstacles.length === 0 ? notes : [];
  return {
    schemaVersion: 1,
    kind: 'restore-point',
    command: 'restore',
    cluster: { id: cluster.clusterId, name: cluster.name },
    decision,
    problems: [...obstacles, ...losses.descriptions, ...remarks],
    needs: losses.needs,
    given: losses.given,
    assumptions: decision === 'apply' ? listAssumptions(observed, target) : [],
    repository: observed.repository,
    replaces: observed.replaces,
    point: toPlannedPoint(point, observed.isArchived),
    ...omitUndefined({
      requested: observed.requested,
      requestedAt: observed.requestedAt,
      nextAt: observed.nextAt,
      incomplete: observed.incomplete,
      newer: observed.newer,
      unread: observed.unread,
      transferMs: observed.transferMs,
      doubts: unlessEmpty(losses.doubts),
      appendFirst: unlessFalse(observed.appendFirst || earlier.requiresAppendFirst),
      bypassed: unlessEmpty(bypassed),
      isResumed: unlessFalse(earlier.isResumed),
      abandons: earlier.abandons,
      newClusterId: target.newClusterId,
      admit: unlessEmpty(target.joining.map(({ serverId, storeId }) => ({ server: serverId, storeId }))),
      later: observed.later,
      unheard: unlessEmpty(target.unheard),
    }),
    servers: target.servers,
    logs,
    createdLater: listCreatedLater(observed),
    ...omitUndefined({ leftBehind: unlessEmpty(leftBehind) }),
  };
}

function unlessEmpty<T>(items: readonly T[]): readonly T[] | undefined {
  return items.length > 0 ? items : undefined;
}

function unlessFalse(value: boolean): true | undefined {
  return value ? true : undefined;
}

function decide(
  obstacles: readonly string[],
  losses: Losses,
  hasWork: boolean,
): RestorePointPlan['decision'] {
  if (obstacles.length > 0) return 'refuse';
  const isEveryLossAccepted = missingFlags(losses).length === 0;
  if (!isEveryLossAccepted) return 'refuse';
  return hasWork ? 'apply' : 'nothing to do';
}

/** A log needs `--accept-loss` if the moment lacks some of its entries, or if a better moment may exist. */
function findLosses(observed: PointInput, hasWork: boolean): Losses {
  const { point, logs, acceptLoss } = observed;
  // Once the restore has finished, the choice of its moment needs no further consent.
  const incomplete = hasWork ? observed.incomplete : undefined;
  const doubts = hasWork ? (observed.doubts ?? []) : [];
  const damaged = observed.unreadable ?? new Map<LogId, readonly Span[]>();
  // A better moment may have later entries of any log.
  const doubted = doubts.length > 0 ? logs.map(({ log }) => log.logId) : [];

  const atRisk = new Set([...(incomplete ?? []), ...damaged.keys(), ...doubted]);
  const risks = [...atRisk].map((logId) => ({ kind: 'accept-loss', subject: logId }) as const);
  const planned = [...logs.map(({ log }) => log.logId), ...(observed.incomplete ?? []), ...atRisk];
  const accepted = acceptLoss?.names ? expandAll(acceptLoss.names, planned) : acceptLoss;
  const { needs, given } = planConsents(risks, ({ subject }) => accepted?.has(subject) === true);
  const descriptions = listOf(
    incomplete && describeIncomplete({ at: point.at, incomplete }),
    ...[...damaged].map(([logId, spans]) => describeDamage(logId, spans)),
    ...doubts,
  );
  return { needs, given, descriptions, doubts };
}

function findTarget({ cluster, point, servers, empty }: PointInput): Target {
  const { isLost = false, joining = [], unreachable = [] } = empty ?? {};
  const newClusterId = isLost ? deriveClusterId(cluster.clusterId, point.id, joining) : undefined;
  return {
    clusterId: newClusterId ?? cluster.clusterId,
    newClusterId,
    servers: [...new Set([...servers, ...joining.map(({ serverId }) => serverId)])].sort(),
    joining,
    unheard: isLost ? unreachable : [],
  };
}

function examineEarlierRun(observed: PointInput, servers: ServerId[]): EarlierRun {
  const { point, registers, mayAbandon, status = { kind: 'none' } } = observed;
  const hasUncopied = [...registers.values()].some((chain) => isUncopied(point.id, chain));
  if (!hasStepsLeft(status))
    return {
      isResumed: false,
      hasUncopied,
      requiresAppendFirst: hasUncopied,
      obstacles: [],
      abandons: undefined,
    };

  const isResumed = status.restore.point.id === point.id;
  const isOpeningFirst = status.kind === 'opening' && status.restore.appendFirst === true;
  const obstacles = findEarlierObstacles(status, { point, mayAbandon, servers });
  const isAbandoned = !isResumed && obstacles.length === 0;
  return {
    isResumed,
    hasUncopied,
    requiresAppendFirst: hasUncopied || (isResumed && isOpeningFirst),
    obstacles,
    abandons: isAbandoned ? status.restore.point : undefined,
  };
}

/** Returns only the first kind of obstacle that applies, because the later kinds may merely follow from it. */
function findObstacles(
  observed: PointInput,
  { clusterId, servers }: Target,
  earlier: EarlierRun,
  logs: readonly PlannedLog[],
): readonly string[] {
  if (earlier.obstacles.length > 0) return earlier.obstacles;
  const inCluster = findPointObstacles({ ...observed, cluster: { clusterId }, servers });
  if (inCluster.length > 0) return inCluster;
  const needsServers = logs.some(({ state }) => state === 'to restore');
  return needsServers ? (observed.misplaced ?? []) : [];
}

function listAssumptions(observed: PointInput, { unheard }: Target): string[] {
  const isCopy = observed.replaces.length === 0;
  return listOf(
    !isCopy && REPLACED_IS_UNUSED,
    NO_NEWER_DATA,
    ...unsignedAssumption(observed),
    findPointDoubt(observed.point),
    observed.isArchived && NO_REFILLED_POSITIONS,
    unheard.length > 0 &&
      `The disks of ${listed(unheard)} are lost too. They could not be examined, and are left out.`,
  );
}

/** A log that an incomplete moment lacks did exist at the time. */
function listCreatedLater({ point, knownLogs, incomplete = [] }: PointInput): LogId[] {
  const existing = new Set([...point.logs.map(({ logId }) => logId), ...incomplete]);
  return knownLogs.filter((logId) => !existing.has(logId));
}

/** A restore never finishes that of another moment. The operator must say which of the two is meant. */
function findEarlierObstacles(
  status: UnfinishedRestore,
  { point: wanted, mayAbandon, servers }: Pick<PointInput, 'point' | 'mayAbandon' | 'servers'>,
): string[] {
  const { point, servers: holders } = status.restore;
  if (status.kind === 'needs rebuild')
    return [
      `The MetaStore has no current chain of ${logsText(status.outdated)}. Do not empty the servers, because they ` +
        'may have newer entries. The chains need a rebuild first, and `vlog-dr assess` shows its command.',
    ];
  if (point.id === wanted.id) return [];
  const unfinished =
    `The restore of another moment, ${formatTime(point.at)}, is unfinished. ` +
    `To finish that one, run \`${nextCommand('restore', '--to', point.id, '--apply')}\`.`;
  const startOver =
    'stop the MetaStore and the LogServers, start them on empty directories, and run this command again';
  const isCopying = status.kind === 'copying' || (status.kind === 'forgotten' && !status.hasBegunToOpen);
  if (!isCopying)
    return [
      `${unfinished} It has begun to open its logs, and clients may have appended to them. To give it up all the same, ${startOver}.`,
    ];
  if (!mayAbandon) return [`${unfinished} To give it up and restore this moment instead, add --abandon.`];
  const away = [...new Set(holders)].filter((id) => !servers.includes(id));
  if (away.length === 0) return [];
  return [
    `${unfinished} To give it up, start ${listed(away)}, which may hold some of its entries. If that is impossible, ${startOver}.`,
  ];
}

/**
 * Two operators who plan the same restore get the same id. The incarnations make it unique even if the stores
 * were cloned from a disk image.
 */
function deriveClusterId(former: ClusterId, pointId: string, stores: EmptyServers['joining']): ClusterId {
  const processes = stores.map(({ storeId, incarnation }) => `${storeId} ${incarnation}`).sort();
  const digest = digestOf([former, pointId, processes]);
  return toClusterId(digest.replace(/^(.{8})(.{4})(.{3})(.{3})(.{12}).*$/, '$1-$2-4$3-8$4-$5'));
}

export function describeDamage(logId: LogId, spans: readonly Span[]): string {
  return (
    `Positions ${ranges(spans)} of log ${logId} are no longer in the repository, or are damaged. ` +
    'Later entries, also in other logs, may depend on them. An earlier moment or restore point may be intact, ' +
    'and `vlog-dr backups verify` lists those moments.'
  );
}

const REPLACED_IS_UNUSED =
  'The lost cluster is gone or no longer in use. ' +
  'The restored cluster is a separate cluster, and does not get its later entries.';
const NO_NEWER_DATA =
  'Data that applications keep outside the logs (snapshots, databases) is not newer than the restored moment.';
/** A moment records only positions. A restore point has the digests of its objects. */
export const NO_REFILLED_POSITIONS: string =
  'No lost object of this moment was replaced with entries from servers that had been rolled back.';

function planLog(observed: PointInput, held: HeldLog): PlannedLog {
  const { log, objects, bytes, heldTo } = held;
  const { logId, from, end, gaps } = log;
  return {
    logId,
    from,
    end,
    objects,
    bytes,
    state: findLogState(observed, log),
    ...omitUndefined({
      gaps,
      unreadable: observed.unreadable?.get(logId),
      laterTo: heldTo > end ? heldTo : undefined,
    }),
  };
}

function findLogState(observed: PointInput, { logId, end }: HeldLog['log']): PlannedLog['state'] {
  const { registers, point, activeOn, isEarlier } = observed;
  const chain = registers.get(logId);
  const first = chain?.segments[0];
  if (chain === undefined || first === undefined) return 'to restore';

  const hasTrimmedFirstSegment = first.index > 0;
  if (isEarlier && hasTrimmedFirstSegment) return 'there';
  const beginsWithPoint = first.end === end && isRestoredFrom(point.id, logId, first.logletId);
  if (!beginsWithPoint) return 'to restore';

  const { logletId, durability, nodeset } = lastSegment(chain);
  const activeServers = activeOn.get(logletId) ?? new Set();
  const acceptsAppends = containsCommitQuorum(quorumSystem(durability, nodeset), activeServers);
  return acceptsAppends ? 'there' : 'to go on';
}
