import { ascending, largest, smallest } from './compare.ts';
import type { Descriptor } from './descriptor.ts';
import type { Position, ServerId } from './ids.ts';
import type { LogletState } from './logletState.ts';
import { listed } from './logNames.ts';
import {
  containsCommitQuorum,
  isSealQuorum,
  type QuorumSystem,
  quorumSystem,
  setsThatWouldSeal,
} from './quorum.ts';

/** A store that was asked about a loglet: sealed, with the storeId that the descriptor names, holding the descriptor. */
export interface TailAnswer {
  readonly serverId: ServerId;
  readonly localTail: Position;
  /** Its tail before any repair; absent on a copy that is not sealed. */
  readonly tailAtSeal?: Position;
  readonly knownCommitted: Position;
  /** The final end that a close record told it. */
  readonly closedAt?: Position;
}

/** A copy's state as an answer about the tail. */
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
 * Up to where the copy was written by its sequencer: only that can have counted toward an acknowledgement. What lies behind
 * a final end was given up, if it was acknowledged at all.
 */
function storedTail({ localTail, tailAtSeal = localTail, closedAt = localTail }: TailAnswer): Position {
  return smallest(localTail, smallest(tailAtSeal, closedAt));
}

export type LogletShape = Pick<Descriptor, 'nodeset' | 'durability' | 'start'>;

type TailInference =
  /** The silent stores alone hold a commit quorum: entries may have been acknowledged that nobody here knows of. */
  | { readonly kind: 'unsealable'; readonly wouldSettle: readonly (readonly ServerId[])[] }
  | {
      readonly kind: 'tail';
      /** T: the first position that cannot have been acknowledged. Where the successor starts. */
      readonly tail: Position;
      /** P: below it every position is on a commit quorum. [P, T) was stored and may have been acknowledged. */
      readonly committed: Position;
      /** Whether the responders can hold a commit quorum of the repaired tail themselves. */
      readonly repairable: boolean;
      readonly contradiction?: Contradiction;
    };

/** Somebody knows of a committed position at or above T: a member lost what it held of [from, to). */
export interface Contradiction {
  readonly from: Position;
  readonly to: Position;
  readonly said: ServerId;
  /** Members that hold all of it. */
  readonly heldBy: readonly ServerId[];
  /** Members that lack it. Were they silent, the tail would lie above all of it. Empty where no such set is there. */
  readonly lackedBy: readonly ServerId[];
}

/**
 * The tail of a sealed loglet from those who answered (protocol §4). Pure: the same answers give the same tail.
 * T becomes the boundary only when a successor with start = T is installed, and final only once that successor, or
 * a later one, is activated; until then a tail asked from other survivors can differ.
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
  // Who holds a position changes only at a local tail, so T is the start or one of them.
  const candidates = [loglet.start, ...responders.map((answer) => answer.localTail)].sort(ascending);
  const possible = candidates.find((position) => !possiblyCommitted(position)) ?? loglet.start;
  const tail = closedEnd(responders, possible);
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
 * The same answers as their seals will show them at least. Copies that are open were asked each at its own moment: what
 * one knows to be committed may have reached another since it was asked, and is no contradiction. A copy that lost it
 * shows that at its seal, where nothing moves any more.
 */
export function foreseenAtSeal(answers: readonly TailAnswer[]): TailAnswer[] {
  const known = answers.map(({ knownCommitted }) => knownCommitted).reduce(largest, 0n);
  const isSealed = ({ tailAtSeal }: TailAnswer) => tailAtSeal !== undefined;
  return answers.map((answer) =>
    isSealed(answer) || answer.localTail >= known ? answer : { ...answer, localTail: known },
  );
}

/**
 * P: the largest position such that a commit quorum of those who answered *stored* everything below it. Every seal
 * quorum meets that one, so every tail that anybody can infer lies at or above P. Repaired copies do not count: two
 * entries were served at one position when a reader believed a repair that lost.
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

/** Beyond quorum, when an operator accepts loss: the largest local tail among the responders. */
export function tailAcceptingLoss(loglet: LogletShape, responders: readonly TailAnswer[]): Position {
  return responders.map(({ localTail }) => localTail).reduce(largest, loglet.start);
}

/**
 * Where a log continues after an accepted loss; every plan and every apply takes it from here. `reached` is how far the surviving
 * copies go. The log never continues below a trim point or the end of a backup, because those positions were acknowledged: entries
 * that were appended there again would be trimmed already, or would differ from the backup.
 */
export function endAfterLoss(reached: Position, ...acknowledged: readonly Position[]): Position {
  return acknowledged.reduce(largest, reached);
}

function findHolders(responders: readonly TailAnswer[], position: Position): ServerId[] {
  return responders.filter((answer) => answer.localTail > position).map((answer) => answer.serverId);
}

/**
 * A close record is written once its successor is active: its end is final. It lies above T where the successor is no
 * more, since an operator left it out, and a copy was not repaired yet. Where nobody holds so much it is no tail.
 */
function closedEnd(responders: readonly TailAnswer[], tail: Position): Position {
  const most = responders.map(({ localTail }) => localTail).reduce(largest, tail);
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

/** As few as possible. Who has most is kept: an older copy of a disk holds least. */
function lackedBy(system: QuorumSystem, responders: readonly TailAnswer[], to: Position): ServerId[] {
  const short = responders
    .filter(({ localTail }) => localTail < to)
    .sort((a, b) => ascending(b.localTail, a.localTail))
    .map(({ serverId }) => serverId);
  // Whoever holds it or may hold it: it was committed as long as these contain a commit quorum.
  const holders = new Set(system.members);
  for (const id of short) {
    holders.delete(id);
    if (!containsCommitQuorum(system, holders)) holders.add(id);
  }
  const stopped = short.filter((id) => holders.has(id));
  const answering = responders.map(({ serverId }) => serverId).filter((id) => !stopped.includes(id));
  return isSealQuorum(system, new Set(answering)) ? stopped : [];
}

/** What is so, and what brings all of it back, in whole sentences. */
export function contradictionText({ from, to, said, heldBy, lackedBy }: Contradiction, of: string): string {
  if (lackedBy.length === 0)
    return `${said} knows of acknowledged entries up to ${to} in ${of}, and those who answer hold them up to ${from} only.`;
  const isOne = lackedBy.length === 1;
  return `${listed(lackedBy)} ${isOne ? 'lacks' : 'lack'} entries ${from} to ${to} of ${of}. They were acknowledged, and ${listed(heldBy)} ${heldBy.length === 1 ? 'has' : 'have'} them: perhaps an older copy of a disk was put back. Stop ${listed(lackedBy)}, and keep ${isOne ? 'its disk' : 'their disks'}: without ${isOne ? 'it' : 'them'} the log can go on, and lacks nothing.`;
}
