import { ascending } from '../../compare.ts';
import { decideVerdict } from '../../evidence.ts';
import type { Interval } from '../../ids.ts';
import type { NodeIncarnation } from '../evidence.ts';
import { logletName, makeLogletId, splitLogletId } from '../logs/loglets.ts';
import { describeShift } from '../logs/statedLsns.ts';
import { isReplicated, type Loglet, type Problem, type Segment } from '../values.ts';
import { calculateBases, type FoundLoglet } from './calculatedEnds.ts';
import {
  assessLoglet,
  type LogEvidence,
  type LogletStatus,
  type RebuiltLog,
  type RebuiltSegment,
  silentCouldHold,
  type UndecidedEnds,
} from './rebuiltLog.ts';
import { reportUndecided } from './undecidedEnds.ts';

/**
 * Rebuilds the chain of one log from a copy of the register and the contents of the log-servers.
 *
 *   1. Start from the register's chain, or from LSN 1 of segment 0.
 *   2. Walk on to the last loglet that exists. This completes a stale chain. Raising the version of an
 *      incomplete chain would hide segments in which records are being acknowledged.
 *   3. Calculate the bases that the register does not state; see `calculatedEnds.ts`.
 *   4. Leave out empty loglets (chains are keyed by base) and leading segments that are fully trimmed.
 *   5. Compare the segment ends in the register with the records that the loglets hold.
 */
export function rebuildLog(evidence: LogEvidence): RebuiltLog | undefined {
  const walk = new Walk(evidence);
  if (!walk.known()) return undefined;
  walk.onward();
  walk.checkEnd();
  return walk.result();
}

class Walk {
  readonly #evidence: LogEvidence;
  readonly #problems: Problem[] = [];
  readonly #dropped: { logletId: bigint; because: 'empty' | 'trimmed' }[] = [];
  readonly #lost: Interval[] = [];
  #segments: RebuiltSegment[] = [];
  #completed = 0;
  #undecided: RebuiltLog['undecided'];

  constructor(evidence: LogEvidence) {
    this.#evidence = evidence;
  }

