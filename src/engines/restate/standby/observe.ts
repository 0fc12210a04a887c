import { largest } from '../../../core/compare.ts';
import { causeOf, isFailure, PortError } from '../../../core/errors.ts';
import type { Services } from '../../../core/restate/application/services.ts';
import { listAnswered } from '../../../core/restate/evidence.ts';
import { canExtend } from '../../../core/restate/logs/endLog.ts';
import { findExtent } from '../../../core/restate/restore/history.ts';
import {
  hasOwnSegment,
  type StandbyCut,
  type StandbyLoss,
  type StandbyState,
} from '../../../core/restate/standby/standby.ts';
import type { StandbyObservation } from '../../../core/restate/standby/standbyHealth.ts';
import { CHAINS, lastReplicated, NODES } from '../../../core/restate/values.ts';
import { listRelatedBranches } from '../../../repository/restate/bases/branches.ts';
import { readPromotion } from '../../../repository/restate/bases/promotions.ts';
import { describeCluster, findLineage } from '../../../repository/restate/lineage.ts';
import { findArchiveEnd } from '../../../repository/restate/records/archiveEnd.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import { readClusterTime } from '../client/clusterClock.ts';
import type { RestateContext } from '../context.ts';
import { decodeChains, decodeNodes } from '../format/decode.ts';
import { EditWatch } from '../history/replayedEdits.ts';
import { ServiceLedger } from '../moments/serviceLedger.ts';
import { describeDamage } from '../moments/source.ts';
import type { Standby } from './context.ts';
import { CutFinder } from './cutFinder.ts';
import { observeFit } from './fit.ts';
import { hasIngestedEvent } from './producers.ts';
import { openHistory } from './replicator.ts';
import { loadServices, readRegister } from './state.ts';
import { readMark } from './switchoverMark.ts';

/**
 * Reads the standby's nodes and production's archive. It changes nothing, and does not contact production.
 */
export async function observeStandby(
  context: RestateContext,
  state: StandbyState,
): Promise<StandbyObservation> {
  const { cluster, backups, clock } = context;
  // The time is read first, so that slow requests do not look like lag.
  const now = await readClusterTime({ cluster, clock });
  const [observed, { nodes }, chains, replicas, archive, fit, switchover] = await Promise.all([
    cluster.observe(),
    readRegister(cluster, NODES, decodeNodes),
    readRegister(cluster, CHAINS, decodeChains),
    cluster.replicas(),
    observeArchive(backups, state),
    observeFit(context, state),
    readMark(cluster),
  ]);
  const joined = listAnswered(observed).flatMap(({ ident }) => ident.node?.id ?? []);
  const partitions = state.cut.logs.map(({ logId, end }) => {
    const segments = chains.logs.get(logId) ?? [];
    const { nodeset = joined, replication = chains.defaultReplication ?? {} } =
      lastReplicated(segments) ?? {};
    const own = replicas?.filter(({ partitionId }) => partitionId === logId);
    const working = own?.filter(({ broken }) => broken === undefined) ?? [];
    const applied = working.map(({ appliedLsn }) => appliedLsn).reduce(largest, 0n);
    return {
      id: logId,
      end,
      replicas: own === undefined ? null : working.length,
      unapplied: working.length === 0 ? null : Number(largest(0n, end - 1n - applied)),
      isWritable: canExtend(
        replication,
        nodeset.filter((id) => joined.includes(id)),
        nodes,
      ),
      hasDiverged: hasOwnSegment(segments) || working.some(({ leads }) => leads),
    };
  });
  const inService = nodes.filter(({ storageState }) => storageState !== 'disabled');
  return {
    state,
    now,
    archive,
    fit,
    ...(switchover && { switchover }),
    partitions,
    nodes: inService.map(({ id, name }) => ({ name, isReachable: joined.includes(id) })),
  };
}

export async function observeArchive(
  backups: SetBackups | undefined,
  { source, cut, fingerprint }: StandbyState,
): Promise<StandbyObservation['archive']> {
  if (backups === undefined) return { failure: 'The configuration names no repository.' };
  try {
    const [{ histories }, current] = await Promise.all([
      new RecordArchive(backups.repository, BigInt(source.fingerprint)).summarize(),
      findCurrentCluster(backups, BigInt(source.fingerprint)).then(String),
    ]);
    const newest = histories.at(-1);
    const isOther = current !== source.fingerprint && current !== fingerprint;
    if (isOther && !(await hasOutlivedRestores(backups, BigInt(source.fingerprint))))
      return {
        replacedBy: current,
        outdated:
          `A restore or a promotion has replaced production with cluster ${current}. If that was only a rehearsal, ` +
          `keep this standby as it is. Otherwise set its \`cluster.fingerprint\` to "${current}", and restart its replicator.`,
      };
    if (newest === undefined) return { failure: `It has no archive of cluster ${source.fingerprint}.` };
    const until = Math.max(...histories.map(({ completeUntil = 0 }) => completeUntil));
    const known = { until, ...(current === fingerprint && { isPromotionRecorded: true as const }) };
    if (newest.number !== source.history)
      return {
        ...known,
        outdated: `The archive has begun history ${newest.number}, which the standby cannot continue.`,
      };
    if (newest.logs.length > cut.logs.length) return { ...known, outdated: 'Production has new partitions.' };
    if (cut.logs.some(({ logId, end }) => (findExtent(newest, logId)?.from ?? 0n) > end))
      return { ...known, outdated: 'The records that the standby needs next have expired from the archive.' };
    return known;
  } catch (error) {
    if (!isFailure(error)) throw error;
    return { failure: causeOf(error) };
  }
}

