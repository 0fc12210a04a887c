import { DrError, ignoreDrError, ignorePortError, isPortError, refusal } from '../../core/errors.ts';
import type { LogletId, Position, ServerId } from '../../core/ids.ts';
import { type Chain, lastSegment, type Segment, segmentAt } from '../../core/native/chain.ts';
import { compareGenerations } from '../../core/native/generation.ts';
import type { LogTrim } from '../../core/native/logletState.ts';
import { judgeStores } from '../../core/native/siblingCheck.ts';
import { inferTailWithoutSeal, tailAnswers } from '../../core/native/tail.ts';
import { inflect } from '../../core/text.ts';
import { describeReplies } from '../askAll.ts';
import { openLoglet, storesOf } from '../loglets/kinds.ts';
import { type LogContext, pause } from './context.ts';
import { determinedTail, findRecordedSuccessor, isKnownActive, showsUnsealed } from './finality.ts';
import { complete, reconfigure, successorStart } from './reconfigure/reconfigure.ts';
import { readOutsiders } from './reconfigure/siblings.ts';

export type Tail =
  /** Linearizable: every entry that was acknowledged before the request is below `tail`. */
  | { readonly kind: 'acknowledged'; readonly tail: Position }
  /**
   * Linearizable: the sequencer was gone, so the loglet was sealed, and `tail` is the start of its successor.
   */
  | { readonly kind: 'boundary'; readonly tail: Position }
  /** Every position below `tail` is determined, but the log may be longer. */
  | { readonly kind: 'lowerBound'; readonly tail: Position };

export interface CheckTailOptions {
  /** If the sequencer is gone, seal the last loglet, so that the result is still linearizable. */
  readonly finish?: boolean;
}

/** How many times to follow a changing chain before returning a lower bound. */
const MAX_ROUNDS = 8;

/** Returns the exclusive end of the log (protocol §3, read). */
export async function checkTail(ctx: LogContext, { finish = false }: CheckTailOptions = {}): Promise<Tail> {
  let chain = await ctx.view.usable();
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    const tail = await acknowledgedTail(ctx, chain);
    if (tail !== undefined) return { kind: 'acknowledged', tail };
    const newer = await ctx.view.refreshed();
    if (newer === chain) break;
    chain = newer;
    if (round > 0) await pause(ctx, round);
  }
  return finish ? boundary(ctx) : { kind: 'lowerBound', tail: await determinedTail(ctx, chain) };
}

/**
 * Throws if no server of the last loglet answers with its copy. A lower bound then says nothing about where
 * the log ends.
 */
export async function assertTailObservable(ctx: LogContext): Promise<void> {
  const last = lastSegment(await ctx.view.usable());
  if (last.loss !== undefined) return;
  const { copies, replies } = await storesOf(last, ctx.logServers).states();
  if (copies.length > 0) return;
  const isDenied = replies.some((reply) => reply.kind === 'nothing' && isPortError(reply.error, 'denied'));
  throw refusal(isDenied ? 'E_DENIED' : 'E_UNREACHABLE', {
    message:
      `The tail of log ${ctx.logId} is unknown, ` +
      `because no server of its last loglet answered with its copy (${describeReplies(replies)}).`,
    context: { logId: ctx.logId },
  });
}

/**
 * Asks the sequencer for its acknowledged tail, and checks that a commit quorum is still unsealed. Both
 * queries are sent after the request began. Without the second one, the sequencer of a sealed loglet could
 * answer for a log that has continued elsewhere.
 */
async function acknowledgedTail(ctx: LogContext, chain: Chain): Promise<Position | undefined> {
  const segment = lastSegment(chain);
  const loglet = openLoglet(segment, ctx.logServers);
  const asked = ignorePortError(() => loglet.tail());
  const [answer, answers] = await Promise.all([asked, storesOf(segment, ctx.logServers).states()]);
  if (answer?.ok !== true || !showsUnsealed(segment, answers.copies)) return undefined;
  // Until the loglet is active, its start is not final, so the log could still turn out to end elsewhere.
  return (await isKnownActive(ctx, segment, answers)) ? answer.value.tail : undefined;
}

/**
 * Completes a pending activation, so that a loglet that is only waiting to be activated does not get sealed.
 */
async function completed(ctx: LogContext): Promise<Chain> {
  return (await ignoreDrError(() => complete(ctx), 'E_UNREACHABLE')) ?? ctx.view.fromRegister();
}

/**
 * Returns a linearizable tail, and reconfigures the log if necessary. It never returns the tail that this
 * client inferred, because another reconfigurer may have won with a different one.
 */
async function boundary(ctx: LogContext): Promise<Tail> {
  const before = await completed(ctx);
  const acknowledged = await acknowledgedTail(ctx, before);
  if (acknowledged !== undefined) return { kind: 'acknowledged', tail: acknowledged };
  const { logletId } = lastSegment(before);
  const { chain } = await reconfigure(ctx, { suspect: logletId });
  const tail = successorStart(chain, logletId);
  if (tail !== undefined) return { kind: 'boundary', tail };
  throw new DrError('E_OUTCOME_UNKNOWN', {
    message:
      `Loglet ${logletId} was removed from the chain of log ${ctx.logId} while its end ` +
      'was being determined. No entry was changed.',
    hint: 'Try again.',
  });
}

/** The part of a log that may exist at or above the position at which a reader stopped. */
export interface Unread {
  readonly from: Position;
  /** Exclusive. Absent if no reachable server knows where the range ends. */
  readonly to?: Position;
  /** The members that may hold these entries but do not serve them. */
  readonly servers: readonly ServerId[];
}