  /**
   * Loads the register's segments and checks each end against the loglets. Returns false if the log never
   * existed.
   */
  known(): boolean {
    const segments = this.#evidence.chain?.segments ?? [];
    this.#segments = segments.map((segment, index): RebuiltSegment => {
      const end = segments[index + 1]?.base;
      const observed = isReplicated(segment) ? this.#assess(segment.index) : undefined;
      if (observed !== undefined && end !== undefined) this.#checkKnownEnd(segment, end, observed);
      return { segment, from: 'register', ...(end !== undefined && { end }), ...(observed && { observed }) };
    });
    const { shift } = this.#evidence;
    if (shift !== undefined)
      this.#problems.push({
        weighs: 'unproven',
        logId: shift.logId,
        message: `${describeShift(shift)} A rebuild cannot correct that; see \`vlog-dr assess\`.`,
        consentFor: [],
      });
    return segments.length > 0 || this.#lastExisting() >= 0;
  }

  /** Completes the chain up to the last loglet that exists. */
  onward(): void {
    const last = this.#segments.at(-1)?.segment;
    const until = this.#lastExisting();
    const index = last === undefined ? 0 : last.index + 1;
    if (index > until) return;
    if (last?.kind === 'other') {
      this.#report(
        'contradiction',
        `Segment ${last.index} of log ${this.#evidence.logId} is of kind ${last.name}, ` +
          'so the start of the loglets that follow it cannot be determined.',
      );
      return;
    }
    // A seal marker states the next base. Otherwise the register's last segment has an end to calculate too.
    const open = last?.kind === 'replicated' ? this.#segments.at(-1) : undefined;
    const from = open?.segment.index ?? index;
    const loglets = Array.from({ length: until + 1 - from }, (_, at) => this.#describe(from + at));
    const { bases, unplaced, undecided } = calculateBases(last?.base, loglets);
    this.#segments = this.#segments.filter((one) => one !== open && one.segment.kind !== 'sealed');
    for (const [at, base] of bases.entries()) {
      const found = at === 0 && open !== undefined ? open : this.#find(from + at, base);
      const end = bases[at + 1];
      // An empty segment would share its base with its successor, and a chain allows only one segment for each
      // base.
      if (end === base) this.#drop(found, 'empty');
      else this.#segments.push(end === undefined ? found : { ...found, end });
    }
    this.#completed = this.#segments.filter((one) => one.from === 'loglets').length;
    this.#dropTrimmed(unplaced === 0 ? 0 : from + unplaced);
    if (undecided !== undefined) this.#reportUndecided(undecided, loglets);
  }

  #describe(index: number): FoundLoglet {
    const { logId, records, sequencers, backedUpEnds } = this.#evidence;
    const logletId = makeLogletId(logId, index);
    const archived = backedUpEnds.find((end) => end.segmentIndex === index && end.segmentBase !== undefined);
    return {
      logletId,
      observed: this.#assess(index),
      records: records.get(logletId) ?? [],
      sequencer: sequencers.get(logletId),
      archivedBase: archived?.segmentBase,
    };
  }

  #reportUndecided(undecided: UndecidedEnds, loglets: readonly FoundLoglet[]): void {
    const { logId, nodes, answering, living } = this.#evidence;
    const waiting = nodes.filter(({ id }) => answering.has(id) && !living.has(id)).map(({ name }) => name);
    const wouldSettle = loglets.flatMap(({ observed }) => observed.wouldSettle);
    const problem = reportUndecided(undecided, { logId, waiting, wouldSettle });
    this.#problems.push(problem);
    this.#undecided = { ...undecided, problem };
  }

  /** Describes a segment that no register lists. */
  #find(index: number, base: bigint): RebuiltSegment {
    const { logId, otherwise, sequencers } = this.#evidence;
    const logletId = makeLogletId(logId, index);
    const reported = sequencers.get(logletId);
    const sequencer = reported ?? this.#guessedSequencer();
    return {
      segment: { kind: 'replicated', index, base, logletId, sequencer, ...otherwise },
      from: 'loglets',
      observed: this.#assess(index),
      ...(reported === undefined && { isSequencerGuessed: true as const }),
    };
  }

  /**
   * Guesses the sequencer of a loglet, and prefers a node that is no longer running. Any stopped node will
   * do, because the loglet is then sealed before it is written again. A live node would keep writing, and
   * log-servers that know another sequencer would refuse its writes. Besides, a live node would have reported
   * a loglet that it had created. If all nodes are running, the guess is an earlier generation of one.
   */
  #guessedSequencer(): NodeIncarnation {
    const { nodes, answering, living } = this.#evidence;
    const ended = nodes.filter(({ id }) => !living.has(id));
    const node = [...ended, ...nodes].find(({ id }) => answering.has(id)) ?? ended[0] ?? nodes[0];
    const { id = 1, generation = 1 } = node ?? {};
    return { id, generation: living.has(id) ? Math.max(1, generation - 1) : generation };
  }

  /**
   * A register does not keep fully trimmed segments, except for the last one. Those before the index `firstPlaced`
   * are left out even if a register lists them, because their ends are unknown.
   */
  #dropTrimmed(firstPlaced: number): void {
    const isTrimmed = ({ segment, from, observed, end }: RebuiltSegment): boolean =>
      segment.index < firstPlaced ||
      (from === 'loglets' && end !== undefined && segment.base + (observed?.trimPoint ?? 0n) >= end);
    const count = this.#segments.findIndex((one) => !isTrimmed(one));
    for (const trimmed of this.#segments.splice(0, count)) this.#drop(trimmed, 'trimmed');
  }

  #drop({ segment }: RebuiltSegment, because: 'empty' | 'trimmed'): void {
    if (isReplicated(segment)) this.#dropped.push({ logletId: segment.logletId, because });
  }

  /**
   * The end in the register is authoritative, even if the log-servers were told of a higher one. When two
   * seals run at once, the one that loses the update of the chain can complete records beyond the valid end,
   * and tell every node that they are acknowledged. This has been observed in Restate.
   */
  #checkKnownEnd(segment: Segment, end: bigint, { bounds, exists }: LogletStatus): void {
    if (segment.kind !== 'replicated') return;
    const name = logletName(segment.logletId);
    const reached = bounds.highest === undefined ? undefined : segment.base + bounds.highest - 1n;
    if (reached === undefined || reached >= end) return;
    this.#lost.push({ from: reached, to: end });
    const held = exists ? `records only up to ${reached}` : 'none of its records';
    this.#report(
      'loss',
      `Loglet ${name} ended at ${end}, but its log-servers hold ${held}. The missing records were on lost disks.`,
    );
  }

  /**
   * Checks that no loglet follows the last one. Either the last one is open on a write quorum, or the
   * unreachable nodes are too few to hold a successor.
   */
  checkEnd(): void {
    const { logId, answers, answering, otherwise, nodes } = this.#evidence;
    const last = this.#segments.at(-1);
    if (last?.segment.kind === 'other') return;
    if (last?.observed?.state === 'active' || !silentCouldHold(answering, otherwise, nodes)) return;
    const given = last?.segment.kind === 'replicated' ? answers.get(last.segment.logletId) : undefined;
    const silent = nodes.filter(({ id, roles }) => roles.includes('log-server') && !answering.has(id));
    this.#report(
      'unproven',
      `Log ${logId} may continue after segment ${last?.segment.index ?? 0}, ` +
        `because ${silent.map(({ name }) => name).join(', ')} are unreachable and could have ` +
        'acknowledged records of a later loglet on their own.',
      assessLoglet(given ?? [], otherwise, nodes).wouldSettle,
    );
  }

  result(): RebuiltLog {
    const last = this.#segments.at(-1);
    const { logId } = this.#evidence;
    return {
      logId,
      verdict: decideVerdict(this.#problems),
      segments: this.#segments,
      dropped: this.#dropped,
      last: last?.segment.kind === 'sealed' ? 'sealed in the chain' : (last?.observed?.state ?? 'unknown'),
      ...(last !== undefined && findAtRisk(last)),
      lost: this.#lost,
      completed: this.#completed,
      ...(this.#undecided && { undecided: this.#undecided }),
      problems: this.#problems,
    };
  }

  #lastExisting(): number {
    const { logId, answers, nodes, otherwise } = this.#evidence;
    const last = [...answers]
      .filter(([logletId]) => splitLogletId(logletId).logId === logId)
      .sort(([one], [other]) => ascending(one, other))
      .findLast(([, given]) => assessLoglet(given, otherwise, nodes).exists);
    return last === undefined ? -1 : splitLogletId(last[0]).index;
  }

  #assess(index: number): LogletStatus {
    const { logId, chain, answers, otherwise, nodes } = this.#evidence;
    const known = chain?.segments.find((one): one is Loglet => isReplicated(one) && one.index === index);
    return assessLoglet(answers.get(makeLogletId(logId, index)) ?? [], known ?? otherwise, nodes);
  }

  #report(weighs: Problem['weighs'], message: string, wouldSettle?: Problem['wouldSettle']): void {
    const { logId } = this.#evidence;
    const settle = wouldSettle !== undefined && wouldSettle.length > 0;
    this.#problems.push({ weighs, logId, message, ...(settle && { wouldSettle }) });
  }
}

function findAtRisk({ segment, end, observed }: RebuiltSegment): { atRisk?: Interval } {
  if (observed === undefined || end !== undefined) return {};
  const { committed, highest } = observed.bounds;
  const from = segment.base + committed - 1n;
  if (highest === undefined) return { atRisk: { from } };
  return highest > committed ? { atRisk: { from, to: segment.base + highest - 1n } } : {};
}
