import { omitUndefined } from '../../../core/compare.ts';
import type { LogId } from '../../../core/ids.ts';
import type { IncompleteMoment } from '../../../core/native/incompleteMoment.ts';
import { type ArchiveReport, MAX_LAG_MS } from '../../../core/restate/restore/archiveReport.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { hideObjects, withoutKnownDamage } from '../../checks/knownDamage.ts';
import { type ObjectProblem, toMissing } from '../../checks/problem.ts';
import { findListedAt } from '../catalogue/store.ts';
import { LogArchive } from '../data/logArchive.ts';
import { listNeeds, toLogOfCut } from '../resolve/needs.ts';
import type { Hole } from '../resolve/resolution.ts';
import type { Purpose } from '../resolve/resolver.ts';
import { checkNeeds, Resolver } from '../resolve/resolver.ts';
import { batchesPrefix, type LogletSpan, parseSummary, periodsPrefix } from './format.ts';
import { findIncompleteMoment } from './incomplete.ts';
import {
  compareRanks,
  type LogLayout,
  listLongestLogs,
  type Moment,
  type MomentChange,
  type MomentLog,
  type Rank,
  rankMoment,
  replayMoments,
} from './moment.ts';
import { newestFirst } from './moments.ts';
import {
  type ArchiveLocation,
  listBatchedSpans,
  outlinePeriods,
  type Period,
  type PeriodContent,
  readBatch,
  readPeriod,
} from './periods.ts';
import { mergeSpans } from './stored.ts';

type TimeRange = { readonly from: number; readonly until: number };

/** `logId` names the log whose entries are missing. */
export interface MomentProblem extends ObjectProblem {
  readonly logId?: LogId;
}

/** Finds the first hole of a log at a moment. It is also one of every later moment with the same layout. */
async function findHole(resolver: Resolver, log: MomentLog): Promise<Hole | undefined> {
  for (const need of listNeeds(toLogOfCut(log))) {
    const [hole] = (await resolver.check(need)).holes;
    if (hole !== undefined) return hole;
  }
  return undefined;
}

interface CheckedMoment {
  /** Absent if there is no moment, or if it cannot be read. */
  readonly moment?: Moment | undefined;
  readonly problems: MomentProblem[];
  /** True if an older open period is damaged, which may affect other moments. */
  readonly hasOlderDamage?: boolean;
}

/** Checks the newest moment. It reads every batch of the open periods, but only lists the data objects. */
export async function checkNewestMoment(
  location: ArchiveLocation,
  periods: readonly Period[],
): Promise<CheckedMoment> {
  const [newest] = newestFirst(periods);
  if (newest === undefined) return { problems: [] };
  const { open, batched } = await readOpenPeriods(location, periods);
  const { changes, damage } = open.get(newest) ?? (await readPeriod(location, newest));
  if (damage.length > 0) return { problems: damage.map((one) => ({ ...one, state: 'damaged' })) };
  const moment = replayMoments(changes);
  return {
    moment,
    problems: await findMissingEntries(location, [...(moment?.logs.values() ?? [])], batched),
    hasOlderDamage: [...open.values()].some((content) => content.damage.length > 0),
  };
}

/**
 * Like `checkNewestMoment`, with so few requests that a follower can repeat it often. If the period is open, it
 * checks only the first moment, and that no batch is missing.
 */
export async function checkNewestPeriod(
  location: ArchiveLocation,
  periods: readonly Period[],
  purpose?: Purpose,
): Promise<CheckedMoment> {
  const [newest] = newestFirst(periods);
  const key = newest?.sources.find((one) => parseSummary(one)?.firstAt !== 0);
  if (newest === undefined || key === undefined) return { problems: [] };
  if (!isWhole(newest)) {
    const prefix = batchesPrefix(location.clusterId, newest.id);
    return { problems: [toMissing(prefix, 'One of these batches is lost or damaged.')] };
  }
  const read = await readBatch(location.repository, key);
  if (!read.ok) return { problems: [{ key, state: 'damaged', problem: read.problem }] };
  const moment = replayMoments(read.value.moments);
  const logs = [...(moment?.logs.values() ?? [])];
  const batched = await listBatchedSpans(location, periods.filter(isWhole));
  return { moment, problems: await findMissingEntries(location, logs, batched, purpose) };
}

function isWhole({ isOpen, sources, batches }: Period): boolean {
  return !isOpen || sources.length === batches;
}

interface CheckedIncomplete {
  /** Absent unless it can be restored. `entries` is the sum of the logs' ends. */
  readonly newer?: IncompleteMoment & { readonly entries: bigint };
  readonly problems: readonly ObjectProblem[];
}