export function unreadText(logId: string, { from, to, servers }: Unread): string {
  const what = to === undefined ? `from ${from} on` : `${from} to ${to} (exclusive)`;
  const who =
    servers.length === 0
      ? 'The next reconfiguration will determine their outcome.'
      : `${servers.join(', ')} may have them, ` +
        `but ${inflect(servers.length, 'does', 'do')} not respond with the data.`;
  return `Log ${logId} was not read to its end: positions ${what} cannot be read now. ${who}`;
}

/**
 * Describes what may remain unread from `from` on, or returns `undefined` if everything was read.
 *
 * A reader receives only determined positions, and stops when there are no more. That point is the end of the
 * log only if the sequencer confirms it, or if no commit quorum can hold more entries.
 */
export async function unreadFrom(ctx: LogContext, from: Position): Promise<Unread | undefined> {
  const tail = await checkTail(ctx);
  const chain = await ctx.view.usable();
  const last = lastSegment(chain);
  if (from < last.start) return unreadIn(ctx, chain, from);
  if (tail.kind === 'acknowledged') {
    if (from >= tail.tail) return undefined;
    const silent = await findUnreachable(ctx, last);
    // The entries were acknowledged. If no member is unreachable, any of them may hold the entries, so list
    // them all.
    const servers = silent.length > 0 ? silent : last.nodeset.map(({ serverId }) => serverId);
    return { from, to: tail.tail, servers };
  }
  // The log ends at the position at which an operator accepted a loss.
  if (last.loss !== undefined && from >= last.loss.from) return undefined;
  const { copies } = await storesOf(last, ctx.logServers).states();
  const successor = findRecordedSuccessor(chain, copies);
  if (successor !== undefined) {
    const isFollowed = lastSegment(await ctx.view.refreshed()).logletId !== last.logletId;
    if (isFollowed) return await unreadFrom(ctx, from);
    return { from, servers: successor.nodeset.map(({ serverId }) => serverId) };
  }
  const end = inferTailWithoutSeal(last, tailAnswers(copies));
  const to = end.kind === 'tail' && end.contradiction === undefined ? end.tail : undefined;
  if (to !== undefined && to <= from)
    return showsUnsealed(last, copies) ? undefined : await unreadAfter(ctx, chain, from);
  return { from, ...(to !== undefined && { to }), servers: await findUnreachable(ctx, last) };
}

/**
 * Handles a last loglet that was read to its end, but may have been sealed. The members that respond may have missed
 * its successor, so the register must confirm that it is the last one, or else all members must respond.
 */
async function unreadAfter(ctx: LogContext, chain: Chain, from: Position): Promise<Unread | undefined> {
  const last = lastSegment(chain);
  const reports = await readOutsiders(ctx, chain, ctx.logServers.keys());
  const { successor } = judgeStores(chain, [], reports);
  const register = await ctx.view.observe();
  if (register.kind === 'read' && register.chain.version >= chain.version) {
    if (lastSegment(register.chain).logletId !== last.logletId) return await unreadFrom(ctx, from);
    if (successor !== undefined) throw hiddenSuccessor(register.chain, successor);
    // A trim reaches the register first, and may have deleted the loglet together with its close record.
    const trimmed = reports.find(({ trim }) => isTrimmedSince(trim, register.chain));
    if (trimmed !== undefined) throw hiddenTrim(register.chain, trimmed.serverId);
    return undefined;
  }
  const holders = reports.filter(({ outsiders }) =>
    outsiders.some(({ descriptor }) => descriptor.logletId === successor),
  );
  const unreachable = await findUnreachable(ctx, last);
  const servers = unreachable.length > 0 ? unreachable : holders.map(({ serverId }) => serverId);
  return servers.length > 0 ? { from, servers } : undefined;
}

/** The error for a reader whose register lacks an installed loglet. */
export function hiddenSuccessor({ logId, version }: Chain, successor: LogletId): DrError {
  return refusal('E_STALE_REGISTER', {
    message:
      `Log ${logId} continues in loglet ${successor}, which is not in version ${version} of its ` +
      'register. The register is out of date, so the log cannot be read to its end.',
    context: { logId, successor, registerVersion: version },
  });
}

function isTrimmedSince(trim: LogTrim | undefined, { generation, trimPoint }: Chain): boolean {
  return (
    trim !== undefined && compareGenerations(trim.generation, generation) >= 0 && trim.trimPoint > trimPoint
  );
}

function hiddenTrim({ logId, version }: Chain, server: ServerId): DrError {
  return refusal('E_STALE_REGISTER', {
    message:
      `${server} knows of a trim of log ${logId} that is not in version ${version} of its register. ` +
      'The register is out of date, so the log cannot be read to its end.',
    context: { logId, registerVersion: version },
  });
}

/** Handles a segment that has ended. The chain gives its end, even if none of its servers is reachable. */
async function unreadIn(ctx: LogContext, chain: Chain, from: Position): Promise<Unread> {
  const segment = segmentAt(chain, from) ?? lastSegment(chain);
  const to = segment.end;
  return { from, ...(to !== undefined && { to }), servers: await findUnreachable(ctx, segment) };
}

async function findUnreachable({ logServers }: LogContext, segment: Segment): Promise<ServerId[]> {
  const { copies } = await storesOf(segment, logServers).states();
  const given = new Set(copies.map(({ serverId }) => serverId));
  return segment.nodeset.map(({ serverId }) => serverId).filter((id) => !given.has(id));
}
