import type { Durability } from '../../../core/durability.ts';
import { DrError, type Effect, refusal } from '../../../core/errors.ts';
import { type ClusterId, logletId, type Position, type ServerId, type StoreId } from '../../../core/ids.ts';
import { type Chain, lastSegment, type Segment } from '../../../core/native/chain.ts';
import { type Descriptor, type LogletKind, successorDescriptor } from '../../../core/native/descriptor.ts';
import {
  compareGenerations,
  describeGeneration,
  type Generation,
  greatestGeneration,
} from '../../../core/native/generation.ts';
import { isHosted } from '../../../core/native/logletKinds.ts';
import type { ServerStatus } from '../../../core/native/logletState.ts';
import { agreed, askStatus, describeReplies } from '../../askAll.ts';
import { LOGLET_KINDS } from '../../loglets/kinds.ts';
import { type Candidate, type NodesetChoice, rotationOffset, type Striping } from '../../loglets/nodeset.ts';
import { provision } from '../../loglets/stores.ts';
import type { LogContext } from '../context.ts';

/** The caller's requirements for the successor. Omitted fields default to the client's policy. */
export interface SuccessorRequest {
  /**
   * By default, the successor has the kind and the stripes of the last loglet, as far as the live servers
   * allow.
   */
  readonly kind?: LogletKind;
  /** The number of stripes of a striped loglet. */
  readonly stripes?: number;
  /** Whether each stripe gets its own nodeset. */
  readonly separateNodesets?: boolean;
  readonly durability?: Durability;
  readonly nodesetSize?: number;
  /** The exact nodeset to use. */
  readonly servers?: readonly ServerId[];
  readonly exclude?: readonly ServerId[];
  /** Stores to record as permanently retired. */
  readonly retire?: readonly StoreId[];
}

type ChosenNodeset = Extract<NodesetChoice, { choice: 'nodeset' }> & { readonly kind: LogletKind };

/** Describes the state of a log whose reconfiguration stopped between the seal and the install. */
export const SEALED = 'The log is sealed and accepts no appends until it is reconfigured; no entry is lost.';

/**
 * Chooses a nodeset from the live servers. This happens before the seal, so that a log is not sealed if it
 * has nowhere to continue.
 */
export function chooseSuccessor(
  ctx: LogContext,
  chain: Chain,
  live: LiveServers,
  { request, effect }: { request: SuccessorRequest; effect: Effect },
): ChosenNodeset {
  const retired = new Set([...chain.retired, ...(request.retire ?? [])]);
  const excluded = new Set(request.exclude);
  const options = {
    candidates: live.candidates.filter((one) => !retired.has(one.storeId) && !excluded.has(one.serverId)),
    rules: chain.nextRules,
    durability: request.durability ?? ctx.policy.durability,
    firm: request.durability !== undefined,
    size: request.nodesetSize ?? ctx.policy.nodesetSize,
    ...(request.servers && { servers: request.servers }),
    turn: rotationOffset(ctx.logId, lastSegment(chain).index + 1),
  };
  let problems: readonly string[] = [];
  for (const { kind, ...layout } of layoutsFor(lastSegment(chain), request)) {
    const choice = LOGLET_KINDS[kind].place({ ...options, ...layout });
    if (choice.choice === 'nodeset') return { ...choice, kind };
    problems = choice.problems;
  }
  throw new DrError('E_NO_ADMISSIBLE_NODESET', {
    message:
      `Cannot create a successor of loglet ${lastSegment(chain).logletId}: ${problems.join(' ')}` +
      `${inBrackets(live.complaints)}`,
    effect,
    context: { candidates: live.candidates.map((one) => one.serverId) },
  });
}

interface Layout {
  readonly kind: LogletKind;
  readonly striping?: Striping;
}

const DEFAULT_STRIPES = 2;

/**
 * Lists the layouts to try, in order. A requested kind is never replaced by another. Otherwise the log keeps
 * its layout if it can, and falls back to one that needs fewer servers.
 */
function layoutsFor(last: Segment, request: SuccessorRequest): Layout[] {
  const { kind, separateNodesets = false } = request;
  const stripes = request.stripes ?? last.sequencer?.stripes?.length ?? DEFAULT_STRIPES;
  const striped = (separate: boolean): Layout => ({ kind: 'striped', striping: { stripes, separate } });
  if (kind !== undefined) return [kind === 'striped' ? striped(separateNodesets) : { kind }];
  if (last.kind === 'striped')
    return last.nodeset[0]?.stripe === undefined ? [striped(false)] : [striped(true), striped(false)];
  const isForLogServers = request.durability !== undefined || request.nodesetSize !== undefined;
  return last.kind !== 'archive' && isHosted(last) && !isForLogServers
    ? [{ kind: last.kind }, { kind: 'native' }]
    : [{ kind: 'native' }];
}

