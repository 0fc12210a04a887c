import { z } from 'zod';
import {
  type Frozen,
  logIdSchema,
  logletIdSchema,
  positionSchema,
  serverIdSchema,
} from '../../../core/codec/common.ts';
import { largest, smallest } from '../../../core/compare.ts';
import { planConsents, type Risk } from '../../../core/consent.ts';
import { describeRule } from '../../../core/durability.ts';
import type { ClusterId, LogId, Position } from '../../../core/ids.ts';
import { endOfSegment } from '../../../core/native/chain.ts';
import { logServerRules } from '../../../core/native/ensemble.ts';
import {
  findGaps,
  type Gap,
  gapSchema,
  logletSealSchema,
  peerTail,
  type SealState,
} from '../../../core/native/seal.ts';
import {
  committedLowerBound,
  contradictionText,
  endAfterLoss,
  findRolledBackTail,
  foreseenAtSeal,
  inferTail,
  type TailAnswer,
  tailAcceptingLoss,
  tailAnswer,
} from '../../../core/native/tail.ts';
import {
  isSealQuorum,
  lossesUntilUnsealable,
  quorumSystem,
  setsThatWouldSeal,
} from '../../../core/quorum.ts';
import { anyOfText, listOf } from '../../../core/text.ts';
import { type Draft, planHead, plannedResult } from '../../../plans/plan.ts';

/** `seal LOG`: seals one loglet with the reachable servers. */
export const sealPlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('seal'),
  ...logletSealSchema.shape,
});
export type SealPlan = Frozen<z.infer<typeof sealPlanSchema>>;

export const sealResultSchema = plannedResult(sealPlanSchema.shape, {
  result: z.object({
    logId: logIdSchema,
    logletId: logletIdSchema,
    tail: positionSchema,
    committed: positionSchema,
    sealedOn: z.array(serverIdSchema),
    underReplicated: z.boolean(),
    lossFrom: positionSchema.optional(),
    /** The positions below `tail` that no reachable member holds. */
    gaps: z.array(gapSchema).optional(),
  }),
});

export interface SealConsent {
  readonly acceptLoss: ReadonlySet<LogId>;
  readonly metaStoreDown: boolean;
}

interface SealPlanInput {
  readonly cluster: { readonly id: ClusterId; readonly name: string };
  readonly state: SealState;
  readonly consent: SealConsent;
}

/** Plans to seal a loglet with the reachable servers (protocol §3, §4). Pure. */
export function draftSeal({ cluster, state, consent }: SealPlanInput): Draft<SealPlan> {
  const { chain, segment, place, metaStore, members } = state;
  const analysis = analyze(state);
  const { needs, given } = planConsents(listRisks(state, analysis), ({ kind }) =>
    kind === 'metastore-down' ? consent.metaStoreDown : consent.acceptLoss.has(chain.logId),
  );
  return {
    schemaVersion: 1,
    kind: 'seal',
    cluster,
    decision: decide(state, analysis, given.length === needs.length),
    problems: findProblems(state, analysis, consent),
    needs,
    given,
    assumptions: listAssumptions(state, analysis),
    logId: chain.logId,
    logletId: segment.logletId,
    place,
    index: segment.index,
    start: segment.start,
    nodeset: segment.nodeset,
    durability: segment.durability,
    generation: chain.generation,
    chain: { version: chain.version, from: state.from },
    metaStore,
    members,
    sealable: analysis.sealable,
    ...(analysis.losses !== undefined && { lossesUntilUnsealable: analysis.losses }),
    wouldSettle: analysis.wouldSettle,
    tail: analysis.tail,
    committed: analysis.committed,
    ...(analysis.backedUp > 0n && { backedUp: analysis.backedUp }),
    ...(analysis.gaps.length > 0 && { gaps: analysis.gaps }),
  };
}

interface Analysis extends Pick<SealPlan, 'sealable' | 'wouldSettle' | 'tail' | 'committed'> {
  readonly answers: readonly TailAnswer[];
  readonly losses: number | undefined;
  readonly contradiction: string | undefined;
  readonly backedUp: Position;
  readonly gaps: readonly Gap[];
  /** The tail that the stores report, if it is below a position that was backed up or trimmed. */
  readonly rolledBackTo: Position | undefined;
}

function analyze(state: SealState): Analysis {
  const { chain, segment, place, members } = state;
  const answers = members.flatMap(({ id, localTail, knownCommitted, tailAtSeal }) =>
    localTail === undefined || knownCommitted === undefined
      ? []
      : [tailAnswer(id, { localTail, knownCommitted, ...(tailAtSeal !== undefined && { tailAtSeal }) })],
  );
  const partial = members.flatMap(({ id, partialTail }) =>
    partialTail === undefined ? [] : [{ serverId: id, localTail: partialTail }],
  );
  const responders = new Set(answers.map((answer) => answer.serverId));
  const system = quorumSystem(segment.durability, segment.nodeset);
  const sealable = isSealQuorum(system, responders);
  const inferred = inferTail(segment, foreseenAtSeal(answers));
  const backedUp = state.backedUp === 'unknown' ? 0n : state.backedUp;
  const known = largest(chain.trimPoint, backedUp);
  const rolledBackTo = place === 'last' ? findRolledBackTail(segment, answers, known) : undefined;
  const found =
    inferred.kind === 'tail' && rolledBackTo === undefined
      ? inferred.tail
      : endAfterLoss(tailAcceptingLoss(segment, answers, partial), known);
  const tail = endOfSegment(segment) ?? found;
  const gap = inferred.kind === 'tail' ? inferred.contradiction : undefined;
  const isLoss = place === 'last' && (!sealable || rolledBackTo !== undefined || segment.loss !== undefined);
  return {
    answers,
    gaps: isLoss ? findGaps(segment, [...answers, ...partial], { from: chain.trimPoint, to: tail }) : [],
    backedUp,
    rolledBackTo,
    sealable,
    losses: lossesUntilUnsealable(system, responders),
    wouldSettle: sealable ? [] : setsThatWouldSeal(system, responders),
    tail,
    committed: smallest(tail, committedLowerBound(segment, answers)),
    contradiction: gap && contradictionText(gap, `loglet ${segment.logletId}`),
  };
}

