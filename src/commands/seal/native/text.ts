import { describeDurability } from '../../../core/durability.ts';
import { settleText } from '../../../core/native/reconstruct/text.ts';
import { type Gap, placeText, type SealStep } from '../../../core/native/seal.ts';
import { inflect, listOf, names } from '../../../core/text.ts';
import { endingText, titleOf } from '../../../plans/text.ts';
import type { SealPlan } from './draft.ts';

/** Formats a seal plan for the operator to review. */
export function sealText(plan: SealPlan): string {
  return [
    titleOf(plan, `seal loglet ${plan.logletId} of log ${plan.logId}`),
    `It is ${placeText(plan)}, segment ${plan.index}, ` +
      `from ${plan.start} on (${describeDurability(plan.durability)}), according to ${plan.chain.from}.`,
    ...plan.members.map(memberText),
    plan.sealable
      ? marginText(plan)
      : 'NOT SEALABLE: some acknowledged entries may exist only on unreachable servers.',
    `It currently ends at ${plan.tail}. All entries below ${plan.committed} are on a commit quorum.`,
    ...(plan.backedUp === undefined ? [] : [`The repository holds its entries up to ${plan.backedUp}.`]),
    ...(plan.gaps === undefined ? [] : [`ON NO REACHABLE SERVER: ${gapsText(plan.gaps)}.`]),
    ...(plan.tail > plan.committed && plan.sealable && plan.gaps === undefined
      ? [`Stored, perhaps never acknowledged, kept: ${plan.committed} to ${plan.tail}`]
      : []),
    `MetaStore: ${plan.metaStore.writable ? 'accepts writes' : 'ACCEPTS NO WRITES'}`,
    ...endingText(plan),
  ].join('\n');
}

function memberText(member: SealPlan['members'][number]): string {
  if (member.partialTail !== undefined)
    return `  ${member.id}  PARTIAL COPY, holds up to ${member.partialTail}`;
  if (member.isUnconfigured) return `  ${member.id}  NOT IN THE CONFIGURATION`;
  const tail = member.localTail === undefined ? '' : `, holds up to ${member.localTail}`;
  return `  ${member.id}  ${member.state === 'silent' ? 'UNREACHABLE' : member.state.toUpperCase()}${tail}`;
}

function marginText({ lossesUntilUnsealable: losses }: SealPlan): string {
  if (losses === undefined) return 'Sealable, even if more servers are lost.';
  return `Sealable. It becomes unsealable after ${losses} more server ${inflect(losses, 'loss')}.`;
}

export function sealedText(plan: SealPlan, step: SealStep): string {
  if (plan.place !== 'last') return `Loglet ${plan.logletId} is sealed on ${names(step.whole)}.`;
  const isHeld = step.gaps === undefined && step.whole.length > 0;
  return listOf(
    `Loglet ${plan.logletId} is sealed; log ${plan.logId} ends at ${step.tail} and accepts no appends.`,
    step.gaps !== undefined && `ON NO REACHABLE SERVER: ${gapsText(step.gaps)}.`,
    isHeld && `All entries up to that position are stored on ${names(step.whole)}.`,
    step.gaps !== undefined &&
      plan.backedUp !== undefined &&
      'After the reconfiguration, ' +
        `\`vlog-dr restore ${plan.logId}\` brings back the entries that were backed up.`,
    step.lossFrom !== undefined &&
      `RECORDED: acknowledged entries starting at ${step.lossFrom} may be missing.`,
    step.underReplicated && isHeld && 'UNDER-REPLICATED: these servers are fewer than a commit quorum.',
  ).join('\n');
}

/** One line for a plan of several logs. Logs with the same plan share the line. */
export function sealSummary(plan: SealPlan, isBrief = false): string {
  const { sealable, decision, problems, wouldSettle, tail, needs, gaps } = plan;
  const below = gaps === undefined ? '' : `${gapsText(gaps)}, and `;
  if (!sealable)
    return (
      `some acknowledged entries may exist only on unreachable servers or lost disks.${settleText(wouldSettle)}` +
      (isBrief ? '' : ` Without them the log ends at ${tail}. POSSIBLY LOST: ${below}from ${tail} on.`)
    );
  if (decision === 'apply' && needs.length > 0) return problems.join(' ');
  return decision === 'apply' ? 'can be sealed without loss.' : `NOT CHANGED. ${problems.join(' ')}`;
}

function gapsText(gaps: readonly Gap[]): string {
  const texts = gaps.map(({ from, to, stripe }) =>
    stripe === undefined
      ? `positions ${from} to ${to}`
      : `the positions of stripe ${stripe} from ${from} to ${to}`,
  );
  return texts.join(', and ');
}
