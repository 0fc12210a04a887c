import { z } from 'zod';
import { type Chain, endOfSegment, type Segment } from '../../../core/chain.ts';
import {
  durabilitySchema,
  type Frozen,
  generationSchema,
  logIdSchema,
  logletIdSchema,
  nodesetSchema,
  positionSchema,
  serverIdSchema,
  versionSchema,
} from '../../../core/codec/common.ts';
import { largest, smallest } from '../../../core/compare.ts';
import { describeDurability, describeRule } from '../../../core/durability.ts';
import { logServerRules } from '../../../core/ensemble.ts';
import type { ClusterId, LogId, Position } from '../../../core/ids.ts';
import {
  isSealQuorum,
  lossesUntilUnsealable,
  quorumSystem,
  setsThatWouldSeal,
} from '../../../core/quorum.ts';
import { findRolledBackTail } from '../../../core/rollback.ts';
import {
  committedLowerBound,
  contradictionText,
  endAfterLoss,
  foreseenAtSeal,
  inferTail,
  type TailAnswer,
  tailAcceptingLoss,
  tailAnswer,
} from '../../../core/tail.ts';
import { type Draft, planHead, plannedResult } from '../../../plans/plan.ts';
import { anyOfText, endingText, listOf, names, settleText, titleOf } from '../../../plans/text.ts';

/** `seal LOG`: seals one loglet with the reachable servers. */
export const sealPlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('seal'),
  logId: logIdSchema,
  logletId: logletIdSchema,
  /**
   * The loglet's place in its log. Only the tail of the last loglet is completed, because the end of an earlier one is
   * fixed by its successor.
   */
  place: z.enum(['last', 'earlier', 'not in the chain']),
  index: z.number().int().min(0),
  start: positionSchema,
  nodeset: nodesetSchema,
  durability: durabilitySchema,
  generation: generationSchema,
  /** The version and the source of the chain that the plan is based on. */
  chain: z.strictObject({
    version: versionSchema,
    from: z.enum(['the register', 'loglets and caches']),
  }),
  metaStore: z.strictObject({ writable: z.boolean(), detail: z.string().exactOptional() }),
  members: z.array(
    z.strictObject({
      id: serverIdSchema,
      state: z.enum(['open', 'sealed', 'silent', 'without a copy']),
      localTail: positionSchema.exactOptional(),
      /** For a sealed copy, its tail before any repair. */
      tailAtSeal: positionSchema.exactOptional(),
      knownCommitted: positionSchema.exactOptional(),
    }),
  ),
  sealable: z.boolean(),
  /** How many more server failures would make the loglet unsealable. Absent if no failure can do that. */
  lossesUntilUnsealable: z.number().int().min(0).exactOptional(),
  wouldSettle: z.array(z.array(serverIdSchema)),
  /**
   * The position at which the log would continue if nothing more were appended. Without a seal quorum, this assumes
   * that the loss is accepted.
   */
  tail: positionSchema,
  committed: positionSchema,
  /** The end of the loglet's entries in the repository, if it holds any. The log never continues below it. */
  backedUp: positionSchema.exactOptional(),
});

export type SealPlan = Frozen<z.infer<typeof sealPlanSchema>>;

/** The result of a step, as stored in the journal. */
export const sealStepSchema = z.object({
  tail: positionSchema,
  committed: positionSchema,
  whole: z.array(serverIdSchema),
  underReplicated: z.boolean(),
  /** The position from which the operator accepted a loss, if any. */
  lossFrom: positionSchema.exactOptional(),
});
export type SealStep = Frozen<z.infer<typeof sealStepSchema>>;

export const sealResultSchema = plannedResult(sealPlanSchema.shape, {
  result: z.object({
    logId: logIdSchema,
    logletId: logletIdSchema,
    tail: positionSchema,
    committed: positionSchema,
    sealedOn: z.array(serverIdSchema),
    underReplicated: z.boolean(),
    lossFrom: positionSchema.optional(),
  }),
});

