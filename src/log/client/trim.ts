import { DrError } from '../../core/errors.ts';
import type { Position, ServerId } from '../../core/ids.ts';
import { type Chain, lastSegment, segmentAt, trimChain } from '../../core/native/chain.ts';
import { agreed, askAll, describeReplies } from '../askAll.ts';
import { openLoglet, storesOf } from '../loglets/kinds.ts';
import { stopIfFenced } from '../loglets/stores.ts';
import type { LogContext } from './context.ts';
import { determinedTail, endIsFinal } from './finality.ts';
import { collectOrphans } from './orphans.ts';
import { replaceChain, snapshotBestEffort } from './reconfigure/install.ts';

export interface TrimResult {
  readonly trimPoint: Position;
  /**
   * The servers that did not accept the trim point, and why; empty if all did. They still hold the trimmed
   * entries.
   */
  readonly behind: string;
}

/**
 * How often a trim may lose the race against a reconfiguration. Each lost race means that another client made
 * progress.
 */
const MAX_ROUNDS = 16;

/**
 * Permanently deletes all entries below a position.
 *
 *   1. Check that every position below it is determined, because an undetermined position could still change.
 *   2. Update the register. After a crash here, readers stop at the trim point and the stores keep their data
 *      until the next trim.
 *   3. Trim the stores, and drop the loglets that lie entirely below the trim point. This must follow step 2,
 *      or the register would refer to deleted data.
 */
export async function trim(ctx: LogContext, trimPoint: Position): Promise<TrimResult> {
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
  if (chain.frozen === true)
    throw new DrError('E_FROZEN', {
      message: `Log ${chain.logId} was not trimmed, because its recovery has not been verified yet.`,
    });
  if (trimPoint > chain.trimPoint) await assertDetermined(ctx, chain, trimPoint);
  return chain;
}

/**
 * Handles a register that already has the trim point: deletes any data that an interrupted trim left on the
 * stores.
 */
async function again(ctx: LogContext, chain: Chain): Promise<TrimResult> {
  const trimmed = await trimStores(ctx, chain, chain);
  await collectOrphans(ctx);
  return trimmed;
}

async function assertDetermined(ctx: LogContext, chain: Chain, trimPoint: Position): Promise<void> {
  const bound = await determinedTail(ctx, chain);
  if (trimPoint <= bound) return;
  throw new DrError('E_USAGE', {
    message:
      `Log ${ctx.logId} cannot be trimmed to ${trimPoint}: ` +
      `positions are known to be committed only up to ${bound}. Nothing was trimmed.`,
    hint: `Trim to ${bound} at most, or wait for the unreachable servers.`,
    context: { trimPoint: String(trimPoint), determined: String(bound) },
  });
}

async function trimStores(ctx: LogContext, chain: Chain, before: Chain): Promise<TrimResult> {
  const { trimPoint } = chain;
  const segment = segmentAt(chain, trimPoint) ?? lastSegment(chain);
  const holders = storesOf(segment, ctx.logServers).holders();
  // The other servers also record the trim point. They may hold earlier loglets, and a rebuild needs it as
  // evidence.
  const others = [...ctx.logServers.keys()].filter((id) => !holders.includes(id));
  const [ofHolders, ofOthers] = await Promise.all([
    openLoglet(segment, ctx.logServers).trim(chain.generation, ctx.logId, trimPoint),
    askAll(ctx.logServers, others, (server) => server.trim(chain.generation, ctx.logId, trimPoint)),
  ]);
  const replies = [...ofHolders, ...ofOthers].filter(({ serverId }) => ctx.logServers.has(serverId));
  stopIfFenced(chain.generation, replies);
  await dropBelow(ctx, chain, before, agreed(replies));
  return { trimPoint, behind: describeReplies(replies) };
}

/**
 * Drops the loglets that this trim removed from the chain, but only from stores that recorded the trim point.
 * A store that had lost a loglet without that record would later pass for a witness that the loglet never
 * existed.
 */
async function dropBelow(
  ctx: LogContext,
  chain: Chain,
  before: Chain,
  trimmed: ReadonlySet<ServerId>,
): Promise<void> {
  const retained = new Set(chain.segments.map((segment) => segment.logletId));
  const servers = new Map([...ctx.logServers].filter(([id]) => trimmed.has(id)));
  for (const segment of before.segments) {
    if (retained.has(segment.logletId) || !(await endIsFinal(ctx, before, segment))) continue;
    await storesOf(segment, servers).drop(chain.generation);
  }
}