/**
 * Step 2. The descriptor must be durable on *every* store of the nodeset before the register may name it,
 * because a rebuild could not find an installed loglet that no store holds. If any store fails, the next
 * attempt creates a new loglet.
 */
export async function provisionSuccessor(
  ctx: LogContext,
  chain: Chain,
  start: Position,
  {
    request,
    first,
    stores,
  }: { request: SuccessorRequest; first: ChosenNodeset; stores: Descriptor['stores'] },
): Promise<Descriptor> {
  const failed = new Set<ServerId>(request.exclude);
  let chosen = first;
  for (;;) {
    const descriptor = successorDescriptor(chain, start, {
      logletId: logletId(ctx.random.ulid()),
      kind: chosen.kind,
      nodeset: chosen.nodeset,
      durability: chosen.durability,
      nextRules: ctx.policy.nextRules,
      snapshots: ctx.policy.inheritsSnapshots ? chain.snapshots : ctx.policy.snapshots,
      sequencer: chosen.sequencer,
      stores,
      createdAt: ctx.clock.now(),
      retired: [...new Set([...chain.retired, ...(request.retire ?? [])])],
    });
    const replies = await provision(ctx.logServers, chain.generation, descriptor);
    const holding = agreed(replies);
    if (holding.size === descriptor.nodeset.length) return descriptor;
    ctx.reporter.note(
      `Loglet ${descriptor.logletId} was not provisioned on every server (${describeReplies(replies)}). ` +
        'Creating another loglet.',
    );
    for (const { serverId } of descriptor.nodeset) if (!holding.has(serverId)) failed.add(serverId);
    const live = await probeServers(ctx, chain.clusterId);
    stopIfLater(live, chain.generation);
    chosen = chooseSuccessor(ctx, chain, live, {
      request: { ...request, exclude: [...failed] },
      effect: SEALED,
    });
  }
}

export interface LiveServers {
  readonly candidates: readonly Candidate[];
  /** Servers with newly formatted stores, which an operator must admit before they can be used. */
  readonly unadmitted: readonly ServerId[];
  /** The highest generation of any of these servers. */
  readonly generation: Generation | undefined;
  /**
   * Every store of this cluster that responded, which proves that it is at least as old as the loglet that is
   * provisioned now.
   */
  readonly stores: readonly Pick<ServerStatus, 'serverId' | 'storeId'>[];
  /** The servers that did not respond. */
  readonly unreachable: readonly ServerId[];
  /** Describes the servers that did not respond. Empty if all responded. */
  readonly complaints: string;
}

/** Requests the status of every configured server. */
export async function probeServers(
  ctx: Pick<LogContext, 'logServers'>,
  clusterId: ClusterId,
): Promise<LiveServers> {
  const replies = await askStatus(ctx.logServers);
  const own = replies
    .flatMap((reply) =>
      reply.kind === 'yes' && reply.value.serverId === reply.serverId ? [reply.value] : [],
    )
    .filter((status) => status.clusterId === clusterId)
    .sort((a, b) => (a.serverId < b.serverId ? -1 : 1));
  return {
    generation: greatestGeneration(own.flatMap((status) => status.generation ?? [])),
    // A store without a generation has forgotten the fence, so it cannot be used until an operator admits it.
    candidates: own.filter((status) => status.generation !== undefined && !status.retired),
    unadmitted: own.flatMap((status) =>
      status.generation === undefined && !status.retired ? [status.serverId] : [],
    ),
    stores: own.map(({ serverId, storeId }) => ({ serverId, storeId })),
    unreachable: replies.filter(({ kind }) => kind === 'nothing').map(({ serverId }) => serverId),
    complaints: describeReplies(replies),
  };
}

/**
 * Throws if a server is in a later generation. A recovery has then taken over the cluster, and this client
 * must not provision any loglet.
 */
export function stopIfLater(live: LiveServers, generation: Generation): void {
  const held = live.generation;
  if (held === undefined || compareGenerations(held, generation) <= 0) return;
  throw refusal('E_STALE_GENERATION', {
    message:
      `A server is at generation ${describeGeneration(held)}, but this chain is at generation ` +
      `${describeGeneration(generation)}, so a recovery has taken over the cluster.`,
    context: { held, generation },
  });
}

/** Formats the complaints as ` (s1 does not answer)`, or returns an empty string if there are none. */
export function inBrackets(complaints: string): string {
  return complaints === '' ? '' : ` (${complaints})`;
}
