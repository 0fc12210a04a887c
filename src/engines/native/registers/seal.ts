import { largest, omitUndefined } from '../../../core/compare.ts';
import { type Consents, hasConsent } from '../../../core/consent.ts';
import { attempt, DrError, isPortError, refusal } from '../../../core/errors.ts';
import { listLoglets, type Observation } from '../../../core/evidence.ts';
import type { LogId, LogletId, Position, ServerId } from '../../../core/ids.ts';
import { type Chain, lastSegment, type Segment } from '../../../core/native/chain.ts';
import { toSegment } from '../../../core/native/descriptor.ts';
import { canContinue } from '../../../core/native/ensemble.ts';
import { compareGenerations, FIRST_GENERATION, greatestGeneration } from '../../../core/native/generation.ts';
import { isHosted } from '../../../core/native/logletKinds.ts';
import { NO_CONSENT } from '../../../core/native/reconstruct/consent.ts';
import { reconstructLog } from '../../../core/native/reconstruct/reconstruct.ts';
import {
  findGaps,
  type LogletSeal,
  placeText,
  type SealState,
  type SealStep,
} from '../../../core/native/seal.ts';
import {
  endAfterLoss,
  findRolledBackTail,
  inferTail,
  tailAcceptingLoss,
  tailAnswers,
} from '../../../core/native/tail.ts';
import { anyOfText, names } from '../../../core/text.ts';
import { metaStoreFailed } from '../../../log/client/chainView.ts';
import { probeServers } from '../../../log/client/reconfigure/provision.ts';
import { sealLast } from '../../../log/client/reconfigure/seal.ts';
import { openLoglet, storesOf } from '../../../log/loglets/kinds.ts';
import { partialTails } from '../../../log/loglets/stores.ts';
import { type Cluster, logContext } from '../cluster.ts';
import { readBackedUpEnd } from '../observe/backedUp.ts';
import { assertNotAlive, assertStillSilent } from '../observe/liveness.ts';
import { observe } from '../observe/observe.ts';
import { changeChain, currentRegister } from './currentRegister.ts';

interface SealRequest {
  readonly logId: LogId;
  /** Defaults to the last loglet. */
  readonly logletId?: LogletId | undefined;
}

/**
 * Observes the loglet without changing anything. If the MetaStore is down, the chain is rebuilt from loglets
 * and caches.
 */
export async function observeSeal(cluster: Cluster, request: SealRequest): Promise<SealState> {
  const failure = await attempt(() => cluster.metaStore.proveWritable(request.logId));
  const metaStore = isPortError(failure) ? { writable: false, detail: failure.message } : { writable: true };
  const found = await chainFor(cluster, request, metaStore.writable);
  const target = await findTarget(cluster, request, found.chain);
  const backedUp = await readBackedUpEnd(cluster, request.logId, target.segment.logletId);
  const responses = await storesOf(target.segment, cluster.logServers).states();
  const partial = new Map(partialTails(responses).map(({ serverId, localTail }) => [serverId, localTail]));
  const isUnconfigured = (id: ServerId): boolean => !cluster.logServers.has(id) && !isHosted(target.segment);
  const members = responses.replies.map((reply): SealState['members'][number] => {
    const id = reply.serverId;
    if (reply.kind === 'nothing')
      return { id, state: 'silent', ...(isUnconfigured(id) && { isUnconfigured: true }) };
    if (reply.kind === 'no')
      return { id, state: 'without a copy', ...omitUndefined({ partialTail: partial.get(id) }) };
    const { sealed, localTail, tailAtSeal, knownCommitted } = reply.value;
    const state = sealed ? 'sealed' : 'open';
    return { id, state, localTail, knownCommitted, ...(tailAtSeal !== undefined && { tailAtSeal }) };
  });
  const { candidates } = await probeServers(cluster, found.chain.clusterId);
  const canGoOn = canContinue(
    found.chain,
    candidates.filter(({ storeId }) => !found.chain.retired.includes(storeId)),
  );
  return { ...found, ...target, metaStore, members, canGoOn, backedUp };
}

async function chainFor(
  cluster: Cluster,
  request: SealRequest,
  isWritable: boolean,
): Promise<Pick<SealState, 'chain' | 'from' | 'doubts'>> {
  try {
    return { chain: await currentRegister(cluster, request.logId), from: 'the register', doubts: [] };
  } catch (error) {
    // We fall back only if the MetaStore is unreachable. An empty register is a lost one, and needs a
    // rebuild.
    if (isWritable || !(error instanceof DrError) || error.code !== 'E_METASTORE_UNAVAILABLE') throw error;
    return fromEvidence(request.logId, await observe(cluster));
  }
}

function fromEvidence(logId: LogId, observation: Observation): Pick<SealState, 'chain' | 'from' | 'doubts'> {
  const consent = { ...NO_CONSENT, acceptLoss: new Set([logId]), acceptUnproven: new Set([logId]) };
  const rebuilt = reconstructLog(observation, logId, consent);
  if (rebuilt.chain === undefined)
    throw refusal('E_METASTORE_UNAVAILABLE', {
      message:
        'The MetaStore is unreachable, ' +
        `and no other source shows which loglet of log ${logId} is the last.`,
    });
  const { segments } = rebuilt.chain;
  // Remove the losses that the rebuild accepted, because the operator has not consented to them.
  const bare = segments.map(({ loss: _, ...segment }) => segment);
  const held = observation.servers.flatMap(({ answer }) =>
    answer.kind === 'answered' && answer.status.generation ? [answer.status.generation] : [],
  );
  const version = Math.max(1, rebuilt.versionSeen);
  const generation = greatestGeneration(held) ?? FIRST_GENERATION;
  return {
    chain: { ...rebuilt.chain, segments: bare, generation, version, generationStart: version },
    from: 'loglets and caches',
    doubts: rebuilt.problems.filter((one) => one.kind !== 'not sealable').map((one) => one.message),
  };
}

async function findTarget(
  cluster: Cluster,
  { logId, logletId }: SealRequest,
  chain: Chain,
): Promise<Pick<SealState, 'segment' | 'place'>> {
  const last = lastSegment(chain);
  if (logletId === undefined || logletId === last.logletId) return { segment: last, place: 'last' };
  const listed = chain.segments.find((segment) => segment.logletId === logletId);
  if (listed !== undefined) return { segment: listed, place: 'earlier' };
  const copies = listLoglets(await observe(cluster, { useRepository: false }));
  const found = copies.find(
    ({ descriptor }) => descriptor.logletId === logletId && descriptor.logId === logId,
  );
  if (found !== undefined) return { segment: toSegment(found.descriptor), place: 'not in the chain' };
  throw refusal('E_USAGE', {
    message: `Neither the register of log ${logId} nor any server has a loglet ${logletId}.`,
    hint: '`vlog-dr assess` lists the loglets of a log.',
  });
}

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
  throw refusal('E_PLAN_OUT_OF_DATE', {
    message:
      `When the plan was made, loglet ${logletId} was ${placeText(plan)} of log ${logId}, ` +
      `generation ${plan.generation.number}; now it is ${placeText(observed)}, ` +
      `generation ${observed.chain.generation.number}.`,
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

/** Throws if the loss is not yet recorded, and a server has returned since the seal. */
export async function assertLossRemains({ cluster, plan }: SealInput, { whole }: SealStep): Promise<void> {
  const last = assertLast(await currentRegister(cluster, plan.logId), plan);
  if (last.loss === undefined) await assertStillSilent(cluster, last, whole);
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
