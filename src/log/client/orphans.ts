import { grouped } from '../../core/compare.ts';
import { DrError } from '../../core/errors.ts';
import type { LogletId, ServerId } from '../../core/ids.ts';
import type { Chain } from '../../core/native/chain.ts';
import type { Descriptor } from '../../core/native/descriptor.ts';
import { sameGeneration } from '../../core/native/generation.ts';
import { isDisposable } from '../../core/native/siblingCheck.ts';
import { askAll, describeReplies } from '../askAll.ts';
import { stopIfFenced } from '../loglets/stores.ts';
import type { LogServer } from '../logServer.ts';
import type { LogContext } from './context.ts';
import { isKnownActive } from './finality.ts';
import { readOutsiders } from './reconfigure/siblings.ts';

/**
 * Whether a loglet was provisioned but never entered the chain (protocol §3). That is the case if the
 * register has another loglet at its index, and that loglet or a later one is active on a commit quorum.
 *
 * A loglet below the chain's first segment has been trimmed, so it counts whether or not it was an orphan.
 * Loglets of other generations are left to the recovery that dropped them, because every member must first be
 * fenced and sealed.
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
  const { generation, logId, trimPoint } = chain;
  const isTrimmed = descriptor.index < (chain.segments[0]?.index ?? 0);
  const drop = async (server: LogServer) => {
    // The store must record the trim first, or it would pass for a witness that the loglet never existed.
    const trimmed = isTrimmed ? await server.trim(generation, logId, trimPoint) : undefined;
    return trimmed?.ok === false ? trimmed : server.drop(generation, descriptor.logletId);
  };
  const members = descriptor.nodeset.map(({ serverId }) => serverId);
  const replies = await askAll(ctx.logServers, new Set([...members, ...holders]), drop);
  stopIfFenced(generation, replies);
  const retained = describeReplies(replies);
  if (retained !== '')
    ctx.reporter.note(
      `Orphan ${descriptor.logletId} of log ${ctx.logId} remains on some servers: ${retained}.`,
    );
  return true;
}

/**
 * Finds and deletes the orphans of this log on every server that answers. A loglet that may have accepted
 * entries is kept: if the register is an old copy, that loglet is the other side of a fork.
 */
export async function collectOrphans(ctx: LogContext): Promise<LogletId[]> {
  const chain = await ctx.view.fromRegister();
  if (chain.frozen === true)
    throw new DrError('E_FROZEN', {
      message:
        `Garbage collection of log ${ctx.logId} was skipped, ` +
        'because its recovery has not been verified yet.',
    });
  const reports = await readOutsiders(ctx, chain, ctx.logServers.keys());
  const found = reports.flatMap(({ serverId, outsiders }) =>
    outsiders.map(({ descriptor }) => ({ serverId, descriptor })),
  );
  const dropped: LogletId[] = [];
  for (const [logletId, copies] of grouped(found, ({ descriptor }) => descriptor.logletId)) {
    const descriptor = copies[0]?.descriptor;
    if (descriptor === undefined || !isDisposable(descriptor, chain, reports)) continue;
    const holders = copies.map(({ serverId }) => serverId);
    if (await dropOrphan(ctx, chain, { descriptor, holders })) dropped.push(logletId);
  }
  return dropped.sort();
}
