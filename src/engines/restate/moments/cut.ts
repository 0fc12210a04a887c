import { type BaseRef, Bases } from '../../../repository/restate/bases/bases.ts';
import { listRegisters } from '../../../repository/restate/bases/format.ts';
import { findFirstMoment, isContinued, isPoint } from '../../../repository/restate/records/lastRecords.ts';
import { findHistoryEnd, findLastRecordTimes } from '../../../repository/restate/records/moments.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import { type Candidate, hasLaterDeployment, listCandidates } from './candidates.ts';
import { type Cut, type Cuts, Scan, type ScanRequest } from './scan.ts';
import { ServiceLedger } from './serviceLedger.ts';
import {
  checkAllButSnapshots,
  checkChunks,
  type Damage,
  describeDamage,
  type Progress,
  readBase,
  type Source,
  toDamage,
} from './source.ts';

/** A cut, for which every object that was read is intact. */
export interface Restorable extends Cuts {
  readonly source: Source;
  /**
   * Set if the cut is complete only if no record was committed after this time. Nothing in the repository
   * shows that.
   */
  readonly assumesIdleFrom?: number;
  /**
   * Set if the base's deployments or rules belong to the cut only if the base is older than its writer
   * stated.
   */
  readonly assumesClockAhead?: boolean;
}

export interface Search {
  /** The latest restorable moment at or before the wanted one. */
  readonly found?: Restorable;
  /** The objects that made the search settle for an earlier moment or an older base. */
  readonly damage: readonly Damage[];
  /** Whether `found` is earlier than it would be without the damage. */
  readonly isShortened: boolean;
}

export interface CutSearch extends Progress {
  readonly backups: SetBackups;
  /** Set if the caller verifies the snapshots while it copies them, so that they are downloaded only once. */
  readonly skipsSnapshots?: boolean;
}

function checkBase(source: Source, context: CutSearch): Promise<number> {
  return context.skipsSnapshots === true ? checkAllButSnapshots(source) : checkChunks(source, context);
}

/** Checks the base of a restore point. Throws `E_BAD_DATA` if an object is missing or damaged. */
export async function checkPoint(
  context: CutSearch,
  fingerprint: bigint,
  point: Pick<BaseRef, 'id' | 'at'>,
): Promise<Restorable & { readonly bytes: number }> {
  const bases = new Bases(context.backups.repository, fingerprint);
  const source = { bases, base: await readBase(bases, bases.refOf(point)) };
  return { source, cut: cutAtBarrier(source, source.base.at), bytes: await checkBase(source, context) };
}

/**
 * The registers of a restore point did not change while the logs were paused, so they are those of its cut.
 */
function cutAtBarrier({ base }: Source, at: number): Cut {
  const ends = new Map(base.logs.map(({ logId, end }) => [logId, end]));
  return { at, ends, proof: 'barrier', inForce: new ServiceLedger(listRegisters(base)).findInForce(ends) };
}

/**
 * Finds the latest moment at or before `wanted` that can be restored. It tries older bases if the newest is
 * damaged.
 */
export async function findRestorable(
  context: CutSearch,
  fingerprint: bigint,
  wanted: number,
): Promise<Search> {
  const { repository } = context.backups;
  const [bases, archive] = [new Bases(repository, fingerprint), new RecordArchive(repository, fingerprint)];
  const { histories, problems } = await archive.summarize();
  const damage = problems.map(describeDamage);
  let expected: number | undefined;
  let found: Restorable | undefined;
  for await (const candidate of listCandidates(bases, histories, wanted)) {
    const reach = Math.min(wanted, Math.max(candidate.from, candidate.until));
    // An older base helps only if its history goes beyond a restore point that no history continues.
    if (found !== undefined && reach <= found.cut.at) {
      if (candidate.history === undefined) continue;
      break;
    }
    try {
      if ('damage' in candidate) damage.push(candidate.damage);
      else {
        const next = await tryCandidate({ ...context, bases, archive, wanted, damage }, candidate);
        if (next === undefined) continue;
        if (found === undefined || next.cut.at > found.cut.at) found = next;
        if (next.source.archive === undefined && next.cut.at < wanted) continue;
        expected ??= reach;
        break;
      }
    } catch (error) {
      damage.push(toDamage(error));
    }
    expected ??= reach;
  }
  const unique = [...new Map(damage.map((one) => [one.key, one])).values()];
  if (found === undefined) return { damage: unique, isShortened: damage.length > 0 };
  const isArchiveCut = (found.source.archive?.problems ?? []).some(({ records }) => records !== undefined);
  const isShortened = found.cut.at < (expected ?? 0) || (isArchiveCut && found.cut.at < wanted);
  return { found, damage: unique, isShortened };
}

