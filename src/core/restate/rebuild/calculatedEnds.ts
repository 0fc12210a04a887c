import { largest, smallest } from '../../compare.ts';
import type { NodeIncarnation } from '../evidence.ts';
import { splitLogletId } from '../logs/loglets.ts';
import type { RecordEvidence } from '../logs/records.ts';
import { FIRST_GUESS } from '../sets.ts';
import {
  type Bounds,
  exactly,
  intersect,
  isExact,
  type LogletBounds,
  narrowBounds,
  type ReadLoglet,
  UNBOUNDED,
} from './baseBounds.ts';
import type { LogletStatus, UndecidedEnds } from './rebuiltLog.ts';

/** One of the loglets from the last base that a register states to the end of the log. */
export interface FoundLoglet {
  readonly logletId: bigint;
  readonly observed: LogletStatus;
  readonly records: readonly RecordEvidence[];
  /** As the log-servers report it. */
  readonly sequencer?: NodeIncarnation | undefined;
  /** The base from which the archive has read this loglet. */
  readonly archivedBase?: bigint | undefined;
}

export interface CalculatedBases {
  readonly bases: readonly bigint[];
  /** The number of leading loglets that must be left out, because they are trimmed and their bases are unknown. */
  readonly unplaced: number;
  readonly undecided?: UndecidedEnds;
}

/**
 * Calculates the base of each loglet, and says which of them are not proven. This is the only place that decides
 * that. `first` is the base of the first loglet, if a register states it.
 *
 * One wrong base shifts the LSN of every later record. Records refer to each other by LSN, and partitions resume
 * from an LSN, so the partitions would then run some calls twice and never finish others.
 */
export function calculateBases(first: bigint | undefined, loglets: readonly FoundLoglet[]): CalculatedBases {
  const start = first ?? (beginsAtOne(loglets) ? 1n : undefined);
  const proven = narrowBounds(describeLoglets(loglets, start, mostPossible));
  const bases = chooseBases(loglets, start, proven);
  const trimmed = countTrimmed(loglets);
  const isOpen = (bounds: Bounds | undefined): boolean => bounds === undefined || !isExact(bounds);
  const isBaseOpen = (index: number): boolean => isOpen(proven?.[index]?.base);
  const unplaced = loglets.slice(0, trimmed).some((_, index) => isBaseOpen(index)) ? trimmed : 0;
  const open = loglets.map((_, index) => index >= trimmed && isBaseOpen(index));
  if (!open.includes(true)) return { bases, unplaced };
  const ends = loglets
    .slice(0, -1)
    .filter((_, index) => (open[index] || open[index + 1]) && isOpen(proven?.[index]?.length));
  const concerned = loglets.filter((loglet, index) => open[index] || ends.includes(loglet));
  // A call may wait in its queue until the next loglet has begun.
  const following = loglets.filter((_, index) => open[index - 1] && !open[index]);
  const undecided = {
    cause:
      proven === undefined
        ? ('contradicted' as const)
        : findCause(loglets, start, concerned, open.at(-1) === true),
    ends: ends.map(({ logletId }) => logletId),
    loglets: concerned.map(({ logletId }) => logletId),
    toSearch: [...new Set([...concerned, ...following])].map(({ logletId }) => logletId),
  };
  return { bases, unplaced, undecided };
}

/**
 * A new cluster's log begins at LSN 1, but a restored one continues the LSNs of its predecessor. A restore or a standby
 * writes its records under a sequencer with a generation that no node has, and gives the later leaders high epochs.
 */
function beginsAtOne(loglets: readonly FoundLoglet[]): boolean {
  const oldest = loglets.find((loglet) => mostStored(loglet) > 0n);
  if (oldest === undefined) return true;
  const generation = oldest.sequencer?.generation ?? 0;
  if (generation === 0 || generation >= FIRST_GUESS) return false;
  return (
    splitLogletId(oldest.logletId).index === 0 ||
    loglets.some(({ records }) => records.some(({ proposal }) => proposal && proposal.epoch < FIRST_GUESS))
  );
}

/** The number of records up to the last one that a reachable node has stored or heard of. */
function mostStored({ observed }: FoundLoglet): bigint {
  return largest(observed.highestLocal, observed.bounds.told) - 1n;
}

/** Every record before the end is on a write quorum, so a reachable node has it unless the others form one. */
function mostPossible(loglet: FoundLoglet): bigint {
  return loglet.observed.bounds.highest === undefined ? UNBOUNDED : mostStored(loglet);
}

function describeLoglets(
  loglets: readonly FoundLoglet[],
  start: bigint | undefined,
  boundLength: (loglet: FoundLoglet) => bigint,
): ReadLoglet[] {
  const anywhere: Bounds = { low: 1n, high: UNBOUNDED };
  return loglets.map((loglet, index) => {
    const { archivedBase, records } = loglet;
    const stated = index === 0 && start !== undefined ? exactly(start) : anywhere;
    return {
      base: archivedBase === undefined ? stated : intersect(stated, exactly(archivedBase)),
      length: { low: 0n, high: boundLength(loglet) },
      records,
    };
  });
}

/**
 * Chooses a base within each loglet's bounds. If the evidence leaves a choice, it assumes that the unreachable nodes
 * hold no further records. After the last known base, it keeps every record that may have been acknowledged.
 */
function chooseBases(
  loglets: readonly FoundLoglet[],
  start: bigint | undefined,
  proven: readonly LogletBounds[] | undefined,
): bigint[] {
  const first = start ?? narrowBounds(describeLoglets(loglets, start, mostStored))?.[0]?.base.low ?? 1n;
  const bounds = narrowBounds(describeLoglets(loglets, first, mostStored)) ?? proven;
  const lastKnown = bounds?.findLastIndex(({ base }) => isExact(base)) ?? 0;
  let next = first;
  return loglets.map(({ observed: { bounds: tails } }, index) => {
    const { base: allowed, length } = bounds?.[index] ?? {};
    const base = allowed === undefined ? next : largest(allowed.low, smallest(allowed.high, next));
    // If a later base is known, records must be left out somewhere, and most likely beyond a reported tail.
    const tail = index < lastKnown ? tails.told : tails.reachable;
    next = base + largest(tail - 1n, length?.low ?? 0n);
    return base;
  });
}

/** Counts the leading loglets that are trimmed completely. No partition reads them again, so their ends do not matter. */
function countTrimmed(loglets: readonly FoundLoglet[]): number {
  const last = loglets.findLastIndex(({ observed }) => observed.trimPoint > 0n);
  const loglet = loglets[last];
  const isEmptied = loglet === undefined || loglet.observed.trimPoint >= mostStored(loglet);
  // A chain always keeps its last segment.
  return Math.min(isEmptied ? last + 1 : last, loglets.length - 1);
}

function findCause(
  loglets: readonly FoundLoglet[],
  start: bigint | undefined,
  concerned: readonly FoundLoglet[],
  isLastOpen: boolean,
): UndecidedEnds['cause'] {
  if (loglets.slice(0, -1).some((loglet) => mostPossible(loglet) === UNBOUNDED)) return 'unreachable';
  if (concerned.some((one) => one.records.length === 0 && mostStored(one) > one.observed.trimPoint))
    return 'unread';
  if (start === undefined) return 'unknown start';
  if (!isLastOpen) return 'only the sum';
  const isScheduled = loglets.some(({ records }) => records.some(({ schedules }) => schedules.length > 0));
  return isScheduled ? 'no later call' : 'no decisions';
}
