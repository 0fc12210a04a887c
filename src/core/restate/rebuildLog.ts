import type { Interval } from '../evidence.ts';
import type { NodeIncarnation } from './evidence.ts';
import { logletName, makeLogletId, splitLogletId } from './loglets.ts';
import {
  assessLoglet,
  type LogEvidence,
  type LogletAnswer,
  type LogletStatus,
  type RebuiltLog,
  type RebuiltSegment,
  silentCouldHold,
} from './rebuiltLog.ts';
import { decideVerdict, type Problem, type Segment } from './values.ts';

/**
 * The chain of one log from what a register told and what the log-servers hold.
 *
 *   1. start      at the register's chain, or at LSN 1 of segment 0.
 *   2. walk on    to the last loglet that exists. A stale chain is completed here: lifting the version of one that was
 *                 not hid segments into which records were being acknowledged.
 *   3. sum        next base = base + (tail − 1). A sealed tail is the highest that may have been acknowledged of what is
 *                 held, proven where it was told: local tails over-report, and so may a seal that lost.
 *   4. leave out  empty loglets (chains are keyed by base) and trimmed heads.
 *   5. hold       what a register says of ends against what the loglets hold.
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

  constructor(evidence: LogEvidence) {
    this.#evidence = evidence;
  }

  /** What the register tells, each end held against the loglets. False when the log never existed. */
  known(): boolean {
    const segments = this.#evidence.chain?.segments ?? [];
    this.#segments = segments.map((segment, index): RebuiltSegment => {
      const end = segments[index + 1]?.base;
      const observed = this.#assessSegment(segment);
      if (observed !== undefined && end !== undefined) this.#checkKnownEnd(segment, end, observed);
      return { segment, from: 'register', ...(end !== undefined && { end }), ...(observed && { observed }) };
    });
    return segments.length > 0 || this.#lastExisting() >= 0;
  }

  /** Completes the chain up to the last loglet that exists. */
  onward(): void {
    const last = this.#segments.at(-1)?.segment;
    const until = this.#lastExisting();
    let index = last === undefined ? 0 : last.index + 1;
    if (index > until) return;
    if (last?.kind === 'other') {
      this.#report(
        'contradiction',
        `Segment ${last.index} of log ${this.#evidence.logId} is of kind ${last.name}, and loglets exist behind it: it cannot be said where they begin.`,
      );
      return;
    }
    let base = last === undefined ? 1n : this.#closeLast(last);
    for (; index <= until; index += 1) {
      const observed = this.#assess(index);
      const tail = index === until ? undefined : this.#settledTail(index, observed, base);
      base = this.#add({ index, base, observed, tail });
    }
    this.#dropTrimmed();
  }

  /** A register's last segment gets its end, its seal mark gives way to what follows. */
  #closeLast(last: Segment): bigint {
    this.#segments = this.#segments.filter((one) => one.segment.kind !== 'sealed');
    const closed = this.#segments.at(-1);
    if (last.kind === 'sealed' || closed?.observed === undefined) return last.base;
    const tail = this.#settledTail(closed.segment.index, closed.observed, closed.segment.base);
    const end = closed.segment.base + tail - 1n;
    this.#segments = [...this.#segments.slice(0, -1), { ...closed, end }];
    // An empty one shares its base with its successor, and a chain has one segment for each base.
    if (tail === 1n) this.#drop(this.#segments.pop(), 'empty');
    return end;
  }

  /**
   * What nodes were told lags behind after a restart, and what a write quorum of those who answer holds leaves out what was
   * acknowledged by one of them and a lost node: lower would give up acknowledged records. What is taken in too much was
   * acknowledged to nobody; what was applied of later segments is seen once more.
   */
  #settledTail(index: number, { bounds, answering }: LogletStatus, base: bigint): bigint {
    const { told, reachable, highest } = bounds;
    if (highest === told) return told;
    const name = logletName(makeLogletId(this.#evidence.logId, index));
    const upTo =
      highest === undefined ? 'an unknown place, silent nodes could hold more' : `${base + highest - 1n}`;
    this.#report(
      'unproven',
      `Loglet ${name} ends between ${base + told - 1n} and ${upTo}, as ${answering.join(', ') || 'nobody'} tell: taken is the highest that may have been acknowledged of what they hold, ${base + reachable - 1n}. Every later segment begins where these sums put it.`,
      this.#assess(index).wouldSettle,
    );
    return reachable;
  }

  #add({
    index,
    base,
    observed,
    tail,
  }: {
    index: number;
    base: bigint;
    observed: LogletStatus;
    tail: bigint | undefined;
  }): bigint {
    const { logId, otherwise, sequencers } = this.#evidence;
    const logletId = makeLogletId(logId, index);
    if (tail === 1n) {
      this.#dropped.push({ logletId, because: 'empty' });
      return base;
    }
    const end = tail === undefined ? undefined : base + tail - 1n;
    const reported = sequencers.get(logletId);
    const sequencer = reported ?? this.#guessedSequencer();
    const segment: Segment = { kind: 'replicated', index, base, logletId, sequencer, ...otherwise };
    this.#segments.push({
      segment,
      from: 'loglets' as const,
      observed,
      ...(end !== undefined && { end }),
      ...(reported === undefined && { isSequencerGuessed: true as const }),
    });
    this.#completed += 1;
    return end ?? base;
  }

  /**
   * Any that runs no longer will do where nothing must be completed: its loglet is sealed before it is written again. One that lives would
   * write on, and be refused by log-servers that know another. It would know the loglet, too, had it made it.
   */
  #guessedSequencer(): NodeIncarnation {
    const { nodes, answering, living } = this.#evidence;
    const ended = nodes.filter(({ id }) => !living.has(id));
    const node = [...ended, ...nodes].find(({ id }) => answering.has(id)) ?? ended[0] ?? nodes[0];
    return { id: node?.id ?? 1, generation: node?.generation ?? 1 };
  }

  /** A register keeps no segment that is trimmed as a whole; the last one always stays. */
  #dropTrimmed(): void {
    for (;;) {
      const [head, next] = this.#segments;
      if (
        head?.from !== 'loglets' ||
        head.observed === undefined ||
        head.end === undefined ||
        next === undefined
      )
        return;
      if (head.segment.base + head.observed.trimPoint < head.end) return;
      this.#drop(this.#segments.shift(), 'trimmed');
    }
  }

  #drop(dropped: RebuiltSegment | undefined, because: 'empty' | 'trimmed'): void {
    if (dropped?.segment.kind !== 'replicated') return;
    this.#dropped.push({ logletId: dropped.segment.logletId, because });
  }

  /**
   * Log-servers may have been told of more: of two seals that ran at once the one that lost the chain completes records beyond the end
   * that counts, and tells every node that they are acknowledged (seen). So what a register says of an end stands.
   */
  #checkKnownEnd(segment: Segment, end: bigint, { bounds, exists }: LogletStatus): void {
    if (segment.kind !== 'replicated') return;
    const name = logletName(segment.logletId);
    const reached = bounds.highest === undefined ? undefined : segment.base + bounds.highest - 1n;
    if (reached === undefined || reached >= end) return;
    this.#lost.push({ from: reached, to: end });
    this.#report(
      'loss',
      `Loglet ${name} ended at ${end}, and ${exists ? `its log-servers hold it up to ${reached} only` : 'its log-servers hold nothing of it'}: what is missing was on disks that are gone.`,
    );
  }

  /** That nothing follows the last loglet: it is open on a write quorum, or nobody silent could hold a successor. */
  checkEnd(): void {
    const { logId, answering, otherwise, nodes } = this.#evidence;
    const last = this.#segments.at(-1);
    if (last?.segment.kind === 'other') return;
    if (last?.observed?.state === 'active' || !silentCouldHold(answering, otherwise, nodes)) return;
    const silent = nodes.filter(({ id, roles }) => roles.includes('log-server') && !answering.has(id));
    this.#report(
      'unproven',
      `Log ${logId} could go on behind segment ${last?.segment.index ?? 0}: ${silent.map(({ name }) => name).join(', ')} are enough to have acknowledged records of a later loglet, and are silent.`,
      assessLoglet(this.#answersFor(last), otherwise, nodes).wouldSettle,
    );
  }

  #answersFor(last: RebuiltSegment | undefined): readonly LogletAnswer[] {
    return last?.segment.kind === 'replicated'
      ? (this.#evidence.answers.get(last.segment.logletId) ?? [])
      : [];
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
      problems: this.#problems,
    };
  }

  #lastExisting(): number {
    const { logId, answers, nodes, otherwise } = this.#evidence;
    const indices = [...answers].flatMap(([logletId, given]) => {
      const place = splitLogletId(logletId);
      return place.logId === logId && assessLoglet(given, otherwise, nodes).exists ? [place.index] : [];
    });
    return Math.max(-1, ...indices);
  }

  #assess(index: number): LogletStatus {
    const known = this.#evidence.chain?.segments.find(
      (one) => one.kind === 'replicated' && one.index === index,
    );
    const shape = known?.kind === 'replicated' ? known : this.#evidence.otherwise;
    const answers = this.#evidence.answers.get(makeLogletId(this.#evidence.logId, index)) ?? [];
    return assessLoglet(answers, shape, this.#evidence.nodes);
  }

  #assessSegment(segment: Segment): LogletStatus | undefined {
    return segment.kind === 'replicated' ? this.#assess(segment.index) : undefined;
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