/** If the stores cannot show the true tail, a loss must be recorded before a successor can start. */
function needsLossRecord({ place, segment }: SealState, { sealable, rolledBackTo }: Analysis): boolean {
  return place === 'last' && (!sealable || rolledBackTo !== undefined) && segment.loss === undefined;
}

function listRisks(state: SealState, analysis: Analysis): Risk[] {
  return listOf<Risk>(
    state.place === 'last' && !state.metaStore.writable && { kind: 'metastore-down' },
    // If the log could not continue afterwards, there is no reason to accept a loss.
    needsLossRecord(state, analysis) && state.canGoOn && { kind: 'accept-loss', subject: state.chain.logId },
  );
}

function decide(state: SealState, analysis: Analysis, isConsented: boolean): SealPlan['decision'] {
  const { segment } = state;
  const { answers, tail } = analysis;
  if (analysis.contradiction !== undefined && state.place === 'last') return 'refuse';
  if (!isConsented) return 'refuse';
  // The record of the loss ends the loglet, even if no copy is left to seal.
  if (needsLossRecord(state, analysis)) return state.metaStore.writable && state.canGoOn ? 'apply' : 'refuse';
  if (answers.length === 0) return state.place === 'last' ? 'nothing to do' : 'refuse';
  // After an accepted loss, the loglet may end above every copy of a stripe. Sealing it again cannot fill
  // that gap.
  const reach = (answer: TailAnswer) =>
    segment.loss === undefined ? tail : smallest(tail, peerTail(segment, answers, answer));
  const isWhole = state.place !== 'last' || answers.every((answer) => answer.localTail >= reach(answer));
  const isSealed = state.members.every((member) => member.state !== 'open');
  return isSealed && isWhole ? 'nothing to do' : 'apply';
}

function findProblems(state: SealState, analysis: Analysis, consent: SealConsent): string[] {
  const { chain, segment, place, metaStore, doubts } = state;
  const detail = metaStore.detail === undefined ? '' : ` (${metaStore.detail})`;
  return listOf(
    analysis.contradiction,
    analysis.answers.length === 0 &&
      !hasPartialCopy(state) &&
      `No reachable server has a copy of loglet ${segment.logletId}.`,
    segment.loss === undefined && describeUnknownEnd(state, analysis),
    needsLossRecord(state, analysis) &&
      !state.canGoOn &&
      'Accepting a loss would not help, because too few servers are reachable for the next loglet ' +
        `(${logServerRules(chain.nextRules).map(describeRule).join(', or ')}). Start more servers first.`,
    place === 'last' &&
      !metaStore.writable &&
      `The MetaStore does not accept writes${detail}. ` +
        'Once sealed, the log accepts no appends until the MetaStore is back and the log is reconfigured.',
    needsLossRecord(state, analysis) &&
      !metaStore.writable &&
      consent.acceptLoss.size > 0 &&
      'An accepted loss must be recorded in the register, but the register cannot be written.',
    ...doubts,
  );
}

function hasPartialCopy({ members }: Pick<SealState, 'members'>): boolean {
  return members.some(({ partialTail }) => partialTail !== undefined);
}

function describeUnknownEnd({ segment, members }: SealState, analysis: Analysis): string | undefined {
  const { sealable, rolledBackTo, tail, wouldSettle } = analysis;
  const loglet = `Loglet ${segment.logletId}`;
  if (rolledBackTo !== undefined)
    return (
      `${loglet} ends at ${rolledBackTo} on its servers, but entries up to ${tail} were committed. ` +
      'The servers have lost entries, and it is unknown how many more were acknowledged.'
    );
  if (sealable) return undefined;
  if (hasPartialCopy({ members }) && members.every(({ state }) => state !== 'silent'))
    return `${loglet} cannot be sealed, because acknowledged entries from ${tail} on may have been lost with a journal.`;
  return members.some(({ state }) => state === 'silent')
    ? `${loglet} cannot be sealed, because some acknowledged entries may exist only on unreachable ` +
        `servers. To resolve this, bring back any of these: ${anyOfText(wouldSettle)}.`
    : `${loglet} cannot be sealed, because some acknowledged entries may exist only on disks that were ` +
        `lost. To resolve this, bring back the old data of any of these: ${anyOfText(wouldSettle)}.`;
}

function listAssumptions(state: SealState, analysis: Analysis): string[] {
  if (!needsLossRecord(state, analysis)) return [];
  const silent = state.members
    .filter(({ localTail, partialTail }) => (localTail ?? partialTail) === undefined)
    .map(({ id }) => id)
    .sort();
  return listOf(
    silent.length > 0 &&
      `${silent.join(', ')} are permanently cut off. ` +
        'Otherwise they could keep acknowledging entries that this log will never contain.',
    state.backedUp === 'unknown' &&
      'The repository, which cannot be read now, holds no entry of this loglet at or above ' +
        `${analysis.tail}. Otherwise those positions would be assigned twice.`,
  );
}
