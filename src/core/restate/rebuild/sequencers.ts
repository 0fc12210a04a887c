import type { NodeIncarnation, SequencerStatus } from '../evidence.ts';
import { type Chains, listLoglets, type Segment } from '../values.ts';
import type { RebuiltLog, RebuiltSegment } from './rebuiltLog.ts';

/**
 * Lists the loglets that the cluster may be unable to complete because their sequencer is a guess. Before a
 * record on less than a write quorum is read, Bifrost's tail repair copies it in the name of the sequencer in
 * the chain. A log-server that knows another sequencer refuses the copy, and the log stalls.
 */
export function guessedSequencers(logs: readonly RebuiltLog[]): bigint[] {
  return logs.flatMap(({ segments }) =>
    segments.flatMap((one) =>
      one.isSequencerGuessed === true && isToComplete(one) && one.segment.kind === 'replicated'
        ? [one.segment.logletId]
        : [],
    ),
  );
}

function isToComplete({ observed }: RebuiltSegment): boolean {
  return observed !== undefined && observed.highestLocal > observed.bounds.committed;
}

/**
 * Finds the loglets whose sequencer in the chain must be corrected: several log-servers know the same
 * sequencer, and none knows the guessed one.
 *
 * If only one log-server knows a sequencer, that log-server holds all the records, so the tail repair sends
 * it none. The other log-servers accept the guessed sequencer and then refuse any other, so a correction
 * would block the repair.
 */
export function sequencersToCorrect(
  chains: Chains,
  observed: readonly SequencerStatus[],
  loglets: ReadonlySet<bigint>,
): Map<bigint, NodeIncarnation> {
  const corrections = new Map<bigint, NodeIncarnation>();
  for (const { logletId, sequencer: guess } of listLoglets(chains)) {
    const known = observed.flatMap((observed) =>
      observed.logletId === logletId && observed.sequencer !== undefined ? [observed.sequencer] : [],
    );
    const [first, second] = known;
    if (!loglets.has(logletId) || first === undefined || second === undefined) continue;
    if (!isSame(first, guess) && known.every((one) => isSame(one, first))) corrections.set(logletId, first);
  }
  return corrections;
}

/** Applies the corrections, and returns the complete chain of each log that changes. */
export function withSequencers(
  { logs }: Chains,
  corrections: ReadonlyMap<bigint, NodeIncarnation>,
): Map<number, readonly Segment[]> {
  const correct = (segment: Segment): Segment => {
    if (segment.kind !== 'replicated') return segment;
    const sequencer = corrections.get(segment.logletId);
    return sequencer === undefined ? segment : { ...segment, sequencer };
  };
  const changed = [...logs].filter(([, segments]) => segments.some((one) => correct(one) !== one));
  return new Map(changed.map(([logId, segments]) => [logId, segments.map(correct)]));
}

/**
 * Whether these loglets have the same sequencers in `a` and `b`. A loglet that only one of them lists is
 * ignored.
 */
export function sameSequencers(a: Chains, b: Chains, loglets: ReadonlySet<bigint>): boolean {
  const before = new Map(listLoglets(a).map(({ logletId, sequencer }) => [logletId, sequencer]));
  return listLoglets(b).every(({ logletId, sequencer }) => {
    const was = before.get(logletId);
    return was === undefined || !loglets.has(logletId) || isSame(was, sequencer);
  });
}

function isSame(a: NodeIncarnation, b: NodeIncarnation): boolean {
  return a.id === b.id && a.generation === b.generation;
}
