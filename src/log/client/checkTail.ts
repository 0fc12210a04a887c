import { type Chain, lastSegment, type Segment, segmentAt } from '../../core/chain.ts';
import { DrError, ignorePortError, isPortError } from '../../core/errors.ts';
import type { Position, ServerId } from '../../core/ids.ts';
import { foreseenAtSeal, inferTail, tailAnswer } from '../../core/tail.ts';
import { describeReplies } from './askAll.ts';
import { type LogContext, pause } from './context.ts';
import { determinedTail, isKnownActive, showsUnsealed } from './finality.ts';
import { openLoglet } from './loglets/loglets.ts';
import { complete, reconfigure, successorStart } from './reconfigure/reconfigure.ts';

export type Tail =
  /** Linearizable: everything acknowledged before the request lies below it. */
  | { readonly kind: 'acknowledged'; readonly tail: Position }
  /** Linearizable: the sequencer was gone, the loglet was ended, and this is where its successor starts. */
  | { readonly kind: 'boundary'; readonly tail: Position }
  /** Everything below it is determined; there may be more. */
  | { readonly kind: 'lowerBound'; readonly tail: Position };

export interface CheckTailOptions {
  /** Ends the last loglet when its sequencer is gone, so that the answer is linearizable all the same. */
  readonly finish?: boolean;
}

/** How often a chain that moved on is followed before a lower bound is answered. */
const MAX_ROUNDS = 8;

/** The exclusive end of the log (protocol §3, read). */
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

/** Throws if no server of the last loglet answers with its copy. A lower bound then says nothing about where the log ends. */
export async function assertTailObservable(ctx: LogContext): Promise<void> {
  const last = lastSegment(await ctx.view.usable());
  if (last.loss !== undefined) return;
  const { copies, replies } = await openLoglet(last, ctx.logServers).states();
  if (copies.length > 0) return;
  const isDenied = replies.some((reply) => reply.kind === 'nothing' && isPortError(reply.error, 'denied'));
  throw new DrError(isDenied ? 'E_DENIED' : 'E_UNREACHABLE', {
    message: `The tail of log ${ctx.logId} is unknown, because no server of its last loglet answered with its copy (${describeReplies(replies)}). Nothing was changed.`,
    context: { logId: ctx.logId },
  });
}

/**
 * Both are asked after the request began: what the sequencer has acknowledged, and whether a commit quorum is not
 * sealed. Without the second, the sequencer of an ended loglet would answer for a log that went on elsewhere.
 */
async function acknowledgedTail(ctx: LogContext, chain: Chain): Promise<Position | undefined> {
  const segment = lastSegment(chain);
  const loglet = openLoglet(segment, ctx.logServers);
  const asked = ignorePortError(() => loglet.acknowledgedTail());
  const [answer, answers] = await Promise.all([asked, loglet.states()]);
  if (answer?.ok !== true || !showsUnsealed(segment, answers.copies)) return undefined;
  // Not active, its start is not final yet: the log could still be found to end elsewhere.
  return (await isKnownActive(ctx, segment, answers)) ? answer.value.tail : undefined;
}

/** A loglet that only waits for its activation is not ended for that. */
async function completed(ctx: LogContext): Promise<Chain> {
  try {
    return await complete(ctx);
  } catch (error) {
    if (error instanceof DrError && error.code === 'E_UNREACHABLE') return ctx.view.fromRegister();
    throw error;
  }
}

/** Never the tail that this client infers itself: another reconfigurer may have won with another one. */
async function boundary(ctx: LogContext): Promise<Tail> {
  const before = await completed(ctx);
  const acknowledged = await acknowledgedTail(ctx, before);
  if (acknowledged !== undefined) return { kind: 'acknowledged', tail: acknowledged };
  const { logletId } = lastSegment(before);
  const { chain } = await reconfigure(ctx, { suspect: logletId });
  const tail = successorStart(chain, logletId);
  if (tail !== undefined) return { kind: 'boundary', tail };
  throw new DrError('E_OUTCOME_UNKNOWN', {
    message: `Loglet ${logletId} left the chain of log ${ctx.logId} while it was ended. No entry was changed.`,
    hint: 'Ask again.',
  });
}

/** What of a log may lie at or above a position, where a reader came to an end. */
export interface Unread {
  readonly from: Position;
  /** Exclusive; absent where nobody who answers knows how far it goes. */
  readonly to?: Position;
  /** Members that may have it and do not give it. */
  readonly servers: readonly ServerId[];
}

export function unreadText(logId: string, { from, to, servers }: Unread): string {
  const what = to === undefined ? `from ${from} on` : `${from} to ${to} (exclusive)`;
  const who =
    servers.length === 0
      ? 'Their outcome is settled by the next reconfiguration.'
      : `${servers.join(', ')} may have them, and ${servers.length === 1 ? 'does' : 'do'} not answer with the data.`;
  return `Log ${logId} is not read to its end: positions ${what} cannot be read now. ${who}`;
}

/**
 * A reader gets determined positions, and stops where no more are. That is the end of the log only if its sequencer says
 * so, or if no commit quorum can have more. `undefined`: everything was read.
 */
export async function unreadFrom(ctx: LogContext, from: Position): Promise<Unread | undefined> {
  const tail = await checkTail(ctx);
  const chain = await ctx.view.usable();
  const last = lastSegment(chain);
  if (from < last.start) return unreadIn(ctx, chain, from);
  if (tail.kind === 'acknowledged') {
    if (from >= tail.tail) return undefined;
    const silent = await findUnreachable(ctx, last);
    // It was acknowledged: where nobody is silent, all of them have it.
    const servers = silent.length > 0 ? silent : last.nodeset.map(({ serverId }) => serverId);
    return { from, to: tail.tail, servers };
  }
  // Where an operator accepted a loss, the log ends.
  if (last.loss !== undefined && from >= last.loss.from) return undefined;
  const { copies } = await openLoglet(last, ctx.logServers).states();
  const answers = copies.map(({ serverId, state }) => tailAnswer(serverId, state));
  const end = inferTail(last, foreseenAtSeal(answers));
  if (end.kind === 'tail' && end.tail <= from) return undefined;
  return { from, ...(end.kind === 'tail' && { to: end.tail }), servers: await findUnreachable(ctx, last) };
}

/** A segment that has ended: its end is known, also where none of its servers is. */
async function unreadIn(ctx: LogContext, chain: Chain, from: Position): Promise<Unread> {
  const segment = segmentAt(chain, from) ?? lastSegment(chain);
  const to = segment.end;
  return { from, ...(to !== undefined && { to }), servers: await findUnreachable(ctx, segment) };
}

async function findUnreachable({ logServers }: LogContext, segment: Segment): Promise<ServerId[]> {
  const { copies } = await openLoglet(segment, logServers).states();
  const given = new Set(copies.map(({ serverId }) => serverId));
  return segment.nodeset.map(({ serverId }) => serverId).filter((id) => !given.has(id));
}