/** Checks the newest incomplete moment after the given time. */
export async function checkNewestIncomplete(
  location: ArchiveLocation,
  after: number,
): Promise<CheckedIncomplete> {
  const { moment, damage } = await findIncompleteMoment(location, after);
  const problems = damage.map(({ key, problem }): ObjectProblem => ({ key, state: 'damaged', problem }));
  if (moment?.incomplete === undefined) return { problems };
  const { at, incomplete, logs } = moment;
  const whole = [...logs.values()].filter(({ layout }) => !incomplete.includes(layout.logId));
  const missing = await findMissingEntries(location, whole, await listBatchedSpans(location));
  return missing.length === 0
    ? { problems, newer: { at, incomplete, entries: rankMoment(moment)[2] } }
    : { problems: [...problems, ...missing.map(({ key, problem }) => toMissing(key, problem))] };
}

export function addProblems<Report extends { readonly problems: readonly ObjectProblem[] }>(
  report: Report,
  problems: readonly ObjectProblem[],
): Report {
  const added = problems.filter(({ key }) => report.problems.every((known) => known.key !== key));
  return { ...report, problems: [...report.problems, ...added] };
}

/** The data objects must be listed after the batches, because they replace batches. */
async function findMissingEntries(
  location: ArchiveLocation,
  logs: readonly MomentLog[],
  batched: readonly LogletSpan[],
  purpose: Purpose = 'report',
): Promise<MomentProblem[]> {
  const resolver = new Resolver(new LogArchive(location), { purpose, listBatched: async () => batched });
  const problems: MomentProblem[] = [];
  for (const log of logs) {
    const { problem } = (await findHole(resolver, log)) ?? {};
    if (problem !== undefined) problems.push({ ...problem, logId: log.layout.logId });
  }
  return problems;
}

/**
 * Reads every index and open batch, and finds the moments whose entries exist. `intact` hides the data objects
 * that are known to be damaged. Returns `undefined` if there is no archive.
 */
export async function checkMoments(
  location: ArchiveLocation,
  intact: ArchiveLocation = location,
): Promise<ArchiveReport | undefined> {
  const first = await checkOnce(location, intact, 'report');
  // A concurrent prune or an outdated catalogue looks like damage, so a problem is confirmed.
  return first?.problems.length ? await checkOnce(location, intact, 'decision') : first;
}

async function checkOnce(
  location: ArchiveLocation,
  intact: ArchiveLocation,
  purpose: Purpose,
): Promise<ArchiveReport | undefined> {
  const prefix = periodsPrefix(location.clusterId);
  const hasDamagedIndex = intact.repository.hiddenKeys?.().some((key) => key.startsWith(prefix));
  const { periods, skipped } = await outlinePeriods(location, () => purpose === 'report' && !hasDamagedIndex);
  if (periods.length === 0) return undefined;
  const { open, batched } = await readOpenPeriods(location, periods);
  const resolver = new Resolver(new LogArchive(intact), { purpose, listBatched: async () => batched });
  if ((await checkNeeds(resolver, skipped.needs)).length > 0)
    return await checkOnce(location, intact, 'decision');

  const problems = new Map<string, ObjectProblem>();
  const checked = await TaskPool.each(periods, PERIODS_AT_A_TIME, async (period) => {
    const { changes, damage } = open.get(period) ?? (await readPeriod(location, period));
    for (const one of damage) problems.set(one.key, { ...one, state: 'damaged' });
    const lost = damage.length > 0 ? markLostMoments(period, changes) : [];
    return {
      period,
      lost,
      ranges: groupByState([...(await judgeMoments(changes, resolver, problems)), ...lost]),
    };
  });
  const contested = listContested(checked);
  const ranked = await TaskPool.each([...contested], PERIODS_AT_A_TIME, async (period) => {
    const { changes } = open.get(period) ?? (await readPeriod(location, period));
    return (await judgeMoments(changes, resolver, problems)).map((moment, index) => ({
      ...moment,
      rank: rankMoment(replayMoments(changes.slice(0, index + 1))),
    }));
  });
  const ranges = [
    ...skipped.times,
    ...checked.flatMap((one) => (contested.has(one.period) ? [] : one.ranges)),
    ...groupByState(
      judgeTimes([
        ...ranked.flat(),
        ...checked.flatMap((one) => (contested.has(one.period) ? one.lost : [])),
      ]),
    ),
  ];
  return { histories: [], restorable: joinRanges(ranges), problems: [...problems.values()] };
}

/** `batched` lists the entries in the intact batches. */
async function readOpenPeriods(location: ArchiveLocation, periods: readonly Period[]) {
  const open = new Map<Period, Omit<PeriodContent, 'batches'>>();
  const batched: LogletSpan[] = [];
  for (const period of periods.filter(({ isOpen }) => isOpen)) {
    const { batches, ...content } = await readPeriod(location, period);
    open.set(period, content);
    batched.push(...mergeSpans(batches.flatMap(({ runs }) => runs)));
  }
  return { open, batched };
}

const PERIODS_AT_A_TIME = 8;

