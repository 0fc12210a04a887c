import { type Chain, lastSegment, type Segment } from '../../core/chain.ts';
import { largest } from '../../core/compare.ts';
import { type Consents, hasConsent } from '../../core/consent.ts';
import { attempt, DrError, isPortError } from '../../core/errors.ts';
import { compareGenerations } from '../../core/generation.ts';
import type { Position, ServerId } from '../../core/ids.ts';
import { findGaps, type LogletSeal, placeText, type SealState, type SealStep } from '../../core/seal.ts';
import {
  endAfterLoss,
  findRolledBackTail,
  inferTail,
  tailAcceptingLoss,
  tailAnswers,
} from '../../core/tail.ts';
import { anyOfText, names } from '../../core/text.ts';
import { metaStoreFailed } from '../../log/client/chainView.ts';
import { sealLast } from '../../log/client/reconfigure/seal.ts';
import { openLoglet } from '../../log/loglets/kinds.ts';
import { partialTails } from '../../log/loglets/stores.ts';
import { type Cluster, logContext } from './cluster.ts';
import { changeChain } from './currentRegister.ts';
import { assertNotAlive } from './liveness.ts';
import { observeSeal } from './observeSeal.ts';

interface SealInput {
  readonly cluster: Cluster;
  readonly plan: LogletSeal & Consents;
}

export async function proveMetaStore({ cluster, plan }: SealInput): Promise<void> {
  const failure = await attempt(() => cluster.metaStore.proveWritable(plan.logId));
  if (isPortError(failure)) throw metaStoreFailed(failure, 'Nothing was sealed.');
}

/**
 * Observes the loglet again, and throws if its place in the chain or the generation has changed since
 * planning.
 */
async function observeAgain({ cluster, plan }: SealInput): Promise<SealState> {
  const { logId, logletId } = plan;
  const observed = await observeSeal(cluster, { logId, logletId });
  if (observed.place === plan.place && compareGenerations(observed.chain.generation, plan.generation) === 0)
    return observed;
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message:
      `When the plan was made, loglet ${logletId} was ${placeText(plan)} of log ${logId}, ` +
      `generation ${plan.generation.number}; now it is ${placeText(observed)}, ` +
      `generation ${observed.chain.generation.number}. Nothing was sealed by this plan.`,
  });
}

export async function sealLoglet(input: SealInput): Promise<SealStep> {
  const { cluster, plan } = input;
  const { chain, segment, place, backedUp } = await observeAgain(input);
  if (hasConsent(plan.given, 'accept-loss') && segment.loss === undefined)
    await assertNotAlive(cluster, segment.nodeset);
  const responses = await openLoglet(segment, cluster.logServers).seal(chain.generation);
  const partial = partialTails(responses);
  const answers = tailAnswers(responses.copies);
  const whole = answers.map((answer) => answer.serverId);
  const inferred = inferTail(segment, answers);
  const base = { committed: segment.start, whole, underReplicated: false };
  if (place !== 'last') return { ...base, tail: segment.end ?? plan.tail };
  const endingAt = (tail: Position): SealStep => {
    const gaps = findGaps(segment, [...answers, ...partial], { from: chain.trimPoint, to: tail });
    return { ...base, tail, ...(gaps.length > 0 && { gaps }) };
  };
  // The chain records the loss, so any client that continues the log starts there, even if the unreachable
  // servers have returned by then.
  if (segment.loss !== undefined) return endingAt(segment.loss.from);
  const known = [plan.backedUp ?? 0n, backedUp === 'unknown' ? 0n : backedUp].reduce(
    largest,
    chain.trimPoint,
  );
  if (inferred.kind === 'tail') {
    if (findRolledBackTail(segment, answers, known) === undefined)
      return { ...base, tail: inferred.tail, committed: inferred.committed };
    if (!hasConsent(plan.given, 'accept-loss'))
      throw new DrError('E_PLAN_OUT_OF_DATE', {
        message:
          `Loglet ${plan.logletId} of log ${plan.logId} was sealed at ${inferred.tail}, ` +
          `but entries up to ${known} were committed. No entry and no register was changed.`,
      });
  } else if (!hasConsent(plan.given, 'accept-loss'))
    throw new DrError('E_UNSEALABLE', {
      message:
        `Loglet ${plan.logletId} of log ${plan.logId} was sealed on ${names(whole)}, which is not ` +
        'a seal quorum, so some acknowledged entries may exist only on the unreachable servers. ' +
        'No entry and no register was changed. ' +
        `To resolve this, bring back any of these: ${anyOfText(inferred.wouldSettle)}.`,
      context: { logletId: plan.logletId, wouldSettle: inferred.wouldSettle },
    });
  assertNoNewLoss(plan, [...whole, ...partial.map(({ serverId }) => serverId)]);
  const lossFrom = endAfterLoss(tailAcceptingLoss(segment, answers, partial), known);
  return { ...endingAt(lossFrom), lossFrom };
}

/** The operator accepted a loss only for the servers that were unreachable during planning. */
function assertNoNewLoss({ members, logletId }: LogletSeal, sealedOn: readonly ServerId[]): void {
  const gone = members.filter(
    ({ id, localTail, partialTail }) => (localTail ?? partialTail) !== undefined && !sealedOn.includes(id),
  );
  if (gone.length === 0) return;
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message:
      `${names(gone.map(({ id }) => id))} became unreachable after the plan was made, so more may be lost ` +
      `than you accepted. Loglet ${logletId} is sealed on ${names(sealedOn)}; no loss was recorded.`,
    hint: 'Bring them back and resume the run, or plan again.',
  });
}

export async function recordLoss(
  { cluster, plan }: SealInput,
  { tail: from, whole: sealedOn }: SealStep,
): Promise<void> {
  await changeChain(cluster, plan.logId, {
    effect: 'The loglet is sealed on the servers that answered; no loss was recorded.',
    next: (chain) => {
      const last = assertLast(chain, plan);
      if (last.loss !== undefined) return undefined;
      const silent = last.nodeset.map(({ serverId }) => serverId).filter((id) => !sealedOn.includes(id));
      const loss = { from, fencedOutside: silent, reason: 'loss accepted by the operator' };
      return { ...chain, segments: [...chain.segments.slice(0, -1), { ...last, loss }] };
    },
  });
}

function assertLast(chain: Chain, { logId, logletId }: LogletSeal): Segment {
  const last = lastSegment(chain);
  if (last.logletId === logletId) return last;
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message:
      `Another client has continued log ${logId} after loglet ${logletId}, ` +
      'and determined its end without accepting any loss. Nothing was recorded.',
  });
}

export async function completeTail(input: SealInput): Promise<SealStep> {
  const { chain } = await observeAgain(input);
  const sealed = await sealLast(logContext(input.cluster, input.plan.logId), chain);
  if (sealed.sealed === 'closed')
    throw new DrError('E_STALE_REGISTER', {
      message:
        `Loglet ${input.plan.logletId} was succeeded by ${sealed.successor}, which is not in this chain, ` +
        'so the register is out of date. The loglet was already sealed; nothing else was changed.',
    });
  const { tail, committed, whole, underReplicated } = sealed;
  return { tail, committed, whole: [...whole].sort(), underReplicated };
}
