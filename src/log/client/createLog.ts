import { sha256 } from '../../core/canonical.ts';
import type { Chain } from '../../core/chain.ts';
import { type Descriptor, toSegment } from '../../core/descriptor.ts';
import { DrError, isPortError } from '../../core/errors.ts';
import { FIRST_GENERATION, type Generation } from '../../core/generation.ts';
import {
  type ClusterId,
  type LogId,
  type LogletId,
  logletId,
  type Position,
  type ServerId,
  type StoreId,
} from '../../core/ids.ts';
import type { LogletState, ServerStatus } from '../../core/logletState.ts';
import { isSealQuorum, quorumSystem } from '../../core/quorum.ts';
import type { LogServer } from '../LogServer.ts';
import { agreed, describeReplies } from './askAll.ts';
import { metaStoreFailed } from './chainView.ts';
import type { LogContext } from './context.ts';
import { provision } from './loglets/loglet.ts';
import { openLoglet } from './loglets/loglets.ts';
import { chooseNodeset, rotationOffset } from './nodeset.ts';
import { completeLast } from './reconfigure/activate.ts';
import { replaceChain } from './reconfigure/install.ts';
import { inBrackets, type LiveServers, probeServers } from './reconfigure/provision.ts';

export interface CreateLogRequest {
  readonly clusterId: ClusterId;
  /** Exactly these servers, for the first loglet. */
  readonly servers?: readonly ServerId[];
  /** Servers that need not be asked: the caller knows that they hold nothing of this log. */
  readonly without?: readonly ServerId[];
  /** Stores out of service before the log was there: after a disaster it does not wait for them. */
  readonly retired?: readonly StoreId[];
}

/**
 * A log's first loglet (protocol §3, as a reconfiguration without a predecessor).
 *   1. the register is empty, the repository knows nothing, and no server has a loglet of this log: an empty register
 *      where there was a chain is a lost MetaStore, and another first loglet would be a second log of that name;
 *   2. what an interrupted creation left behind is sealed, so that it can never take an entry;
 *   3. provision, install, snapshot, activate. Killed before the install: left-overs; after it: any client completes.
 */
export async function createLog(ctx: LogContext, request: CreateLogRequest): Promise<Chain> {
  await assertUnknown(ctx);
  const leftOvers = await findLeftovers(ctx, request);
  const live = await probeServers(ctx, request.clusterId);
  await sealLeftOvers(ctx, live.generation ?? FIRST_GENERATION, leftOvers);
  const descriptor = firstDescriptor(ctx, live, request);
  await provisionFirst(ctx, descriptor);
  const to = firstChain(descriptor);
  const { installed, current } = await replaceChain(ctx, {
    from: undefined,
    to,
    effect: 'The log does not exist yet.',
  });
  const won = installed || current.segments.some((segment) => segment.logletId === descriptor.logletId);
  if (!won) throw exists(ctx);
  await ctx.view.learn(current);
  await completeLast(ctx, current);
  return current;
}

async function assertUnknown(ctx: LogContext): Promise<void> {
  const observed = await ctx.view.observe();
  if (observed.kind === 'unavailable') throw metaStoreFailed(observed.error, 'Nothing was changed.');
  if (observed.kind !== 'empty') throw exists(ctx);
  if (ctx.view.known !== undefined) throw metaStoreLost(ctx.logId, 'this client has read its chain before');
  if ((await ctx.snapshots?.knows(ctx.logId)) === true)
    throw metaStoreLost(ctx.logId, 'the repository has a snapshot of it');
}

/** Of a log that is restored: where its entries begin, and what tells that it is the restore's. */
interface RestoredFirst {
  readonly start: Position;
  readonly logletId: LogletId;
  readonly restored: NonNullable<Descriptor['restored']>;
}

export function firstDescriptor(
  ctx: LogContext,
  live: LiveServers,
  request: CreateLogRequest & Partial<RestoredFirst>,
): Descriptor {
  const choice = chooseNodeset({
    candidates: live.candidates,
    configuredRules: ctx.policy.nextRules,
    durability: ctx.policy.durability,
    firm: true,
    size: ctx.policy.nodesetSize,
    ...(request.servers && { servers: request.servers }),
    turn: rotationOffset(ctx.logId, 0),
  });
  if (choice.choice === 'none')
    throw new DrError('E_NO_ADMISSIBLE_NODESET', {
      message: `Log ${ctx.logId} cannot be placed: ${choice.problems.join(' ')}${inBrackets(live.complaints)} Nothing was changed.`,
      ...(live.unadmitted.length > 0 && {
        hint: `New servers are let in one by one: ${live.unadmitted.map((id) => `\`vlog-dr admit ${id} --apply\``).join(', ')}.`,
      }),
    });
  const { choice: _, ...placed } = choice;
  return {
    ...placed,
    clusterId: request.clusterId,
    logId: ctx.logId,
    logletId: request.logletId ?? logletId(ctx.random.ulid()),
    kind: 'native',
    index: 0,
    start: request.start ?? 0n,
    nextRules: ctx.policy.nextRules,
    snapshots: ctx.policy.snapshots,
    chainVersion: 1,
    generation: live.generation ?? FIRST_GENERATION,
    lineage: [],
    chainDigest: sha256(''),
    retired: request.retired ?? [],
    stores: live.stores,
    createdAt: ctx.clock.now(),
    ...(request.restored && { restored: request.restored }),
  };
}

/** On every store of its nodeset, or none of it counts. */
export async function provisionFirst(ctx: LogContext, descriptor: Descriptor): Promise<void> {
  const replies = await provision(ctx.logServers, descriptor.generation, descriptor);
  if (agreed(replies).size === descriptor.nodeset.length) return;
  throw new DrError('E_UNREACHABLE', {
    message: `Log ${ctx.logId} was not created: ${describeReplies(replies)}. What was begun is empty and in nobody's way.`,
    hint: 'Run the command again.',
  });
}

