import { omitUndefined } from '../compare.ts';
import { refusal } from '../errors.ts';
import type { LogId } from '../ids.ts';
import { formatTime } from '../moment.ts';
import type { Chain } from './chain.ts';
import type { Descriptor } from './descriptor.ts';
import { isRestoredFrom } from './restorePoint.ts';
import { describeRestoring, type RestoreState } from './restoreState.ts';

/** The repository's account of the restore. Releases up to 0.6.0 recorded no `intent`. */
export interface RestoreOrigin extends Pick<RestoreState, 'source' | 'formerId' | 'point'> {
  readonly logs: readonly { readonly logId: LogId }[];
  readonly intent?: Pick<RestoreState, 'replaces'> & { readonly isFinished: boolean };
}

export interface ObservedLogs {
  readonly registers: ReadonlyMap<LogId, Chain> | 'unknown';
  /** The logs for which a loglet or a chain snapshot proves that they have accepted appends. */
  readonly opened: ReadonlySet<LogId>;
  /** The logs whose register is older than the other evidence, or is empty although they were opened. */
  readonly outdated: readonly LogId[];
  readonly loglets: readonly Descriptor[];
  readonly hasAllServers: boolean;
}

/** The three sources. A source is `unknown` if it has failed, or was not asked. */
export interface RestoreObservation {
  readonly record: RestoreState | 'none' | 'unknown';
  /** If only the name of the newest record is known, it says whether the restore has `begun` or `finished`. */
  readonly origin: RestoreOrigin | 'begun' | 'finished' | 'none' | 'unknown';
  readonly logs: ObservedLogs | 'unknown';
}

/** The optional fields are lost with the MetaStore's record. */
export type KnownRestore = Pick<RestoreState, 'source' | 'formerId' | 'point' | 'servers'> &
  Partial<Pick<RestoreState, 'requested' | 'replaces' | 'appendFirst' | 'damaged'>>;

interface Progress {
  readonly restore: KnownRestore;
  /** The logs of the restored moment that were never opened. */
  readonly missing: readonly LogId[];
  /** Whether the MetaStore records the restore as running, so that clients and followers wait for it. */
  readonly isRecorded: boolean;
}

export type UnfinishedRestore =
  /** The MetaStore records the restore. No log is open, so it can be abandoned. */
  | { readonly kind: 'copying'; readonly restore: RestoreState }
  /** The MetaStore records the restore, and clients may have appended to some logs. */
  | { readonly kind: 'opening'; readonly restore: RestoreState }
  /** Logs are missing, and the MetaStore's record is lost or cannot be read. */
  | (Progress & { readonly kind: 'forgotten'; readonly hasBegunToOpen: boolean })
  /** The MetaStore was lost or put back from a snapshot, and lacks the current chains of open logs. */
  | (Progress & { readonly kind: 'needs rebuild'; readonly outdated: readonly LogId[] })
  /** A client has created logs of the moment again, without their entries. */
  | (Progress & { readonly kind: 'blocked'; readonly recreated: readonly LogId[] })
  /** Every log is open, but the record was lost before the repository learned of the end. */
  | { readonly kind: 'open'; readonly restore: KnownRestore }
  /** The repository records the end. The MetaStore is a copy from during the restore, or has missed its last write. */
  | { readonly kind: 'outdated record'; readonly restore: RestoreState };

export type RestoreStatus =
  | UnfinishedRestore
  /** The restore has finished, but could not write to the repository. */
  | { readonly kind: 'unpublished'; readonly restore: RestoreState }
  | { readonly kind: 'finished'; readonly restore?: KnownRestore }
  | { readonly kind: 'none'; readonly restore?: never }
  /** The sources that were read show no restore, but the others might. */
  | { readonly kind: 'unknown'; readonly restore?: never };

/** Decides how far the restore of a whole cluster has got (protocol §10). */
export function judgeRestore({ record, origin, logs }: RestoreObservation): RestoreStatus {
  if (typeof record === 'object') return judgeRecorded(record, origin, logs);
  if (origin === 'none') return { kind: record };
  if (typeof origin === 'string') return { kind: origin === 'finished' ? 'finished' : 'unknown' };
  const loglets = logs === 'unknown' ? [] : logs.loglets;
  const servers = loglets.flatMap(({ nodeset }) => nodeset.map(({ serverId }) => serverId));
  const { source, formerId, point, intent } = origin;
  const restore = { source, point, servers, ...omitUndefined({ formerId, replaces: intent?.replaces }) };
  if (intent?.isFinished) return { kind: 'finished', restore };
  if (logs === 'unknown') return { kind: 'unknown' };
  const missing = listMissing(origin, logs);
  // Without an intent, only the logs show the end of a restore.
  if (intent === undefined && missing.length === 0) return { kind: 'finished', restore };
  const isUnseen = logs.registers === 'unknown' && !logs.hasAllServers;
  if (record === 'unknown' && (missing.length === 0 || isUnseen)) return { kind: 'unknown' };
  const obstacle = findObstacle({ restore, missing, isRecorded: false }, origin, logs);
  if (obstacle !== undefined) return obstacle;
  if (missing.length === 0) return { kind: 'open', restore };
  // With --append-first, a log gets its second loglet before its register.
  const hasSuccessor = loglets.some(({ index, logId }) => index > 0 && missing.includes(logId));
  const hasBegunToOpen = missing.length < origin.logs.length || hasSuccessor;
  return { kind: 'forgotten', restore, missing, isRecorded: false, hasBegunToOpen };
}

