import { DrError, type Effect, isPortError } from '../../../core/errors.ts';
import type { LogletId, Position, ServerId } from '../../../core/ids.ts';
import { type Chain, lastSegment, type Segment } from '../../../core/native/chain.ts';
import { assertRoom } from '../../../core/native/registerSize.ts';
import { type Contradiction, contradictionText, inferTail, tailAnswer } from '../../../core/native/tail.ts';
import { containsCommitQuorum, isSealQuorum, quorumSystem, setsThatWouldSeal } from '../../../core/quorum.ts';
import { ignoreDamage } from '../../../repository/native/snapshots/damage.ts';
import { describeReplies } from '../../askAll.ts';
import { openLoglet, storesOf } from '../../loglets/kinds.ts';
import type { Copy, Responses } from '../../loglets/stores.ts';
import { metaStoreFailed } from '../chainView.ts';
import type { LogContext } from '../context.ts';
import { findRecordedSuccessor, isKnownActive } from '../finality.ts';
import { writeRequired } from './install.ts';
import { type LiveServers, probeServers, stopIfLater } from './provision.ts';

export type SealOutcome =
  | {
      readonly sealed: 'yes';
      /** T, the position at which the successor starts. */
      readonly tail: Position;
      /** P. The entries in [P, T) were stored and may have been acknowledged, so they are kept. */
      readonly committed: Position;
      /** The members that now hold every entry below T. */
      readonly whole: ReadonlySet<ServerId>;
      /**
       * Whether those members lack a commit quorum. This must be reported, and repaired when the servers
       * return.
       */
      readonly underReplicated: boolean;
    }
  /** The loglet's successor was already active, so the caller's chain is outdated. */
  | { readonly sealed: 'closed'; readonly successor: LogletId };

/** Step 1. Seals the last loglet on a seal quorum, infers T, and repairs every responder up to T. */
export async function sealLast(ctx: LogContext, chain: Chain): Promise<SealOutcome> {
  const segment = lastSegment(chain);
  const answers = await openLoglet(segment, ctx.logServers).seal(chain.generation);
  // An accepted loss in the chain takes precedence, even if a close record names a successor that was lost
  // with its servers.
  if (segment.loss !== undefined)
    return acceptedEnd(ctx, { chain, segment, answers, end: segment.loss.from });
  const successor = findRecordedSuccessor(chain, answers.copies)?.logletId;
  if (successor !== undefined) return { sealed: 'closed', successor };
  const inferred = inferTail(segment, answers.copies.map(answerOf));
  if (inferred.kind === 'unsealable')
    throw unsealable(segment, describeReplies(answers.replies), inferred.wouldSettle);
  if (inferred.contradiction !== undefined)
    throw contradicted(segment, inferred.contradiction, 'The loglet is sealed; nothing else was changed.');
  const stores = storesOf(segment, ctx.logServers);
  const whole = await stores.repair(chain.generation, answers.copies, inferred.tail);
  const underReplicated = !containsCommitQuorum(quorumSystem(segment.durability, segment.nodeset), whole);
  if (underReplicated && inferred.tail > segment.start)
    ctx.reporter.warn(
      `Loglet ${segment.logletId} of log ${ctx.logId} is under-replicated below ${inferred.tail}: ` +
        `only ${[...whole].join(', ')} can supply a complete copy.`,
    );
  return { sealed: 'yes', tail: inferred.tail, committed: inferred.committed, whole, underReplicated };
}

/**
 * Ends the loglet at the position from which, according to the chain, an operator accepted a loss. The
 * unreachable stores were cut off by other means.
 */
async function acceptedEnd(
  ctx: LogContext,
  accepted: { chain: Chain; segment: Segment; answers: Responses; end: Position },
): Promise<SealOutcome> {
  const { chain, segment, answers, end } = accepted;
  const whole = await storesOf(segment, ctx.logServers).repair(chain.generation, answers.copies, end);
  return { sealed: 'yes', tail: end, committed: segment.start, whole, underReplicated: true };
}