interface Searching extends CutSearch {
  readonly bases: Bases;
  readonly archive: RecordArchive;
  readonly wanted: number;
  /** Receives the objects that force an earlier moment. */
  readonly damage: Damage[];
}

/**
 * Returns `undefined` if the base is not meant for the wanted moment. Throws if even its own moment is
 * unreadable.
 */
async function tryCandidate(
  searching: Searching,
  { base, times, history, until }: Exclude<Candidate, { damage: Damage }>,
): Promise<Restorable | undefined> {
  const { bases, archive, wanted } = searching;
  // A follower's base is not a restorable moment until the archive has caught up with it.
  if (history === undefined && !isPoint(base)) return undefined;
  let source: Source = { bases, base, archive: history && (await archive.open(history.number)) };
  const { from, notBefore } = await findFirstMoment(source, { ...base, moment: times.moment });
  if (notBefore > wanted) return undefined;
  const earliest = Math.min(wanted, from);
  if (isPoint(base) && !(await isContinued(source, { ...base, moment: earliest }))) source = { bases, base };
  await checkBase(source, searching);
  // The summary assumes that every listed batch is intact, so the history may end earlier now that all were
  // read.
  const read = source.archive?.history;
  const isShorter = read !== undefined && (read.completeUntil ?? 0) < (history?.completeUntil ?? 0);
  const end = isShorter ? Math.min(until, findHistoryEnd(read, [times])) : until;
  const at = read === undefined ? earliest : Math.max(earliest, Math.min(wanted, end));
  const cuts = await cutByTime(searching, source, { at, earliest });
  // If the base is really later than the wanted moment, its registers may be too.
  if (times.moment > wanted && !cuts.cut.inForce.isLogged) return undefined;
  // Idle partitions keep their snapshots, so the base's stated time may be right although it was corrected.
  const isLogged = cuts.cut.inForce.isLogged && cuts.proven?.inForce.isLogged !== false;
  const assumesClockAhead = times.at > wanted && !isLogged;
  if (assumesClockAhead && hasLaterDeployment(base, wanted)) return undefined;
  const found = assumesClockAhead ? { ...cuts, assumesClockAhead } : cuts;
  if (history === undefined || history.clockEpoch !== undefined || found.cut.proof === 'barrier')
    return found;
  const { anyLog } = findLastRecordTimes(history);
  return found.cut.at > anyLog ? { ...found, assumesIdleFrom: anyLog } : found;
}

async function cutByTime(
  { damage, wanted, ...progress }: Searching,
  source: Source,
  { at: latest, earliest }: Omit<ScanRequest, 'reach'>,
): Promise<Restorable> {
  damage.push(...(source.archive?.problems ?? []).map(describeDamage));
  let request: ScanRequest = { at: latest, earliest, reach: wanted === Infinity ? 'archive' : 'moment' };
  for (;;) {
    const { at, reach } = request;
    const mayGoFurther = reach === 'archive' && source.archive !== undefined;
    if (at === earliest && isPoint(source.base) && !mayGoFurther)
      return { source, cut: cutAtBarrier(source, at) };
    const scan = new Scan(source, request);
    try {
      const cuts = await scan.run(progress);
      if (reach !== 'base') return { source, ...cuts };
      return { source, ...cuts, assumesIdleFrom: source.base.begunAt ?? earliest };
    } catch (error) {
      if (reach === 'base') throw error;
      damage.push(toDamage(error));
      const before = Math.min(at - 1, scan.readableUntil);
      request = { at: Math.max(earliest, before), earliest, reach: before < earliest ? 'base' : 'moment' };
    }
  }
}
