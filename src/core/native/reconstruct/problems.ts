import type { LogId, Position, ServerId } from '../../ids.ts';
import { capital, inflect, listed, listOf, logsText } from '../../text.ts';
import type { NonWitness } from '../coverage.ts';
import { compareGenerations, describeGeneration } from '../generation.ts';
import { type Contradiction, contradictionText } from '../tail.ts';
import type { Branching } from './branch.ts';
import { hostsOfOtherSide, mayBeTrimmedPast, setsThatWouldDecide, type Witnesses } from './candidates.ts';
import type { EndOfChain } from './end.ts';
import type { HiddenSibling } from './hiddenSiblings.ts';
import { highestCommitted, type LogletInfo, type MergedLoglets } from './logletInfo.ts';
import { findOverruns, isDecidedLater, isTrimmedUpTo } from './overrun.ts';
import type { TrimFinding } from './trim.ts';

/**
 * A problem that prevents a log from being proven. `weighs` is its severity: a contradiction forbids every
 * change.
 */
export interface LogProblem {
  readonly kind: ProblemKind;
  readonly weighs: 'contradiction' | 'unproven';
  /** Whole sentences. */
  readonly message: string;
  /** Sets of servers. If all servers of any one set answered, the problem would be settled. */
  readonly wouldSettle?: readonly (readonly ServerId[])[];
}

type ProblemKind =
  | 'fork'
  | 'side chosen'
  | 'fork may be hidden'
  | 'disagreement'
  | 'committed beyond the tail'
  | 'close record against boundary'
  | 'trim beyond the tail'
  | 'backup beyond the end'
  | 'descriptors differ'
  | 'segments unknown'
  | 'nothing installed'
  | 'successor may exist'
  | 'successor undecided'
  | 'successor named, not found'
  | 'not sealable';

interface ProblemInput {
  readonly logId: LogId;
  readonly merged: MergedLoglets;
  readonly branching: Branching;
  readonly end: EndOfChain | undefined;
  readonly path: readonly LogletInfo[];
  readonly trim: TrimFinding;
  readonly witnesses: Witnesses;
  readonly forked: readonly LogId[];
  readonly hiddenSibling: HiddenSibling | undefined;
}

export function findProblems(input: ProblemInput): LogProblem[] {
  return [
    ...forkProblems(input),
    ...hiddenForkProblems(input),
    ...disagreementProblems(input),
    ...boundaryProblems(input),
    ...trimProblems(input),
    ...headProblems(input),
    ...endProblems(input),
  ];
}

function forkProblems({ branching, path }: ProblemInput): LogProblem[] {
  return [
    ...branching.forks.map(
      (sides): LogProblem => ({ kind: 'fork', weighs: 'contradiction', message: forkText(sides) }),
    ),
    ...branching.decided.map(
      (sides): LogProblem => ({
        kind: 'side chosen',
        weighs: 'unproven',
        message:
          `${forkText(sides)} The operator chose the side of ` +
          `${sides.find((info) => path.includes(info))?.logletId}.`,
      }),
    ),
  ];
}

/**
 * Every proof assumes a single register that was never rolled back. The logs share a MetaStore, so a fork in
 * one log puts all logs in doubt.
 */
function hiddenForkProblems({ logId, forked, witnesses, hiddenSibling }: ProblemInput): LogProblem[] {
  const hosts = forked.length === 0 || forked.includes(logId) ? [] : hostsOfOtherSide(witnesses);
  if (hosts.length === 0) return hiddenSibling === undefined ? [] : [hiddenSiblingProblem(hiddenSibling)];
  return [
    {
      kind: 'fork may be hidden',
      weighs: 'unproven',
      message:
        `${capital(logsText(forked))} forked, so this log may have forked too. ` +
        `Its other side could be on ${listed(hosts.map(({ server }) => server.serverId))}. ` +
        'Entries that were acknowledged there would be left out.',
      wouldSettle: hosts.flatMap(({ server, why }) =>
        why === 'silent' || why === 'other cluster' ? [[server.serverId]] : [],
      ),
    },
  ];
}

function hiddenSiblingProblem({ of, unchecked, replaced }: HiddenSibling): LogProblem {
  const places = listOf(
    unchecked.length > 0 && listed(unchecked),
    replaced.length > 0 && `the replaced ${inflect(replaced.length, 'disk')} of ${listed(replaced)}`,
  );
  const count = unchecked.length + replaced.length;
  return {
    kind: 'fork may be hidden',
    weighs: 'unproven',
    message:
      `Nothing shows that ${places.join(', and ')} ${count === 1 ? 'was' : 'were'} ` +
      `reachable when segment ${of.index} was created, or at any reconfiguration since. ` +
      'If that segment was built on an older copy of the MetaStore, ' +
      `another segment ${of.index} may exist there, with acknowledged entries that this chain lacks.`,
    wouldSettle: unchecked.map((server) => [server]),
  };
}

