import { ascending, largest, smallest } from '../compare.ts';
import type { Position, ServerId } from '../ids.ts';
import {
  containsCommitQuorum,
  isSealQuorum,
  type QuorumSystem,
  quorumSystem,
  setsThatWouldSeal,
  type Voter,
} from '../quorum.ts';
import { inflect, listed } from '../text.ts';
import type { Descriptor } from './descriptor.ts';
import type { LogletState } from './logletState.ts';
import { replicaGroups } from './stripes.ts';

/**
 * The answer of a store about a loglet. The store is sealed, holds the descriptor, and has the storeId that
 * the descriptor names.
 */
export interface TailAnswer {
  readonly serverId: ServerId;
  readonly localTail: Position;
  /** Its tail before any repair; absent on a copy that is not sealed. */
  readonly tailAtSeal?: Position;
  readonly knownCommitted: Position;
  /** The final end, if the store has received a close record. */
  readonly closedAt?: Position;
}

export function tailAnswers(copies: readonly { serverId: ServerId; state: LogletState }[]): TailAnswer[] {
  return copies.map(({ serverId, state }) => tailAnswer(serverId, state));
}

/** Converts a copy's state into a `TailAnswer`. */
export function tailAnswer(
  serverId: ServerId,
  state: Omit<TailAnswer, 'serverId' | 'closedAt'> & Pick<LogletState, 'close'>,
): TailAnswer {
  const { localTail, tailAtSeal, knownCommitted, close } = state;
  return {
    serverId,
    localTail,
    knownCommitted,
    ...(tailAtSeal !== undefined && { tailAtSeal }),
    ...(close !== undefined && { closedAt: close.end }),
  };
}

/**
 * The position up to which the sequencer wrote this copy. Only those entries can have counted toward an
 * acknowledgement. Entries beyond a final end were given up, if they were acknowledged at all.
 */
function storedTail({ localTail, tailAtSeal = localTail, closedAt = localTail }: TailAnswer): Position {
  return smallest(localTail, smallest(tailAtSeal, closedAt));
}

export type LogletShape = Pick<Descriptor, 'nodeset' | 'durability' | 'start'>;

type TailInference =
  /**
   * The unreachable stores alone contain a commit quorum, so they may have acknowledged entries that no
   * responder knows of.
   */
  | { readonly kind: 'unsealable'; readonly wouldSettle: readonly (readonly ServerId[])[] }
  | {
      readonly kind: 'tail';
      /** T: the first position that cannot have been acknowledged. Where the successor starts. */
      readonly tail: Position;
      /**
       * P: below it every position is on a commit quorum. [P, T) was stored and may have been acknowledged.
       */
      readonly committed: Position;
      /**
       * Whether the responders contain a commit quorum, so that a repair can make the tail durable on them
       * alone.
       */
      readonly repairable: boolean;
      readonly contradiction?: Contradiction;
    };

/**
 * A responder knows of a committed position at or above T, so some member has lost its entries in [from, to).
 */
export interface Contradiction {
  readonly from: Position;
  readonly to: Position;
  readonly said: ServerId;
  /** The members that hold the whole range. */
  readonly heldBy: readonly ServerId[];
  /**
   * A set of members that lack the range, chosen so that the tail would lie above the range if they were
   * unreachable. Empty if there is no such set.
   */
  readonly lackedBy: readonly ServerId[];
}

/**
 * Infers the tail of a sealed loglet from the responders (protocol §4). It is pure: the same answers give the
 * same tail. T becomes the boundary only when a successor with start = T is installed, and is final only once
 * that successor, or a later one, is activated. Until then, other survivors may yield a different tail.
 */
export function inferTail(loglet: LogletShape, responders: readonly TailAnswer[]): TailInference {
  const system = quorumSystem(loglet.durability, loglet.nodeset);
  const answered = new Set(responders.map((answer) => answer.serverId));
  if (!isSealQuorum(system, answered)) {
    return { kind: 'unsealable', wouldSettle: setsThatWouldSeal(system, answered) };
  }
  const silent = loglet.nodeset.map((member) => member.serverId).filter((id) => !answered.has(id));
  const possiblyCommitted = (position: Position): boolean =>
    containsCommitQuorum(system, new Set([...silent, ...findHolders(responders, position)]));
  // The holders of a position change only at a local tail, so T is either the start or a local tail.
  const candidates = [loglet.start, ...responders.map((answer) => answer.localTail)].sort(ascending);
  const possible = candidates.find((position) => !possiblyCommitted(position)) ?? loglet.start;
  const tail = closedEnd(loglet, responders, possible);
  const contradiction = knownAbove(system, responders, tail);
  return {
    kind: 'tail',
    tail,
    committed: committedLowerBound(loglet, responders),
    repairable: containsCommitQuorum(system, answered),
    ...(contradiction && { contradiction }),
  };
}

