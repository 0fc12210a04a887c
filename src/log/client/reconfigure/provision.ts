import { type Chain, lastSegment } from '../../../core/chain.ts';
import { type Descriptor, successorDescriptor } from '../../../core/descriptor.ts';
import type { Durability } from '../../../core/durability.ts';
import { DrError } from '../../../core/errors.ts';
import {
  compareGenerations,
  describeGeneration,
  type Generation,
  greatestGeneration,
} from '../../../core/generation.ts';
import { type ClusterId, logletId, type Position, type ServerId, type StoreId } from '../../../core/ids.ts';
import type { ServerStatus } from '../../../core/logletState.ts';
import { agreed, askAll, describeReplies } from '../askAll.ts';
import type { LogContext } from '../context.ts';
import { provision } from '../loglets/loglet.ts';
import { type Candidate, chooseNodeset, type NodesetChoice, rotationOffset } from '../nodeset.ts';

/** What the caller wants of the successor; what is left out comes from the client's policy. */
export interface SuccessorRequest {
  readonly durability?: Durability;
  readonly nodesetSize?: number;
  /** Exactly these servers. */
  readonly servers?: readonly ServerId[];
  readonly exclude?: readonly ServerId[];
  /** Stores to record as taken out of service for good. */
  readonly retire?: readonly StoreId[];
}

type Chosen = Extract<NodesetChoice, { choice: 'nodeset' }>;

/** What is true of a log when its reconfiguration stops between the seal and the installation. */
export const SEALED = 'The log is sealed and takes no appends until it is reconfigured; no entry is lost.';

/** Chooses a nodeset from the servers that are live. Done before sealing: a log needs a place to go on. */
export function chooseSuccessor(
  ctx: LogContext,
  chain: Chain,
  live: LiveServers,
  { request, effect }: { request: SuccessorRequest; effect: string },
): Chosen {
  const retired = new Set([...chain.retired, ...(request.retire ?? [])]);
  const excluded = new Set(request.exclude);
  const choice = chooseNodeset({
    candidates: live.candidates.filter((one) => !retired.has(one.storeId) && !excluded.has(one.serverId)),
    rules: chain.nextRules,
    durability: request.durability ?? ctx.policy.durability,
    firm: request.durability !== undefined,
    size: request.nodesetSize ?? ctx.policy.nodesetSize,
    ...(request.servers && { servers: request.servers }),
    turn: rotationOffset(ctx.logId, lastSegment(chain).index + 1),
  });
  if (choice.choice === 'nodeset') return choice;
  throw new DrError('E_NO_ADMISSIBLE_NODESET', {
    message: `No successor of loglet ${lastSegment(chain).logletId} can be made: ${choice.problems.join(' ')}${inBrackets(live.complaints)} ${effect}`,
    context: { candidates: live.candidates.map((one) => one.serverId) },
  });
}

/**
 * Step 2. The descriptor is durable on *every* store of the nodeset before the register may name it: an installed
 * loglet that no store has could not be found again. One store short, and the next try takes a new loglet.
 */
export async function provisionSuccessor(
  ctx: LogContext,
  chain: Chain,
  start: Position,
  { request, first, stores }: { request: SuccessorRequest; first: Chosen; stores: Descriptor['stores'] },
): Promise<Descriptor> {
  const failed = new Set<ServerId>(request.exclude);
  let chosen = first;
  for (;;) {
    const descriptor = describe(ctx, chain, start, { chosen, request, stores });
    const replies = await provision(ctx.logServers, chain.generation, descriptor);
    const holding = agreed(replies);
    if (holding.size === descriptor.nodeset.length) return descriptor;
    ctx.reporter.note(
      `Loglet ${descriptor.logletId} was not provisioned everywhere (${describeReplies(replies)}): another is made.`,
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

function describe(
  ctx: LogContext,
  chain: Chain,
  start: Position,
  { chosen, request, stores }: { chosen: Chosen; request: SuccessorRequest; stores: Descriptor['stores'] },
): Descriptor {
  return successorDescriptor(chain, start, {
    logletId: logletId(ctx.random.ulid()),
    kind: 'native',
    nodeset: chosen.nodeset,
    durability: chosen.durability,
    nextRules: ctx.policy.nextRules,
    snapshots: ctx.policy.snapshots,
    sequencer: chosen.sequencer,
    stores,
    createdAt: ctx.clock.now(),
    retired: [...new Set([...chain.retired, ...(request.retire ?? [])])],
  });
}

export interface LiveServers {
  readonly candidates: readonly Candidate[];
  /** They answer with new stores, which only an operator lets take part. */
  readonly unadmitted: readonly ServerId[];
  /** The greatest under which one of them stands. */
  readonly generation: Generation | undefined;
  /** Every store of this cluster that answered: proof that it is as old as what is provisioned now. */
  readonly stores: readonly Pick<ServerStatus, 'serverId' | 'storeId'>[];
  /** Who did not answer; empty when all did. */
  readonly complaints: string;
}

/** Asks every configured server who it is. */
export async function probeServers(
  ctx: Pick<LogContext, 'logServers'>,
  clusterId: ClusterId,
): Promise<LiveServers> {
  const replies = await askAll(ctx.logServers, ctx.logServers.keys(), async (server) => ({
    ok: true,
    value: await server.status(),
  }));
  const own = replies
    .flatMap((reply) =>
      reply.kind === 'yes' && reply.value.serverId === reply.serverId ? [reply.value] : [],
    )
    .filter((status) => status.clusterId === clusterId)
    .sort((a, b) => (a.serverId < b.serverId ? -1 : 1));
  const message = describeReplies(replies);
  return {
    generation: greatestGeneration(own.flatMap((status) => status.generation ?? [])),
    // A store without a generation has forgotten the fence: only an operator's `admit` lets it take part.
    candidates: own.filter((status) => status.generation !== undefined && !status.retired),
    unadmitted: own.flatMap((status) =>
      status.generation === undefined && !status.retired ? [status.serverId] : [],
    ),
    stores: own.map(({ serverId, storeId }) => ({ serverId, storeId })),
    complaints: message,
  };
}

/** A server under a later generation: a recovery holds the cluster, and this client must not place anything. */
export function stopIfLater(live: LiveServers, generation: Generation): void {
  const held = live.generation;
  if (held === undefined || compareGenerations(held, generation) <= 0) return;
  throw new DrError('E_STALE_GENERATION', {
    message: `A server stands under generation ${describeGeneration(held)}, this chain under ${describeGeneration(generation)}: a recovery holds the cluster. Nothing was changed.`,
    context: { held, generation },
  });
}

/** ` (s1 does not answer)`, or nothing. */
export function inBrackets(complaints: string): string {
  return complaints === '' ? '' : ` (${complaints})`;
}
