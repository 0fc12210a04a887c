import type { History } from '../../../core/restate/restore/history.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import type { Repository } from '../../../repository/repository.ts';
import { type BaseRef, Bases } from '../../../repository/restate/bases/bases.ts';
import { type Base, listRegisters } from '../../../repository/restate/bases/format.ts';
import { HistoryTail } from '../../../repository/restate/records/historyTail.ts';
import { isContinued, NODE_SKEW_MS } from '../../../repository/restate/records/lastRecords.ts';
import {
  type BaseTimes,
  findHistoryEnd,
  hasWriterTimes,
  isTakenDuring,
  mayBeTakenDuring,
  readBaseTimes,
} from '../../../repository/restate/records/moments.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { continuesBase } from '../../../repository/restate/records/restorable.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { findLastRegistration } from '../format/services.ts';
import { type Damage, describeDamage, type Source } from './source.ts';

/** A base from which a moment may be restorable. */
export type Candidate = {
  /** The first and the last moment that it can restore. */
  readonly from: number;
  readonly until: number;
  readonly history?: History | undefined;
} & ({ readonly base: Base; readonly times: BaseTimes } | { readonly damage: Damage });

const PARALLEL_READS = 8;

/** Yields the bases that are not later than `wanted`, newest first. */
export async function* listCandidates(
  bases: Bases,
  histories: readonly History[],
  wanted: number,
): AsyncIterable<Candidate> {
  const refs = await bases.list();
  if (!histories.some((history) => hasWriterTimes(history, refs))) {
    for (const ref of refs.filter(({ at }) => at <= wanted).toReversed())
      yield await readCandidate(bases, histories, ref);
    return;
  }
  // The keys were dated by the clocks of other machines, so they show neither the order nor the moments.
  const read = await TaskPool.each(refs, PARALLEL_READS, (ref) => readCandidate(bases, histories, ref));
  const ends = new Map(
    histories.map((history) => {
      const own = read.flatMap((one) => (one.history === history && 'times' in one ? [one.times] : []));
      return [history, findHistoryEnd(history, own)];
    }),
  );
  const rank = ({ history, from }: Candidate): number =>
    history?.number ??
    Math.max(0, ...read.map((other) => (other.from <= from ? (other.history?.number ?? 0) : 0)));
  const all = read
    .map((one) => ({ ...one, until: (one.history && ends.get(one.history)) ?? one.until, rank: rank(one) }))
    .sort((a, b) => a.rank - b.rank || a.from - b.from);
  const earlier = all.filter(({ from }) => from <= wanted);
  // A base may only seem to be later, because its writer's clock was ahead. Its records then decide.
  const unconfirmed = all.filter((one) => 'times' in one && one.times.isUnconfirmed && one.history);
  // Idle partitions keep their snapshots, which also looks like a clock that was ahead. So a base comes last
  // in its history if it is early enough only by its corrected time.
  const isDoubted = (one: Candidate): number => Number('times' in one && one.times.at > wanted);
  const ordered = earlier.toReversed().sort((a, b) => b.rank - a.rank || isDoubted(a) - isDoubted(b));
  yield* earlier.length > 0 ? ordered : unconfirmed.slice(0, 1);
}

async function readCandidate(bases: Bases, histories: readonly History[], ref: BaseRef): Promise<Candidate> {
  const item = await bases.read(ref);
  if ('problem' in item) {
    const history = histories.findLast((one) => mayBeTakenDuring(ref, one));
    const damage = describeDamage({ key: ref.key, problem: item.problem });
    return { from: ref.at, until: history?.completeUntil ?? ref.at, history, damage };
  }
  const { base } = item;
  const times = readBaseTimes(base);
  const history = histories.findLast((one) => isTakenDuring(base, one));
  return { from: times.moment, until: history?.completeUntil ?? times.moment, history, base, times };
}

/** Whether the base has a deployment that Restate itself dated after this moment. */
export function hasLaterDeployment(base: Base, moment: number): boolean {
  const schema = listRegisters(base).get(SCHEMA);
  return ((schema && findLastRegistration(schema)) ?? 0) > moment + NODE_SKEW_MS;
}

/**
 * Yields the bases that the newest history of the archive continues, newest first. A standby starts from one.
 */
export async function* listContinuedSources(
  repository: Repository,
  fingerprint: bigint,
): AsyncIterable<{ readonly source: Source; readonly tail: HistoryTail }> {
  const [bases, records] = [new Bases(repository, fingerprint), new RecordArchive(repository, fingerprint)];
  const number = (await records.listNumbers()).at(-1);
  if (number === undefined) return;
  const refs = await bases.list();
  const [tail, archive] = [await HistoryTail.open(records, number), await records.open(number)];
  for (const ref of refs.toReversed()) {
    const item = await bases.read(ref);
    if (!('base' in item) || !continuesBase(tail.history, item.base)) continue;
    const source = { bases, archive, base: item.base };
    if (await isContinued(source, { ...item.base, moment: ref.at })) yield { source, tail };
  }
}