/**
 * Raises the tail of each open copy to the lowest value that the copy can report once it is sealed. Open
 * copies are queried at different moments, so a committed entry may have reached a copy only after that copy
 * answered. This is not a contradiction. If a copy has really lost the entry, the loss shows once the copy is
 * sealed and its tail is fixed.
 */
export function foreseenAtSeal(answers: readonly TailAnswer[]): TailAnswer[] {
  const known = answers.map(({ knownCommitted }) => knownCommitted).reduce(largest, 0n);
  const isSealed = ({ tailAtSeal }: TailAnswer) => tailAtSeal !== undefined;
  return answers.map((answer) =>
    isSealed(answer) || answer.localTail >= known ? answer : { ...answer, localTail: known },
  );
}

/**
 * Infers a tail for a caller that will not seal the loglet, but must know that nothing more was acknowledged.
 * If open copies contradict a known commit, they have either answered early or lost entries. Only a seal
 * shows which, so such a copy is assumed to have held as much as any other.
 */
export function inferTailWithoutSeal(loglet: LogletShape, answers: readonly TailAnswer[]): TailInference {
  const inferred = inferTail(loglet, answers);
  if (inferred.kind !== 'tail' || inferred.contradiction === undefined) return inferred;
  const known = inferred.contradiction.to;
  const reached = answers.map(({ localTail }) => localTail).reduce(largest, known);
  const isSuspect = ({ tailAtSeal, localTail }: TailAnswer) => tailAtSeal === undefined && localTail < known;
  const assumed = answers.map((answer) => (isSuspect(answer) ? { ...answer, localTail: reached } : answer));
  const raised = inferTail(loglet, assumed);
  // An assumed tail proves no commit.
  return raised.kind === 'tail' ? { ...raised, committed: inferred.committed } : raised;
}

/**
 * P: the largest position such that a commit quorum of the responders *stored* everything below it. Every
 * seal quorum intersects that quorum, so every tail that can be inferred lies at or above P. Repaired entries
 * do not count: if a reader trusted a repair that lost a race, two different entries could be served at one
 * position.
 */
export function committedLowerBound(loglet: LogletShape, answers: readonly TailAnswer[]): Position {
  const system = quorumSystem(loglet.durability, loglet.nodeset);
  const tails = answers.map(storedTail).sort((a, b) => ascending(b, a));
  const bound = tails.find((tail) =>
    containsCommitQuorum(
      system,
      new Set(answers.filter((answer) => storedTail(answer) >= tail).map((answer) => answer.serverId)),
    ),
  );
  return bound === undefined || bound < loglet.start ? loglet.start : bound;
}

/**
 * The tail to use when there is no seal quorum and the operator accepts loss: the largest local tail among
 * the responders. Any entry below it may have been acknowledged, so its position must not be assigned again.
 *
 * With separate nodesets, a stripe whose responders are a seal quorum shows that nothing was acknowledged
 * beyond its own largest tail. A stripe whose survivors lag shows nothing: its missing entries below the end
 * are lost, and the entries of the other stripes are kept.
 *
 * The entries of `partial` copies are kept too, but those copies count toward no seal quorum.
 */
export function tailAcceptingLoss(
  { nodeset, durability, start }: LogletShape,
  responders: readonly Pick<TailAnswer, 'serverId' | 'localTail'>[],
  partial: readonly Pick<TailAnswer, 'serverId' | 'localTail'>[] = [],
): Position {
  const answered = new Set(responders.map(({ serverId }) => serverId));
  const stripes = replicaGroups(nodeset).map((group) => ({
    tail: largestTail(group, start, [...responders, ...partial]),
    isSealable: isSealQuorum(quorumSystem(durability, group.map(withoutStripe)), answered),
  }));
  const bounds = stripes.filter(({ isSealable }) => isSealable).map(({ tail }) => tail);
  return bounds.reduce(smallest, stripes.map(({ tail }) => tail).reduce(largest, start));
}

function largestTail(
  members: readonly Voter[],
  start: Position,
  responders: readonly Pick<TailAnswer, 'serverId' | 'localTail'>[],
): Position {
  const own = responders.filter(({ serverId }) => members.some((member) => member.serverId === serverId));
  return own.map(({ localTail }) => localTail).reduce(largest, start);
}