/** A record can be older than the truth, but never newer, so each other source can only advance the state. */
function judgeRecorded(
  restore: RestoreState,
  found: RestoreObservation['origin'],
  logs: RestoreObservation['logs'],
): RestoreStatus {
  if (restore.stage === 'finished') {
    const isUnpublished =
      typeof found === 'object' ? !found.intent?.isFinished : found === 'none' || found === 'begun';
    return { kind: isUnpublished ? 'unpublished' : 'finished', restore };
  }
  // A cluster that receives further logs keeps the origin of its first restore.
  const origin = typeof found === 'object' && found.point.id === restore.point.id ? found : undefined;
  const hasFinished = origin?.intent?.isFinished === true;
  if (logs === 'unknown') return { kind: hasFinished ? 'outdated record' : restore.stage, restore };
  const progress = { restore, missing: origin ? listMissing(origin, logs) : [], isRecorded: true };
  const obstacle = findObstacle(progress, origin, logs);
  if (obstacle !== undefined) return obstacle;
  // A finished restore has opened every log, so an unreachable server may hold the missing ones.
  if (hasFinished && progress.missing.length > 0 && !logs.hasAllServers)
    return { kind: 'needs rebuild', ...progress, missing: [], outdated: progress.missing };
  if (hasFinished) return { kind: 'outdated record', restore };
  // A rebuild opens the logs whose copy is complete.
  const registers = logs.registers === 'unknown' ? [] : [...logs.registers.values()];
  const hasOpenLog = registers.some((chain) => beginsWithRestored(chain, restore));
  return { kind: hasOpenLog ? 'opening' : restore.stage, restore };
}

function listMissing(origin: RestoreOrigin, { registers, opened }: ObservedLogs): LogId[] {
  const isOpen = (logId: LogId): boolean =>
    opened.has(logId) || (registers !== 'unknown' && registers.has(logId));
  return origin.logs.map(({ logId }) => logId).filter((logId) => !isOpen(logId));
}

/** Returns the state of a restore that cannot simply be repeated. */
function findObstacle(
  progress: Progress,
  origin: RestoreOrigin | undefined,
  { registers, outdated }: ObservedLogs,
): UnfinishedRestore | undefined {
  if (registers === 'unknown') return undefined;
  const logIds = origin?.intent?.isFinished === false ? origin.logs.map(({ logId }) => logId) : [];
  const recreated = logIds.filter((logId) => {
    const chain = registers.get(logId);
    return chain?.segments[0]?.index === 0 && !beginsWithRestored(chain, progress.restore);
  });
  if (recreated.length > 0) return { kind: 'blocked', ...progress, recreated };
  // Every log counts, because a repeated restore deletes the restored loglets that no register names.
  return outdated.length > 0 ? { kind: 'needs rebuild', ...progress, outdated } : undefined;
}

function beginsWithRestored({ logId, segments: [first] }: Chain, { point }: KnownRestore): boolean {
  return first !== undefined && isRestoredFrom(point.id, logId, first.logletId);
}

export function hasStepsLeft(status: RestoreStatus): status is UnfinishedRestore {
  return !['unpublished', 'finished', 'none', 'unknown'].includes(status.kind);
}

/** Throws `E_RESTORING` in the states in which a new log, a backup or a verification could overlook restored logs. */
export function refuseIfRestoring(status: RestoreStatus): void {
  if (!hasStepsLeft(status) || status.kind === 'open') return;
  const { id, at } = status.restore.point;
  const context = { point: id, at };
  if (status.kind === 'copying' || status.kind === 'opening')
    throw refusal('E_RESTORING', { message: describeRestoring(status.restore), context });
  const restore = `The restore of this cluster to ${formatTime(at)}`;
  const message =
    status.kind === 'outdated record'
      ? `${restore} has finished, but the MetaStore still records it as running.`
      : `${restore} is unfinished, and the MetaStore lacks the current chains of some logs.`;
  throw refusal('E_RESTORING', { message, hint: 'Run `vlog-dr assess` to see how to finish it.', context });
}
