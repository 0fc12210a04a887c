import { type Chain, lastSegment, segmentAt, trimChain } from '../../core/chain.ts';
import { type Descriptor, toSegment } from '../../core/descriptor.ts';
import { DrError, isPortError } from '../../core/errors.ts';
import { sameGeneration } from '../../core/generation.ts';
import type { LogletId, Position, ServerId } from '../../core/ids.ts';
import { askAll, describeReplies } from '../askAll.ts';
import type { LogServer } from '../LogServer.ts';
import { openLoglet, storesOf } from '../loglets/kinds.ts';
import { stopIfFenced } from '../loglets/stores.ts';
import type { LogContext } from './context.ts';
import { determinedTail, endIsFinal, isKnownActive } from './finality.ts';
import { replaceChain, snapshotBestEffort } from './reconfigure/install.ts';

export interface Trimmed {
  readonly trimPoint: Position;
  /** The servers that did not accept the trim point, and why; empty if all did. They still hold the trimmed entries. */
  readonly behind: string;
}

/**
 * How often a trim may lose the race against a reconfiguration. Each lost race means that another client made progress.
 */
const MAX_ROUNDS = 16;

/**
 * Permanently deletes all entries below a position.
 *
 *   1. Check that every position below it is determined, because an undetermined position could still change.
 *   2. Update the register. After a crash here, readers stop at the trim point and the stores keep their data until the
 *      next trim.
 *   3. Trim the stores, and drop the loglets that lie entirely below the trim point. This must follow step 2, or the
 *      register would refer to deleted data.
 */
export async function trim(ctx: LogContext, trimPoint: Position): Promise<Trimmed> {
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    const chain = await assertTrimmable(ctx, trimPoint);
    if (trimPoint <= chain.trimPoint) return again(ctx, chain);
    const to = trimChain(chain, trimPoint);
    const { installed, current } = await replaceChain(ctx, {
      from: chain,
      to,
      effect: 'Nothing was trimmed.',
    });
    await ctx.view.learn(current);
    if (!installed && current.trimPoint < trimPoint) continue;
    await snapshotBestEffort(ctx, current);
    return trimStores(ctx, current, chain);
  }
  throw new DrError('E_OUTCOME_UNKNOWN', {
    message: `The chain of log ${ctx.logId} kept changing during the trim. Nothing was trimmed by this client.`,
    hint: 'Run the command again.',
  });
}

/** Throws if a trim would be refused. It changes nothing, so it can be used to plan a trim. */
export async function assertTrimmable(ctx: LogContext, trimPoint: Position): Promise<Chain> {
  const chain = await ctx.view.fromRegister();
  if (chain.frozen === true) throw frozen(chain);
  if (trimPoint > chain.trimPoint) await assertDetermined(ctx, chain, trimPoint);
  return chain;
}

/** Handles a register that already has the trim point: deletes any data that an interrupted trim left on the stores. */
async function again(ctx: LogContext, chain: Chain): Promise<Trimmed> {
  const trimmed = await trimStores(ctx, chain, chain);
  await collectOrphans(ctx);
  return trimmed;
}

async function assertDetermined(ctx: LogContext, chain: Chain, trimPoint: Position): Promise<void> {
  const bound = await determinedTail(ctx, chain);
  if (trimPoint <= bound) return;
  throw new DrError('E_USAGE', {
    message: `Log ${ctx.logId} cannot be trimmed to ${trimPoint}: positions are known to be committed only up to ${bound}. Nothing was trimmed.`,
    hint: `Trim to ${bound} at most, or wait for the unreachable servers.`,
    context: { trimPoint: String(trimPoint), determined: String(bound) },
  });
}

async function trimStores(ctx: LogContext, chain: Chain, before: Chain): Promise<Trimmed> {
  const { trimPoint } = chain;
  const segment = segmentAt(chain, trimPoint) ?? lastSegment(chain);
  const holders = storesOf(segment, ctx.logServers).holders();
  // The other servers also record the trim point. They may hold earlier loglets, and a rebuild needs it as evidence.
  const others = [...ctx.logServers.keys()].filter((id) => !holders.includes(id));
  const [ofHolders, ofOthers] = await Promise.all([
    openLoglet(segment, ctx.logServers).trim(chain.generation, ctx.logId, trimPoint),
    askAll(ctx.logServers, others, (server) => server.trim(chain.generation, ctx.logId, trimPoint)),
  ]);
  const replies = [...ofHolders, ...ofOthers].filter(({ serverId }) => ctx.logServers.has(serverId));
  stopIfFenced(chain.generation, replies);
  await dropBelow(ctx, chain, before);
  return { trimPoint, behind: describeReplies(replies) };
}