/** The loglet to seal, and its state. It is plain data, so that planning is a pure function of it. */
export interface SealState extends Pick<SealPlan, 'place' | 'metaStore' | 'members'> {
  readonly chain: Chain;
  readonly from: SealPlan['chain']['from'];
  readonly segment: Segment;
  /** Whether the reachable servers can host the next loglet. */
  readonly canGoOn: boolean;
  /** The end of the loglet's entries in the repository. It is `unknown` if the repository cannot be read. */
  readonly backedUp: Position | 'unknown';
  /** The facts about the chain itself that could not be proven. */
  readonly doubts: readonly string[];
}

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
  const needs = listNeeds(state, analysis);
  const given = needs.filter((flag) =>
    flag === '--metastore-down' ? consent.metaStoreDown : consent.acceptLoss.has(chain.logId),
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
  };
}

interface Analysis extends Pick<SealPlan, 'sealable' | 'wouldSettle' | 'tail' | 'committed'> {
  readonly answers: readonly TailAnswer[];
  readonly losses: number | undefined;
  readonly contradiction: string | undefined;
  readonly backedUp: Position;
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
      : endAfterLoss(tailAcceptingLoss(segment, answers), known);
  const tail = endOfSegment(segment) ?? found;
  const gap = inferred.kind === 'tail' ? inferred.contradiction : undefined;
  return {
    answers,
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

function listNeeds(state: SealState, analysis: Analysis): string[] {
  return listOf(
    state.place === 'last' && !state.metaStore.writable && '--metastore-down',
    // If the log could not continue afterwards, there is no reason to accept a loss.
    needsLossRecord(state, analysis) && state.canGoOn && `--accept-loss ${state.chain.logId}`,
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
  // After an accepted loss, the loglet may end above every copy. Sealing it again cannot fill that gap.
  const reach = segment.loss === undefined ? tail : smallest(tail, tailAcceptingLoss(segment, answers));
  const isWhole = state.place !== 'last' || answers.every((answer) => answer.localTail >= reach);
  const isSealed = state.members.every((member) => member.state !== 'open');
  return isSealed && isWhole ? 'nothing to do' : 'apply';
}

function findProblems(state: SealState, analysis: Analysis, consent: SealConsent): string[] {
  const { chain, segment, place, metaStore, doubts } = state;
  const detail = metaStore.detail === undefined ? '' : ` (${metaStore.detail})`;
  return listOf(
    analysis.contradiction,
    analysis.answers.length === 0 && `No reachable server has a copy of loglet ${segment.logletId}.`,
    segment.loss === undefined && describeUnknownEnd(state, analysis),
    needsLossRecord(state, analysis) &&
      !state.canGoOn &&
      `Accepting a loss would not help, because too few servers are reachable for the next loglet (${logServerRules(chain.nextRules).map(describeRule).join(', or ')}). Start more servers first.`,
    place === 'last' &&
      !metaStore.writable &&
      `The MetaStore does not accept writes${detail}. Once sealed, the log accepts no appends until the MetaStore is back and the log is reconfigured.`,
    needsLossRecord(state, analysis) &&
      !metaStore.writable &&
      consent.acceptLoss.size > 0 &&
      'An accepted loss must be recorded in the register, but the register cannot be written.',
    ...doubts,
  );
}

function describeUnknownEnd({ segment, members }: SealState, analysis: Analysis): string | undefined {
  const { sealable, rolledBackTo, tail, wouldSettle } = analysis;
  const loglet = `Loglet ${segment.logletId}`;
  if (rolledBackTo !== undefined)
    return `${loglet} ends at ${rolledBackTo} on its servers, but entries up to ${tail} were committed. The servers have lost entries, and it is unknown how many more were acknowledged.`;
  if (sealable) return undefined;
  return members.some(({ state }) => state === 'silent')
    ? `${loglet} cannot be sealed, because some acknowledged entries may exist only on unreachable servers. To resolve this, bring back any of these: ${anyOfText(wouldSettle)}.`
    : `${loglet} cannot be sealed, because some acknowledged entries may exist only on disks that were lost. To resolve this, bring back the old data of any of these: ${anyOfText(wouldSettle)}.`;
}

function listAssumptions(state: SealState, analysis: Analysis): string[] {
  if (!needsLossRecord(state, analysis)) return [];
  const silent = state.members.filter(({ localTail }) => localTail === undefined).map(({ id }) => id);
  return listOf(
    silent.length > 0 &&
      `${silent.join(', ')} are permanently cut off. Otherwise they could keep acknowledging entries that this log will never contain.`,
    state.backedUp === 'unknown' &&
      `The repository, which cannot be read now, holds no entry of this loglet at or above ${analysis.tail}. Otherwise those positions would be assigned twice.`,
  );
}

/** Formats a seal plan for the operator to review. */
export function sealText(plan: SealPlan): string {
  return [
    titleOf(plan, `seal loglet ${plan.logletId} of log ${plan.logId}`),
    `It is ${placeText(plan)}, segment ${plan.index}, from ${plan.start} on (${describeDurability(plan.durability)}), according to ${plan.chain.from}.`,
    ...plan.members.map(memberText),
    plan.sealable
      ? marginText(plan)
      : 'NOT SEALABLE: some acknowledged entries may exist only on unreachable servers.',
    `It currently ends at ${plan.tail}. All entries below ${plan.committed} are on a commit quorum.`,
    ...(plan.backedUp === undefined ? [] : [`The repository holds its entries up to ${plan.backedUp}.`]),
    ...(plan.tail > plan.committed && plan.sealable && plan.backedUp !== plan.tail
      ? [`Stored, perhaps never acknowledged, kept: ${plan.committed} to ${plan.tail}`]
      : []),
    `MetaStore: ${plan.metaStore.writable ? 'accepts writes' : 'ACCEPTS NO WRITES'}`,
    ...endingText(plan),
  ].join('\n');
}

export function placeText({ place }: Pick<SealPlan, 'place'>): string {
  const texts = { last: 'the last loglet', earlier: 'an earlier loglet' };
  return place === 'not in the chain' ? 'not part of the chain' : texts[place];
}

function memberText(member: SealPlan['members'][number]): string {
  const tail = member.localTail === undefined ? '' : `, holds up to ${member.localTail}`;
  return `  ${member.id}  ${member.state === 'silent' ? 'UNREACHABLE' : member.state.toUpperCase()}${tail}`;
}

function marginText({ lossesUntilUnsealable: losses }: SealPlan): string {
  if (losses === undefined) return 'Sealable, even if more servers are lost.';
  return `Sealable. It becomes unsealable after ${losses} more server ${losses === 1 ? 'loss' : 'losses'}.`;
}

export function sealedText(plan: SealPlan, step: SealStep): string {
  if (plan.place !== 'last') return `Loglet ${plan.logletId} is sealed on ${names(step.whole)}.`;
  return listOf(
    `Loglet ${plan.logletId} is sealed; log ${plan.logId} ends at ${step.tail} and accepts no appends.`,
    step.whole.length > 0
      ? `All entries up to that position are stored on ${names(step.whole)}.`
      : 'No reachable server holds all entries of the loglet.',
    step.whole.length === 0 &&
      plan.backedUp !== undefined &&
      `After the reconfiguration, \`vlog-dr restore ${plan.logId}\` brings back the entries that were backed up.`,
    step.lossFrom !== undefined &&
      `RECORDED: acknowledged entries starting at ${step.lossFrom} may be missing.`,
    step.underReplicated &&
      step.whole.length > 0 &&
      'UNDER-REPLICATED: these servers are fewer than a commit quorum.',
  ).join('\n');
}

/** One line for a plan of several logs. Logs with the same plan share the line. */
export function sealSummary({ sealable, decision, problems, wouldSettle, tail, needs }: SealPlan): string {
  if (!sealable)
    return `some acknowledged entries may exist only on unreachable servers.${settleText(wouldSettle)} Without them the log ends at ${tail}. POSSIBLY LOST: from ${tail} on.`;
  if (decision === 'apply' && needs.length > 0) return problems.join(' ');
  return decision === 'apply' ? 'can be sealed without loss.' : `NOT CHANGED. ${problems.join(' ')}`;
}