function forkText(sides: readonly LogletInfo[]): string {
  const [first] = sides;
  const ids = sides.map((info) => info.logletId).join(' and ');
  const generation = first?.generation === undefined ? 'unknown' : describeGeneration(first.generation);
  return (
    `Segment ${first?.index} was installed ${sides.length} times in generation ${generation}: ${ids}. ` +
    'Two control planes were running.'
  );
}

function disagreementProblems({ merged, path }: ProblemInput): LogProblem[] {
  const onPath = new Set(path.map((info) => info.logletId));
  const differing = merged.disagreements
    .filter((one) => onPath.has(one.logletId))
    .map((one): LogProblem => ({ kind: 'disagreement', weighs: 'contradiction', message: one.message }));
  const unused = merged.undecidable.map(
    (id): LogProblem => ({
      kind: 'descriptors differ',
      weighs: 'unproven',
      message:
        `Servers hold different descriptors of ${id}, and there is no evidence of which one is right. ` +
        'None of them is used.',
    }),
  );
  return [...differing, ...unused];
}

/** Checks that the state of the stores agrees with the segment boundaries of the chain. */
function boundaryProblems({ path, end, trim }: ProblemInput): LogProblem[] {
  return path.flatMap((info, index) => {
    const next = path[index + 1];
    const boundary = next?.start ?? (end?.last.state === 'sealed' ? end.last.tail : undefined);
    if (boundary === undefined || isDecidedLater(info, next)) return [];
    const gap = next === undefined && end?.last.state === 'sealed' ? end.last.contradiction : undefined;
    const beyond = committedBeyond(info, boundary, next, gap);
    return [...(isTrimmedUpTo(next, trim) ? beyond.map(mayBeAccepted) : beyond), ...closeAgainst(info, next)];
  });
}

function mayBeAccepted(problem: LogProblem): LogProblem {
  const doubt = 'The segment was trimmed, so nothing shows whether an operator accepted that loss.';
  return { ...problem, weighs: 'unproven', message: `${problem.message} ${doubt}` };
}

function isEndedLater({ descriptor, lastIn }: LogletInfo): boolean {
  return (
    descriptor !== undefined &&
    lastIn !== undefined &&
    compareGenerations(lastIn.generation, descriptor.generation) > 0
  );
}

/** For the last loglet, `gap` is the contradiction between the members that answer. */
function committedBeyond(
  info: LogletInfo,
  boundary: Position,
  next: LogletInfo | undefined,
  gap: Contradiction | undefined,
): LogProblem[] {
  const beyond = findOverruns(info, boundary, next);
  const highest = highestCommitted(beyond, 0n);
  if (beyond.length === 0) return [];
  return [
    {
      kind: 'committed beyond the tail',
      weighs: 'contradiction',
      message:
        gap === undefined
          ? `${listed(beyond.map((copy) => copy.serverId))} ${beyond.length === 1 ? 'knows' : 'know'} of ` +
            `acknowledged entries up to ${highest} in segment ${info.index}, which ends at ${boundary}. ` +
            `Positions ${boundary} to ${highest} are lost.`
          : contradictionText(gap, `segment ${info.index}`),
    },
  ];
}

/**
 * A close record that names a different successor is not a boundary problem. That successor is part of a
 * fork, or abandoned.
 */
function closeAgainst(info: LogletInfo, next: LogletInfo | undefined): LogProblem[] {
  const differing = info.copies.find(
    ({ state: { close } }) => close?.successor.logletId === next?.logletId && close?.end !== next?.start,
  );
  if (differing === undefined || next === undefined) return [];
  return [
    {
      kind: 'close record against boundary',
      weighs: 'contradiction',
      message:
        `Segment ${info.index} was closed at ${differing.state.close?.end} on ${differing.serverId}, ` +
        `but its successor ${next.logletId} starts at ${next.start}.`,
    },
  ];
}

/**
 * Only acknowledged entries are trimmed, and all of them lie below the tail T. Requiring the trim point to be
 * below the committed bound P would be too strict, because stores learn late what is committed. A loglet that
 * accepts appends is not checked, because its tail and its trims were read at different moments.
 */