/** A first loglet is bound by its own rule: it has no predecessor whose rule it could be. */
export function firstChain(descriptor: Descriptor): Chain {
  const { clusterId, logId, generation, nextRules, snapshots, start, retired } = descriptor;
  const isRequired = snapshots.mode === 'required';
  return {
    clusterId,
    logId,
    generation,
    version: 1,
    generationStart: 1,
    trimPoint: start,
    retired,
    segments: [isRequired ? { ...toSegment(descriptor), snapshotRequired: true } : toSegment(descriptor)],
    nextRules,
    snapshots,
  };
}

function exists(ctx: LogContext): DrError {
  return new DrError('E_EXISTS', { message: `Log ${ctx.logId} exists already. It was not changed.` });
}

/** A log whose register is empty although something of it exists. */
function metaStoreLost(logId: LogId, evidence: string, hint?: string): DrError {
  return new DrError('E_METASTORE_LOST', {
    message: `The register of log ${logId} is empty, and ${evidence}: the log exists. Nothing was changed.`,
    ...(hint !== undefined && { hint }),
    context: { logId },
  });
}

/**
 * First loglets that an interrupted creation left behind: nothing was ever stored in them. Throws for anything else
 * that a server has of this log. A server that does not answer may have the log: it must be named in `without`.
 */
async function findLeftovers(
  { logServers, logId }: LogContext,
  { clusterId, without = [] }: CreateLogRequest,
): Promise<LogletState[]> {
  const servers = [...logServers.values()].filter((server) => !without.includes(server.serverId));
  const found = (await Promise.all(servers.map((server) => heldOn(server, { logId, clusterId })))).flat();
  return [...new Map(found.map((state) => [state.descriptor.logletId, state])).values()];
}

/** Throws `E_METASTORE_LOST` where a server has something of a log without a register. Whoever does not answer says nothing. */
export async function assertOnNoServer(servers: Iterable<LogServer>, log: OfCluster): Promise<void> {
  const observed = [...servers].map(async (server) => {
    await heldOn(server, log).catch((error: unknown) => {
      if (!(error instanceof DrError && error.code === 'E_UNREACHABLE')) throw error;
    });
  });
  await Promise.all(observed);
}

interface OfCluster {
  readonly logId: LogId;
  /** Where it is known. */
  readonly clusterId?: ClusterId;
}

async function heldOn(server: LogServer, { logId, clusterId }: OfCluster): Promise<LogletState[]> {
  const states: LogletState[] = [];
  try {
    for await (const item of server.inventory({ logId })) {
      if (item.item === 'server' && clusterId !== undefined) assertOurs({ clusterId }, item.status);
      if (item.item === 'damaged') throw metaStoreLost(logId, `${server.serverId} has damaged records of it`);
      if (item.item === 'log')
        throw metaStoreLost(
          logId,
          `${server.serverId} has its trim point`,
          '`vlog-dr assess` says what is left of it. If nothing is, give the new log another name: positions of this one were given already.',
        );
      if (item.item !== 'loglet') continue;
      if (!isUntouched(item.state))
        throw metaStoreLost(logId, `${server.serverId} has loglet ${item.state.descriptor.logletId} of it`);
      states.push(item.state);
    }
  } catch (error) {
    if (!isPortError(error)) throw error;
    throw new DrError('E_UNREACHABLE', {
      message: `${server.serverId} does not answer, and could hold log ${logId} already. Nothing was changed.`,
      hint: 'Start it, or leave it out by name if it cannot hold anything of this log.',
      cause: error,
    });
  }
  return states;
}

/** A wrong id finds no register where clusters share a MetaStore: that is no lost one. */
export function assertOurs(
  { clusterId }: { readonly clusterId: ClusterId },
  status: Pick<ServerStatus, 'serverId' | 'clusterId'>,
): void {
  if (status.clusterId === undefined || status.clusterId === clusterId) return;
  throw new DrError('E_WRONG_CLUSTER', {
    message: `${status.serverId} is of cluster ${status.clusterId}; the configuration is of ${clusterId}. Nothing was changed.`,
    context: { found: status.clusterId, configured: clusterId },
  });
}

/** The first of its log, never activated, empty: all that a creation can leave before it is done. */
function isUntouched(state: LogletState): boolean {
  const { descriptor } = state;
  const isEmpty = state.localTail === descriptor.start && state.close === undefined;
  return descriptor.index === 0 && state.activatedAt === undefined && isEmpty;
}

/**
 * Ends left-overs on a seal quorum before another first loglet is made: their creator may still be at work, and what
 * it activates afterwards must not take an entry.
 */
async function sealLeftOvers(
  ctx: LogContext,
  generation: Generation,
  leftOvers: readonly LogletState[],
): Promise<void> {
  for (const { descriptor } of leftOvers) {
    const answers = await openLoglet(toSegment(descriptor), ctx.logServers).seal(generation);
    if (!answers.copies.every((copy) => isUntouched(copy.state)))
      throw metaStoreLost(ctx.logId, `loglet ${descriptor.logletId} of it was activated meanwhile`);
    const sealed = new Set(answers.copies.map((copy) => copy.serverId));
    if (isSealQuorum(quorumSystem(descriptor.durability, descriptor.nodeset), sealed)) continue;
    throw new DrError('E_UNREACHABLE', {
      message: `An earlier creation of log ${ctx.logId} left loglet ${descriptor.logletId}, which cannot be sealed: ${describeReplies(answers.replies)}. No log was created.`,
      hint: 'Bring them back. If their disks are gone, take another name: it cannot be shown that this log never took an entry.',
    });
  }
}