/** Follows restores and promotions from a cluster to the one that has replaced it last. */
export async function findCurrentCluster(backups: SetBackups, configured: bigint): Promise<bigint> {
  const origins = (await listRelatedBranches(backups, configured)).flatMap(({ origin }) => origin ?? []);
  origins.sort((a, b) => b.restoredAt - a.restoredAt);
  const line = new Set([String(configured)]);
  // A set's iterator also visits the elements that are added on the way.
  for (const fingerprint of line) {
    const next =
      origins.find(({ replaces }) => replaces === fingerprint)?.fingerprint ??
      (await readPromotion(backups.repository, fingerprint))?.successor;
    if (next !== undefined) line.add(next);
  }
  return BigInt([...line].at(-1) ?? configured);
}

/** Whether the cluster has later backups than all that were restored from it, so that those were rehearsals. */
async function hasOutlivedRestores(backups: SetBackups, fingerprint: bigint): Promise<boolean> {
  if ((await readPromotion(backups.repository, fingerprint)) !== undefined) return false;
  const { current, withLaterData } = await findLineage(backups, fingerprint);
  return current === fingerprint && withLaterData.length === 0;
}

/** Finds the cluster from which a standby is seeded. It follows promotions, but never guesses that a restore was real. */
export async function findProduction(backups: SetBackups, configured: bigint): Promise<bigint> {
  let production = configured;
  for (const seen = new Set<bigint>(); !seen.has(production); ) {
    seen.add(production);
    production = BigInt((await readPromotion(backups.repository, production))?.successor ?? production);
  }
  const current = await findCurrentCluster(backups, production);
  if (current === production || (await hasOutlivedRestores(backups, production))) return production;
  throw new PortError('unavailable', {
    subject: 'seed the standby',
    message:
      `cluster ${await describeCluster(backups, current)} was restored in place of cluster ${production}. If it is ` +
      `production, set \`cluster.fingerprint\` to "${current}", and restart the replicator. If it was a rehearsal, ` +
      'stop it, and back up production',
  });
}

export interface Preview {
  readonly cut: StandbyCut;
  readonly loss: StandbyLoss;
  readonly services: Services;
  /** Why the cut ends before the archive does, apart from messages in flight. */
  readonly obstacles: readonly string[];
  /** The obstacles are missing objects, which may still arrive. */
  readonly mayBeLate?: boolean;
  /** The records that the standby has yet to receive contain an event of the ingestion API. */
  readonly hasNewEvents?: boolean;
  /** Why the standby would apply the remaining records differently than production did. */
  readonly outgrown?: string | undefined;
}

/** Finds the cut that a promotion would reach now, without storing anything. */
export async function previewPromotion(
  context: Standby,
  { state, archive }: Pick<StandbyObservation, 'state' | 'archive'>,
): Promise<Preview> {
  const saved = await loadServices(context.cluster);
  const describe = (registers: typeof saved) => new ServiceLedger(registers).findInForce(new Map()).services;
  let { cut } = state;
  const unread = { cut, loss: describeUnknownLoss(cut), services: describe(saved), obstacles: [] };
  if (archive.failure !== undefined || !['following', 'promoting'].includes(state.phase)) return unread;
  try {
    const finder = CutFinder.fromCut(await openHistory(context, state.source), cut, saved);
    const edits = new EditWatch();
    let hasNewEvents = false;
    for (let hasMore = true; hasMore; ) {
      const advance = await finder.advance();
      ({ cut = cut, hasMore } = advance);
      for (const records of advance.records.values()) edits.add(records);
      hasNewEvents ||= [...advance.records.values()].some(hasIngestedEvent);
    }
    const { beyond } = await findArchiveEnd(
      new RecordArchive(context.backups.repository, BigInt(state.source.fingerprint)),
    );
    const obstacles = [...finder.obstacles, ...beyond.map((problem) => describeDamage(problem).message)];
    return {
      cut,
      hasNewEvents: hasNewEvents || hasIngestedEvent(finder.remaining),
      outgrown: edits.describe(),
      loss: finder.describeLoss(),
      services: describe(finder.services),
      obstacles,
      mayBeLate: obstacles.length > 0 && finder.mayBeLate && beyond.every(({ state }) => state === 'missing'),
    };
  } catch (error) {
    if (!isFailure(error)) throw error;
    return { ...unread, obstacles: [`The archive cannot be read: ${causeOf(error)}`] };
  }
}

export function describeUnknownLoss({ at, newestAt }: StandbyCut): StandbyLoss {
  return { at, newestAt, records: 0, calls: [], setBack: 0 };
}