type JudgedTime = { readonly at: number; readonly isBroken: boolean };
type JudgedRange = { readonly from: number; until: number; readonly isBroken: boolean };

/** Stands for the moments that damage has cost a period. A restore to their times needs a consent, so no range bridges them. */
function markLostMoments(
  { firstAt, lastAt, rank }: Period,
  readable: readonly MomentChange[],
): (JudgedTime & { readonly rank: Rank })[] {
  const at = Math.max(firstAt, (readable.at(-1)?.at ?? 0) + 1);
  return at <= lastAt ? [{ at, isBroken: true, rank }] : [];
}

/** Finds the periods in which broken and intact moments are close in time, as those of two followers can be. */
function listContested(checked: readonly { period: Period; ranges: readonly JudgedRange[] }[]): Set<Period> {
  const all = checked.flatMap(({ period, ranges }) => ranges.map((range) => ({ ...range, period })));
  const contested = new Set<Period>();
  for (const broken of all.filter(({ isBroken }) => isBroken))
    for (const { from, until, isBroken, period } of all)
      if (!isBroken && from <= broken.until + MAX_LAG_MS && broken.from <= until + MAX_LAG_MS)
        contested.add(broken.period).add(period);
  return contested;
}

/** A restore selects the moment of the highest rank up to its time, so that moment decides the state of a time. */
function judgeTimes(moments: readonly (JudgedTime & { readonly rank: Rank })[]): JudgedTime[] {
  const states = new Map<number, boolean>();
  let selected: (typeof moments)[number] | undefined;
  for (const moment of moments.toSorted((a, b) => a.at - b.at || Number(a.isBroken) - Number(b.isBroken))) {
    if (selected === undefined || compareRanks(moment.rank, selected.rank) >= 0) selected = moment;
    states.set(moment.at, selected.isBroken);
  }
  return [...states].map(([at, isBroken]) => ({ at, isBroken }));
}

/** Finds which of a period's moments lack entries, and collects the causes. */
async function judgeMoments(
  changes: readonly MomentChange[],
  resolver: Resolver,
  problems: Map<string, ObjectProblem>,
): Promise<JudgedTime[]> {
  const firstHoles = new Map<LogLayout, Hole | undefined>();
  for (const log of listLongestLogs(changes)) firstHoles.set(log.layout, await findHole(resolver, log));

  const moments: JudgedTime[] = [];
  const holes = new Map<LogId, Hole | undefined>();
  const broken = new Set<LogId>();
  for (const { at, layouts, ends } of changes) {
    for (const layout of layouts) holes.set(layout.logId, firstHoles.get(layout));
    for (const { logId, end } of ends) {
      const hole = holes.get(logId);
      broken.delete(logId);
      if (hole === undefined || end <= hole.from) continue;
      broken.add(logId);
      if (hole.problem !== undefined) problems.set(hole.problem.key, hole.problem);
    }
    moments.push({ at, isBroken: broken.size > 0 });
  }
  return moments;
}

/** Groups ascending times into ranges that are all restorable or all broken. */
function groupByState(times: readonly JudgedTime[]): JudgedRange[] {
  const ranges: JudgedRange[] = [];
  for (const { at, isBroken } of times) {
    const last = ranges.at(-1);
    if (last?.isBroken === isBroken && at - last.until <= MAX_LAG_MS) last.until = at;
    else ranges.push({ from: at, until: at, isBroken });
  }
  return ranges;
}

/** Joins the restorable ranges, except across a broken one or an interruption that would raise an alarm. */
export function joinRanges(
  ranges: readonly (TimeRange & { readonly isBroken?: boolean })[],
): ArchiveReport['restorable'] {
  const joined: ArchiveReport['restorable'] = [];
  let last: ArchiveReport['restorable'][number] | undefined;
  for (const { from, until, isBroken } of ranges.toSorted((a, b) => a.from - b.from)) {
    if (isBroken) last = undefined;
    else if (last !== undefined && from - last.until <= MAX_LAG_MS) last.until = Math.max(last.until, until);
    else {
      last = { history: 1, from, until };
      joined.push(last);
    }
  }
  return joined;
}

/** Like `checkMoments`, with the damage that the repository has recorded, and the keys in `damaged`. */
export async function reportArchive(
  location: ArchiveLocation,
  damaged: Iterable<string> = [],
): Promise<{ readonly archive?: ArchiveReport }> {
  const { clusterId } = location;
  const repository = hideObjects(await withoutKnownDamage(location.repository, clusterId), new Set(damaged));
  const archive = await checkMoments(location, { repository, clusterId });
  if (archive === undefined) return {};
  const { problems } = await checkNewestIncomplete(
    { repository, clusterId },
    archive.restorable.at(-1)?.until ?? 0,
  );
  return {
    archive: {
      ...addProblems(archive, problems),
      ...omitUndefined({ checkedAt: await findListedAt(location) }),
    },
  };
}