function withoutStripe({ serverId, location }: Voter): Voter {
  return { serverId, location };
}

/**
 * Returns the position at which a log continues after an accepted loss. Both planning and applying use this
 * function. `reached` is how far the surviving copies go.
 *
 * The log never continues below a trim point or the end of a backup, because those positions were
 * acknowledged. New entries at those positions would count as trimmed, or would differ from the backup.
 */
export function endAfterLoss(reached: Position, ...acknowledged: readonly Position[]): Position {
  return acknowledged.reduce(largest, reached);
}

function findHolders(responders: readonly TailAnswer[], position: Position): ServerId[] {
  return responders.filter((answer) => answer.localTail > position).map((answer) => answer.serverId);
}

/**
 * A close record is written once the successor is active, so its end is final. That end can lie above T if an
 * operator left the successor out and a copy has not been repaired yet. An end that no responder's copy
 * reaches is ignored.
 */
function closedEnd(loglet: LogletShape, responders: readonly TailAnswer[], tail: Position): Position {
  const reached = replicaGroups(loglet.nodeset).map((group) => largestTail(group, loglet.start, responders));
  const most = largest(reached.reduce(smallest), tail);
  const ends = responders.flatMap(({ closedAt }) => closedAt ?? []);
  return ends.filter((end) => end <= most).reduce(largest, tail);
}

function knownAbove(
  system: QuorumSystem,
  responders: readonly TailAnswer[],
  from: Position,
): Contradiction | undefined {
  const to = responders.map(({ knownCommitted }) => knownCommitted).reduce(largest, from);
  const said = responders.find(({ knownCommitted }) => knownCommitted === to)?.serverId;
  if (said === undefined || to === from) return undefined;
  const heldBy = responders.filter(({ localTail }) => localTail >= to).map(({ serverId }) => serverId);
  return { from, to, said, heldBy, lackedBy: lackedBy(system, responders, to) };
}

/**
 * Picks as few members as possible that would have to be unreachable for the range to count as committed. It
 * prefers to keep the members with the most entries, because an old copy of a disk holds the fewest.
 */
function lackedBy(system: QuorumSystem, responders: readonly TailAnswer[], to: Position): ServerId[] {
  const short = responders
    .filter(({ localTail }) => localTail < to)
    .sort((a, b) => ascending(b.localTail, a.localTail))
    .map(({ serverId }) => serverId);
  // The members that hold the range or may hold it. The range counts as committed as long as they contain a
  // commit quorum.
  const holders = new Set(system.members);
  for (const id of short) {
    holders.delete(id);
    if (!containsCommitQuorum(system, holders)) holders.add(id);
  }
  const stopped = short.filter((id) => holders.has(id));
  const answering = responders.map(({ serverId }) => serverId).filter((id) => !stopped.includes(id));
  return isSealQuorum(system, new Set(answering)) ? stopped : [];
}

/** Describes the contradiction, and how to recover all the entries, in full sentences. */
export function contradictionText({ from, to, said, heldBy, lackedBy }: Contradiction, of: string): string {
  if (lackedBy.length === 0)
    return (
      `${said} knows of acknowledged entries up to ${to} in ${of}, ` +
      `but the reachable servers hold entries only up to ${from}.`
    );
  const isOne = lackedBy.length === 1;
  return (
    `${listed(lackedBy)} ${isOne ? 'lacks' : 'lack'} entries ${from} to ${to} of ${of}. ` +
    `They were acknowledged, and ${listed(heldBy)} ${inflect(heldBy.length, 'has', 'have')} them. ` +
    'A disk may have been restored from an older copy. ' +
    `Stop ${listed(lackedBy)}, and keep ${isOne ? 'its disk' : 'their disks'}: ` +
    `without ${isOne ? 'it' : 'them'} the log can continue without loss.`
  );
}

/**
 * Returns the tail of a loglet if it has gone backwards, and otherwise `undefined` (protocol §4). Every
 * position below `committed` is known to have been committed, and that knowledge must be older than the
 * answers.
 *
 * Stores that were all restored from older copies agree with each other, so only outside evidence reveals the
 * loss. If the stores contradict each other, the contradiction is reported instead, because it names the
 * stores to leave out.
 */
export function findRolledBackTail(
  loglet: LogletShape,
  answers: readonly TailAnswer[],
  committed: Position,
): Position | undefined {
  const inferred = inferTail(loglet, foreseenAtSeal(answers));
  if (inferred.kind !== 'tail' || inferred.contradiction !== undefined) return undefined;
  return inferred.tail < committed ? inferred.tail : undefined;
}