function trimProblems({ trim, end }: ProblemInput): LogProblem[] {
  if (end?.last.state !== 'sealed' || trim.claimed <= end.last.tail) return [];
  const { tip, last, proof } = end;
  // An operator has accepted the loss, and the log continues at or above the trim point.
  if (tip.segment?.loss !== undefined && tip.segment.loss.from >= trim.claimed) return [];
  const isConfirmed = trim.confirmed > last.tail;
  const by = isConfirmed ? '' : `, according to ${trim.claimedBy} alone`;
  const to = isConfirmed ? trim.confirmed : trim.claimed;
  const message = `The log was trimmed to ${to}${by}, but segment ${tip.index} ends at ${last.tail}`;
  const report = (weighs: LogProblem['weighs'], ending: string): LogProblem[] => [
    { kind: 'trim beyond the tail', weighs, message: `${message}${ending}` },
  ];
  // A recovery ended the log at this loglet with an operator's consent, and that decision is final.
  if (isEndedLater(tip))
    return report(
      'unproven',
      '. An earlier recovery decided this, and left out the segment that contained the trim point.',
    );
  if (proof.kind === 'none') return report('unproven', ', so it must have a successor.');
  if (isConfirmed) return report('contradiction', ', and nothing follows it.');
  return report(
    'unproven',
    ', and nothing follows it. If the trim point is right, entries are lost, ' +
      `and the log continues at ${to}. If it is wrong, leave its source out of the evidence.`,
  );
}

function headProblems({ path, trim, logId }: ProblemInput): LogProblem[] {
  const [first] = path;
  if (first === undefined) {
    return [
      {
        kind: 'nothing installed',
        weighs: 'unproven',
        message: `No loglet of log ${logId} is known to have been installed.`,
      },
    ];
  }
  const gap = path.find((info, index) => index > 0 && info.index !== (path[index - 1]?.index ?? 0) + 1);
  if (gap === undefined && (first.index === 0 || first.start <= trim.claimed)) return [];
  const below = gap ?? first;
  return [
    {
      kind: 'segments unknown',
      weighs: 'unproven',
      message:
        `There is no evidence of the segments before segment ${below.index}, ` +
        `which starts at ${below.start}.`,
    },
  ];
}

function endProblems({ end, witnesses }: ProblemInput): LogProblem[] {
  if (end === undefined) return [];
  return [...successorProblems(end, witnesses), ...sealProblems(end)];
}

function successorProblems({ tip, proof }: EndOfChain, witnesses: Witnesses): LogProblem[] {
  if (proof.kind !== 'none') return [];
  const problems: LogProblem[] = proof.undecided.map((candidate) => ({
    kind: 'successor undecided',
    weighs: 'unproven',
    message:
      `${candidate.logletId} was provisioned after segment ${tip.index}. ` +
      'Only unreachable servers know whether it ever accepted entries.',
    wouldSettle: setsThatWouldDecide(candidate),
  }));
  problems.push(
    ...proof.beyond.map(({ candidate, nonWitnesses }) => mayExist(candidate.logletId, nonWitnesses)),
  );
  if (proof.nonWitnesses.length === 0) return problems;
  const successor = mayExist(`segment ${tip.index}`, proof.nonWitnesses);
  if (!mayBeTrimmedPast(tip, witnesses)) return [...problems, successor];
  const message =
    `${successor.message} The log was trimmed beyond the entries that this segment is known to have ` +
    'committed, so the other servers may have deleted the loglets in between.';
  return [...problems, { ...successor, message }];
}

function mayExist(of: string, nonWitnesses: readonly NonWitness[]): LogProblem {
  const named = nonWitnesses
    .map(({ server, why }) => `${server.serverId} (${why === 'silent' ? 'unreachable' : why})`)
    .join(', ');
  return {
    kind: 'successor may exist',
    weighs: 'unproven',
    message: `A successor of ${of} could exist on servers that were unable to rule it out: ${named}.`,
    wouldSettle: nonWitnesses.filter(({ why }) => why === 'silent').map(({ server }) => [server.serverId]),
  };
}

function sealProblems({ tip, last }: EndOfChain): LogProblem[] {
  if (last.state !== 'unsealable') return [];
  if (tip.durability === undefined) {
    return [
      {
        kind: 'successor named, not found',
        weighs: 'unproven',
        message: `A close record names ${tip.logletId} as the loglet that starts at ${tip.start}. It is stored on ${tip.nodeset
          .map((member) => member.serverId)
          .join(', ')}, but none of these servers is reachable.`,
        wouldSettle: last.wouldSettle,
      },
    ];
  }
  return [
    {
      kind: 'not sealable',
      weighs: 'unproven',
      message:
        `Segment ${tip.index} cannot be sealed, because unavailable disks may hold the only ` +
        `copies of acknowledged entries. The entries below ${last.tailAcceptingLoss} on the ` +
        'reachable servers are kept. Nothing is known about later positions.',
      wouldSettle: last.wouldSettle,
    },
  ];
}
