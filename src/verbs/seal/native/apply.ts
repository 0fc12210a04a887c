import { type Chain, lastSegment, type Segment } from '../../../core/chain.ts';
import { nextCommand } from '../../../core/commandLine.ts';
import { largest } from '../../../core/compare.ts';
import { hasConsent, missingFlags } from '../../../core/consent.ts';
import { EXIT } from '../../../core/errorCatalogue.ts';
import { attempt, DrError, isPortError, refusal } from '../../../core/errors.ts';
import { compareGenerations } from '../../../core/generation.ts';
import type { Position, ServerId } from '../../../core/ids.ts';
import { findRolledBackTail } from '../../../core/rollback.ts';
import { endAfterLoss, inferTail, tailAcceptingLoss, tailAnswer } from '../../../core/tail.ts';
import { logContext } from '../../../engines/native/cluster.ts';
import { changeChain } from '../../../engines/native/currentRegister.ts';
import { assertNotAlive } from '../../../engines/native/liveness.ts';
import { metaStoreFailed } from '../../../log/client/chainView.ts';
import { sealLast } from '../../../log/client/reconfigure/seal.ts';
import { openLoglet } from '../../../log/loglets/kinds.ts';
import { partialTails } from '../../../log/loglets/stores.ts';
import { type Applying, exitByDecision, refuseByDecision } from '../../../plans/flow.ts';
import type { Draft } from '../../../plans/plan.ts';
import type { LogVerb } from '../../../plans/severalLogs/flow.ts';
import { applier, type Procedure, planner, stepResult } from '../../../plans/steps.ts';
import { anyOfText, names } from '../../../plans/text.ts';
import { findGaps } from './gaps.ts';
import { observeSeal } from './observe.ts';
import { draftSeal, type SealPlan, type SealState, type SealStep, sealStepSchema } from './plan.ts';
import { placeText, sealedText, sealSummary, sealText } from './text.ts';

/**
 * Seals one loglet by force. The order matters:
 *
 *   - A seal is permanent, and the log can only continue if the MetaStore takes writes. So that is checked
 *     first.
 *   - A loss is recorded before anything is built on the tail. Any client that reconfigures, now or after a
 *     crash, then starts the successor where the record says.
 */
function sealSteps(plan: Draft<SealPlan>): Procedure<Applying<SealPlan>, SealStep> {
  const [sealed, completed] = [stepResult(sealStepSchema), stepResult(sealStepSchema)];
  const answering = plan.members.filter(({ localTail }) => localTail !== undefined).map(({ id }) => id);
  const isLast = plan.place === 'last';
  return {
    steps: [
      isLast &&
        plan.metaStore.writable && {
          name: 'prove the MetaStore',
          describe: 'Check that the MetaStore accepts writes.',
          run: prove,
        },
      sealed.from({
        name: 'seal',
        describe:
          `Seal loglet ${plan.logletId} on ${answering.join(', ') || 'any server that returns'}, ` +
          'so that it accepts no more appends.',
        run: seal,
      }),
      hasConsent(plan.given, 'accept-loss') && {
        name: 'record the loss',
        describe: `Record in the chain that acknowledged entries starting at ${plan.tail} may be missing.`,
        isNeeded: () => sealed.value.lossFrom !== undefined,
        run: (input) => recordLoss(input, sealed.value),
      },
      isLast &&
        completed.from({
          name: 'complete',
          describe:
            'Copy missing entries to each server that has a copy, ' +
            `up to the tail (currently ${plan.tail}).`,
          run: completeTail,
        }),
    ],
    result: () => ({ ...sealed.value, ...completed.optional }),
  };
}

export const applySeal = applier(sealSteps);

async function prove({ cluster, plan }: Applying<SealPlan>): Promise<void> {
  const failure = await attempt(() => cluster.metaStore.proveWritable(plan.logId));
  if (isPortError(failure)) throw metaStoreFailed(failure, 'Nothing was sealed.');
}

/**
 * Observes the loglet again, and throws if its place in the chain or the generation has changed since
 * planning.
 */
async function observeAgain({ cluster, plan }: Applying<SealPlan>): Promise<SealState> {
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

async function seal(input: Applying<SealPlan>): Promise<SealStep> {
  const { cluster, plan } = input;
  const { chain, segment, place, backedUp } = await observeAgain(input);
  if (hasConsent(plan.given, 'accept-loss') && segment.loss === undefined)
    await assertNotAlive(cluster, segment.nodeset);
  const responses = await openLoglet(segment, cluster.logServers).seal(chain.generation);
  const partial = partialTails(responses);
  const answers = responses.copies.map(({ serverId, state }) => tailAnswer(serverId, state));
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
function assertNoNewLoss({ members, logletId }: SealPlan, sealedOn: readonly ServerId[]): void {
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

async function recordLoss(
  { cluster, plan }: Applying<SealPlan>,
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

function assertLast(chain: Chain, { logId, logletId }: SealPlan): Segment {
  const last = lastSegment(chain);
  if (last.logletId === logletId) return last;
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message:
      `Another client has continued log ${logId} after loglet ${logletId}, ` +
      'and determined its end without accepting any loss. Nothing was recorded.',
  });
}

async function completeTail(input: Applying<SealPlan>): Promise<SealStep> {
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

export const sealKind: LogVerb<SealPlan, SealStep> = {
  steps: sealSteps,
  command: 'seal',
  summary: sealSummary,
  isClean,
  text: sealText,
  exitCode: (plan) =>
    plan.sealable && !hasConsent(plan.given, 'accept-loss') ? exitByDecision(plan) : EXIT.attention,
  refuseUnlessApplicable,
  apply: async (plan, { cluster, journal }) => {
    const result = await applySeal({ cluster, plan, journal });
    const { whole: sealedOn, ...rest } = result;
    return {
      results: { result: { logId: plan.logId, logletId: plan.logletId, sealedOn, ...rest } },
      text: sealedText(plan, result),
      next:
        plan.place === 'last'
          ? `\`${nextCommand('reconfigure', plan.logId, '--apply')}\`, so that the log accepts appends again.`
          : undefined,
      exit: isClean(result) ? EXIT.done : EXIT.attention,
    };
  },
};

function refuseUnlessApplicable(plan: SealPlan): void {
  const missing = missingFlags(plan);
  if (plan.decision === 'refuse' && hasConsent(missing, 'metastore-down'))
    throw refusal('E_METASTORE_UNAVAILABLE', {
      message: plan.problems.join(' '),
      hint: 'Bring the MetaStore back, or seal anyway with --metastore-down.',
    });
  if (plan.decision === 'refuse' && missing.length === 0 && plan.sealable)
    throw refusal('E_CONTRADICTION', { message: plan.problems.join(' ') });
  refuseByDecision(plan, 'E_UNSEALABLE');
}

function isClean({ underReplicated, lossFrom }: SealStep): boolean {
  return !underReplicated && lossFrom === undefined;
}

export const planSeal = planner(draftSeal, sealSteps);