function answerOf({ serverId, state }: Copy) {
  return tailAnswer(serverId, state);
}

function unsealable(
  segment: Segment,
  complaints: string,
  wouldSettle: readonly (readonly ServerId[])[],
): DrError {
  const sets = wouldSettle.map((set) => set.join('+')).join(', or ');
  return new DrError('E_UNSEALABLE', {
    message:
      `Loglet ${segment.logletId} cannot be sealed (${complaints || 'its stores are gone'}), ` +
      'because some acknowledged entries may exist only on the unreachable servers. ' +
      `No entry was changed. To resolve this, bring back any of these: ${sets}.`,
    context: { logletId: segment.logletId, wouldSettle },
  });
}

export function contradicted(segment: Segment, gap: Contradiction, effect: Effect): DrError {
  return new DrError('E_CONTRADICTION', {
    message: `${contradictionText(gap, `loglet ${segment.logletId}`)}`,
    effect,
    hint:
      gap.lackedBy.length > 0
        ? `Stop ${gap.lackedBy.join(', ')}, then run the command again.`
        : 'Run `vlog-dr assess` to see which servers had these positions, and bring them back.',
    context: { logletId: segment.logletId, from: String(gap.from), to: String(gap.to) },
  });
}

/**
 * Step 0. Sealing is permanent, so this first checks everything that could block the later steps. Otherwise a
 * reconfiguration would take down a healthy log if the MetaStore or a required repository were down, or if
 * too few members were reachable.
 */
export async function prove(ctx: LogContext, chain: Chain): Promise<LiveServers> {
  assertRoom(chain, ctx.metaStore.description.registerLimit, 'Nothing was sealed.');
  const [live] = await Promise.all([
    probeServers(ctx, chain.clusterId),
    proveWritable(ctx),
    proveSnapshots(ctx, chain),
    ctx.policy.renew?.(),
  ]);
  stopIfLater(live, chain.generation);
  assertSealable(chain, live);
  return live;
}

async function proveWritable(ctx: LogContext): Promise<void> {
  try {
    await ctx.metaStore.proveWritable(ctx.logId);
  } catch (error) {
    if (!isPortError(error)) throw error;
    throw metaStoreFailed(error, 'Nothing was sealed; appends continue with the last known chain.');
  }
}

/**
 * Under the rule `required`, this version must be in the repository before any later version is written or
 * any successor is activated.
 *
 * If the last loglet's own activation is still waiting for its snapshot, that snapshot is also written first.
 * The loglet's own rule may be looser, and its successor could otherwise be activated past a recovery's
 * fence.
 */
async function proveSnapshots(ctx: LogContext, chain: Chain): Promise<void> {
  const last = lastSegment(chain);
  const isBound = chain.snapshots.mode === 'required';
  if (!isBound && (last.snapshotRequired !== true || (await isKnownActive(ctx, last)))) return;
  const repositoryId = isBound ? chain.snapshots.repositoryId : undefined;
  // A damaged snapshot still occupies its key, and the successor's snapshot will hold the whole chain.
  await ignoreDamage(() => writeRequired(ctx, chain, repositoryId, 'Nothing was sealed.'));
}

/**
 * Throws unless a seal quorum is reachable. Members that this client cannot reach may still be serving
 * appends, and sealing even one store would stop their sequencer.
 */
function assertSealable(chain: Chain, live: LiveServers): void {
  const segment = lastSegment(chain);
  if (segment.loss !== undefined) return;
  const stores = new Set(live.candidates.map((one) => one.storeId));
  const reached = new Set(
    segment.nodeset.filter((member) => stores.has(member.storeId)).map((member) => member.serverId),
  );
  const system = quorumSystem(segment.durability, segment.nodeset);
  if (isSealQuorum(system, reached)) return;
  throw unsealable(segment, live.complaints, setsThatWouldSeal(system, reached));
}
