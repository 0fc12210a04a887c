import { type Chain, trimChain } from '../../core/chain.ts';
import { type Descriptor, toSegment } from '../../core/descriptor.ts';
import { DrError, isPortError } from '../../core/errors.ts';
import { sameGeneration } from '../../core/generation.ts';
import type { LogletId, Position, ServerId } from '../../core/ids.ts';
import type { LogServer } from '../LogServer.ts';
import { askAll, describeReplies } from './askAll.ts';
import type { LogContext } from './context.ts';
import { determinedTail, endIsFinal, isKnownActive } from './finality.ts';
import { stopIfFenced } from './loglets/loglet.ts';
import { openLoglet } from './loglets/loglets.ts';
import { replaceChain, snapshotBestEffort } from './reconfigure/install.ts';

export interface Trimmed {
  readonly trimPoint: Position;
  /** Servers that did not take the trim point now, and why; empty when all did. They keep more than they need. */
  readonly behind: string;
}

/** Lost races against reconfigurations: each one means that somebody else made progress. */
const MAX_ROUNDS = 16;

/**
 * Gives up everything below a position, for good.
 *   1. every position below it is determined: what is not, could still turn out otherwise;
 *   2. the register. Killed: readers stop there, the stores keep data until the next trim;
 *   3. the stores, and loglets wholly below it. Never before 2: data would be gone that the register promises.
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
    message: `The chain of log ${ctx.logId} kept changing while it was trimmed. Nothing was trimmed by this client.`,
    hint: 'Run the command again.',
  });
}

/** Throws where a trim would be refused, and changes nothing: for a plan of it. */
export async function assertTrimmable(ctx: LogContext, trimPoint: Position): Promise<Chain> {
  const chain = await ctx.view.fromRegister();
  if (chain.frozen === true) throw frozen(chain);
  if (trimPoint > chain.trimPoint) await assertDetermined(ctx, chain, trimPoint);
  return chain;
}

/** The register was there already: what a killed trim left on the stores is dropped now. */
async function again(ctx: LogContext, chain: Chain): Promise<Trimmed> {
  const trimmed = await trimStores(ctx, chain, chain);
  await collectOrphans(ctx);
  return trimmed;
}

async function assertDetermined(ctx: LogContext, chain: Chain, trimPoint: Position): Promise<void> {
  const bound = await determinedTail(ctx, chain);
  if (trimPoint <= bound) return;
  throw new DrError('E_USAGE', {
    message: `Log ${ctx.logId} cannot be trimmed to ${trimPoint}: positions are known to be committed up to ${bound} only. Nothing was trimmed.`,
    hint: `Trim to ${bound} at most, or wait for the servers that are missing.`,
    context: { trimPoint: String(trimPoint), determined: String(bound) },
  });
}

async function trimStores(ctx: LogContext, chain: Chain, before: Chain): Promise<Trimmed> {
  const { trimPoint } = chain;
  const replies = await askAll(ctx.logServers, ctx.logServers.keys(), (server) =>
    server.trim(chain.generation, ctx.logId, trimPoint),
  );
  stopIfFenced(chain.generation, replies);
  await dropBelow(ctx, chain, before);
  return { trimPoint, behind: describeReplies(replies) };
}

/** Loglets that left the chain with this trim. */
async function dropBelow(ctx: LogContext, chain: Chain, before: Chain): Promise<void> {
  const retained = new Set(chain.segments.map((segment) => segment.logletId));
  for (const segment of before.segments) {
    if (retained.has(segment.logletId) || !(await endIsFinal(ctx, before, segment))) continue;
    await openLoglet(segment, ctx.logServers).drop(chain.generation);
  }
}

function frozen(chain: Chain): DrError {
  return new DrError('E_FROZEN', {
    message: `Log ${chain.logId} was not trimmed: a recovery of it is not verified yet.`,
  });
}

/**
 * Whether a loglet was provisioned and lost (protocol §3): at its index the register has another one, and that one
 * or a later is active on a commit quorum. One below the first segment of the chain was trimmed away, orphan or not.
 * Loglets of other generations are left to the recovery that dropped them: they need every member fenced and sealed.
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

/** Deletes an orphan where its stores answer; those that do not keep it until the next collection. */
export async function dropOrphan(
  ctx: LogContext,
  chain: Chain,
  { descriptor, holders = [] }: { readonly descriptor: Descriptor; readonly holders?: readonly ServerId[] },
): Promise<boolean> {
  if (!(await isOrphan(ctx, chain, descriptor))) return false;
  const members = new Set(descriptor.nodeset.map((member) => member.serverId));
  const others = holders.filter((id) => !members.has(id));
  const replies = [
    ...(await openLoglet(toSegment(descriptor), ctx.logServers).drop(chain.generation)),
    ...(await askAll(ctx.logServers, others, (server) => server.drop(chain.generation, descriptor.logletId))),
  ];
  const retained = describeReplies(replies);
  if (retained !== '')
    ctx.reporter.note(`Orphan ${descriptor.logletId} of log ${ctx.logId} stays on some: ${retained}.`);
  return true;
}

/** Finds and deletes the orphans of this log on every server that answers. */
export async function collectOrphans(ctx: LogContext): Promise<LogletId[]> {
  const chain = await ctx.view.fromRegister();
  if (chain.frozen === true)
    throw new DrError('E_FROZEN', {
      message: `Nothing of log ${ctx.logId} was collected: a recovery is not verified yet.`,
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

/** Nothing from a server that does not answer, or whose inventory is cut short. */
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