/** Drops the loglets that this trim removed from the chain. */
async function dropBelow(ctx: LogContext, chain: Chain, before: Chain): Promise<void> {
  const retained = new Set(chain.segments.map((segment) => segment.logletId));
  for (const segment of before.segments) {
    if (retained.has(segment.logletId) || !(await endIsFinal(ctx, before, segment))) continue;
    await storesOf(segment, ctx.logServers).drop(chain.generation);
  }
}

function frozen(chain: Chain): DrError {
  return new DrError('E_FROZEN', {
    message: `Log ${chain.logId} was not trimmed, because its recovery has not been verified yet.`,
  });
}

/**
 * Whether a loglet was provisioned but never entered the chain (protocol §3). That is the case if the register has
 * another loglet at its index, and that loglet or a later one is active on a commit quorum.
 *
 * A loglet below the chain's first segment has been trimmed, so it counts whether or not it was an orphan. Loglets of
 * other generations are left to the recovery that dropped them, because every member must first be fenced and sealed.
 */
async function isOrphan(ctx: LogContext, chain: Chain, descriptor: Descriptor): Promise<boolean> {
  if (chain.frozen === true || descriptor.logId !== chain.logId) return false;
  if (!sameGeneration(descriptor.generation, chain.generation)) return false;
  if (chain.version < descriptor.chainVersion) return false;
  const from = chain.segments.find((segment) => segment.index >= descriptor.index);
  if (from === undefined || from.logletId === descriptor.logletId) return false;
  for (const segment of chain.segments.filter((one) => one.index >= from.index).reverse()) {
    if (await isKnownActive(ctx, segment)) return true;
  }
  return false;
}

/** Deletes an orphan from its reachable stores. Unreachable stores keep it until the next collection. */
export async function dropOrphan(
  ctx: LogContext,
  chain: Chain,
  { descriptor, holders = [] }: { readonly descriptor: Descriptor; readonly holders?: readonly ServerId[] },
): Promise<boolean> {
  if (!(await isOrphan(ctx, chain, descriptor))) return false;
  const members = new Set(descriptor.nodeset.map((member) => member.serverId));
  const others = holders.filter((id) => !members.has(id));
  const replies = [
    ...(await storesOf(toSegment(descriptor), ctx.logServers).drop(chain.generation)),
    ...(await askAll(ctx.logServers, others, (server) => server.drop(chain.generation, descriptor.logletId))),
  ];
  const retained = describeReplies(replies);
  if (retained !== '')
    ctx.reporter.note(
      `Orphan ${descriptor.logletId} of log ${ctx.logId} remains on some servers: ${retained}.`,
    );
  return true;
}

/** Finds and deletes the orphans of this log on every server that answers. */
export async function collectOrphans(ctx: LogContext): Promise<LogletId[]> {
  const chain = await ctx.view.fromRegister();
  if (chain.frozen === true)
    throw new DrError('E_FROZEN', {
      message: `Garbage collection of log ${ctx.logId} was skipped, because its recovery has not been verified yet.`,
    });
  const servers = [...ctx.logServers.values()];
  const found = await Promise.all(servers.map((server) => provisionedOn(server, ctx)));
  const all = new Map(found.flat().map((descriptor) => [descriptor.logletId, descriptor]));
  const dropped: LogletId[] = [];
  for (const descriptor of all.values()) {
    const holds = (_: LogServer, index: number) =>
      found[index]?.some(({ logletId }) => logletId === descriptor.logletId);
    const holders = servers.filter(holds).map(({ serverId }) => serverId);
    if (await dropOrphan(ctx, chain, { descriptor, holders })) dropped.push(descriptor.logletId);
  }
  return dropped.sort();
}

/** The descriptors of this log on a server. Empty if the server is unreachable or its inventory is incomplete. */
async function provisionedOn(server: LogServer, { logId }: LogContext): Promise<Descriptor[]> {
  const descriptors: Descriptor[] = [];
  try {
    for await (const item of server.inventory({ logId })) {
      if (item.item === 'loglet') descriptors.push(item.state.descriptor);
    }
  } catch (error) {
    if (!isPortError(error)) throw error;
    return [];
  }
  return descriptors;
}
