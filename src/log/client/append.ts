import { DrError, ignoreDrError, isPortError } from '../../core/errors.ts';
import type { LogletId, Position } from '../../core/ids.ts';
import { type Chain, lastSegment, type Segment } from '../../core/native/chain.ts';
import { EnsembleSplit } from '../../core/native/ensemble.ts';
import { separateStripes } from '../../core/native/stripes.ts';
import { inflect, plural } from '../../core/text.ts';
import { openLoglet } from '../loglets/kinds.ts';
import type { Refusal } from '../logServer.ts';
import { type LogContext, pause } from './context.ts';
import { endIsFinal, isKnownActive } from './finality.ts';
import { complete, reconfigure } from './reconfigure/reconfigure.ts';

/** The outcome for one payload. */
export type PayloadOutcome =
  | { readonly placed: 'acknowledged'; readonly position: Position }
  /** `position` is present if the sequencer assigned one. */
  | { readonly placed: 'unknown'; readonly position?: Position; readonly logletId: LogletId }
  /** Certainly not in the log. */
  | { readonly placed: 'no'; readonly error: DrError };

export interface AppendOptions {
  /**
   * Whether to append a payload again if its outcome was unknown and it later proves not to be in the log.
   */
  readonly retryUnknown: boolean;
  /**
   * Whether this client may seal a loglet whose sequencer is gone. If not, it waits for another client to do
   * so.
   */
  readonly mayReconfigure: boolean;
}

type AttemptOutcome =
  | { readonly outcome: 'acknowledged'; readonly from: Position }
  | { readonly outcome: 'unknown'; readonly from?: Position; readonly reason: string }
  /** Certainly not stored. If `refusal` is absent, the server did not respond. */
  | { readonly outcome: 'rejected'; readonly refusal?: Refusal; readonly cause?: Error };

/**
 * Appends a batch in order, and follows the log through reconfigurations until the outcome of every payload
 * is known or the timeout expires. It always distinguishes "not stored" from "unknown", and retries only
 * payloads that were not stored.
 */
export async function appendBatch(
  ctx: LogContext,
  payloads: readonly Uint8Array[],
  options: AppendOptions,
): Promise<PayloadOutcome[]> {
  await ctx.view.usable();
  const deadline = ctx.clock.now() + ctx.patience.appendTimeoutMs;
  const placed: PayloadOutcome[] = [];
  for (;;) {
    const rest = payloads.slice(placed.length);
    if (rest.length === 0) return placed;
    const { segment, tried } = await untilTaken(ctx, rest, { ...options, deadline });
    if (tried.outcome === 'acknowledged') return [...placed, ...acknowledged(tried.from, rest.length)];
    if (tried.outcome === 'rejected') return [...placed, ...none(ctx, tried, rest.length)];
    placed.push(...(await settle(ctx, segment, tried, { ...options, deadline, count: rest.length })));
    const missing = payloads.length - placed.length;
    if (!options.retryUnknown || ctx.clock.now() >= deadline)
      return [...placed, ...none(ctx, tried, missing)];
  }
}

/**
 * Sends the payloads until a sequencer accepts them or the deadline passes. It resends them only if they were
 * certainly not stored.
 */
async function untilTaken(
  ctx: LogContext,
  payloads: readonly Uint8Array[],
  options: AppendOptions & { readonly deadline: number },
): Promise<{ segment: Segment; tried: AttemptOutcome }> {
  const suspectedSince = new Map<LogletId, number>();
  for (let tries = 0; ; tries += 1) {
    const segment = await activeSegment(ctx, options);
    const tried = await tryOnce(ctx, segment, payloads);
    if (tried.outcome !== 'rejected' || ctx.clock.now() >= options.deadline) return { segment, tried };
    // Only an operator can resolve a split, so waiting helps only if the log has moved off the ensemble.
    const isSplit = tried.cause instanceof EnsembleSplit && !tried.cause.isTransient;
    if (isSplit && isLast(await ctx.view.refreshed(), segment.logletId)) return { segment, tried };
    const cause = await unblock(ctx, segment, tried.refusal, { ...options, tries, suspectedSince });
    if (cause !== undefined) return { segment, tried: { ...tried, cause } };
  }
}

/**
 * Returns the segment that accepts appends, after completing its activation if necessary. Entries that are
 * sent to an installed but inactive loglet would wait in its sequencer until their outcome became unknown.
 * Once a loglet is known to be active, it is not checked again.
 */
async function activeSegment(ctx: LogContext, { mayReconfigure }: AppendOptions): Promise<Segment> {
  const segment = lastSegment(await ctx.view.usable());
  if (!mayReconfigure || (await isKnownActive(ctx, segment))) return segment;
  try {
    return lastSegment(await complete(ctx));
  } catch (error) {
    // Try the append anyway. Servers that this client cannot reach may still be reachable from the sequencer.
    if (error instanceof DrError) return segment;
    throw error;
  }
}

async function tryOnce(
  ctx: LogContext,
  segment: Segment,
  payloads: readonly Uint8Array[],
): Promise<AttemptOutcome> {
  try {
    return await openLoglet(segment, ctx.logServers).append(payloads);
  } catch (error) {
    if (!isPortError(error)) throw error;
    if (error.failure === 'unavailable' || error.failure === 'denied')
      return { outcome: 'rejected', cause: error };
    // A corrupt response counts as no response: a server received the request and may have stored the
    // entries.
    return { outcome: 'unknown', reason: error.message };
  }
}

interface UnblockOptions extends AppendOptions {
  readonly tries: number;
  /** For each loglet, when this append first found that its sequencer did not respond. */
  readonly suspectedSince: Map<LogletId, number>;
}

/**
 * Handles a last loglet that accepts no appends, by waiting, completing its activation or reconfiguring.
 * Returns the error if this client cannot continue.
 */
async function unblock(
  ctx: LogContext,
  { logletId }: Segment,
  refusal: Refusal | undefined,
  options: UnblockOptions,
): Promise<DrError | undefined> {
  try {
    if (refusal?.code === 'full' || !(await isInTheWay(ctx, logletId, refusal, options)))
      await pause(ctx, options.tries);
    else if (refusal?.code === 'notActivated') await complete(ctx);
    else await reconfigure(ctx, { suspect: logletId });
    return undefined;
  } catch (error) {
    if (!(error instanceof DrError)) throw error;
    if (!TRANSIENT.has(error.code)) return error;
    await pause(ctx, options.tries);
    return undefined;
  }
}

/** Whether this client should now act on the blocked loglet, rather than keep waiting. */
async function isInTheWay(
  ctx: LogContext,
  logletId: LogletId,
  refusal: Refusal | undefined,
  options: UnblockOptions,
): Promise<boolean> {
  if (!isLast(await ctx.view.refreshed(), logletId)) return false;
  const since = options.suspectedSince.get(logletId) ?? ctx.clock.now();
  options.suspectedSince.set(logletId, since);
  if (!options.mayReconfigure || options.tries === 0) return false;
  // A refusal states the problem, so act on it now. A missing response may only mean that the network is
  // slow.
  return refusal !== undefined || ctx.clock.now() - since >= ctx.patience.suspectMs;
}

/**
 * Resolves an unknown outcome once the loglet's end is final. Payloads below the end are in the log, whether
 * or not they were acknowledged. Payloads at or above it are certainly not, and are omitted from the result.
 */
async function settle(
  ctx: LogContext,
  { logletId }: Segment,
  tried: Extract<AttemptOutcome, { outcome: 'unknown' }>,
  options: AppendOptions & { readonly deadline: number; readonly count: number },
): Promise<PayloadOutcome[]> {
  const { from } = tried;
  if (from === undefined)
    return Array.from({ length: options.count }, () => ({ placed: 'unknown', logletId }) as const);
  const found = await ignoreDrError(() => awaitFinalEnd(ctx, logletId, options), 'E_WRONG_CLUSTER');
  if (found === undefined || found === 'gone' || found === 'notYet')
    return Array.from({ length: options.count }, (_, index) => {
      return { placed: 'unknown', logletId, position: from + BigInt(index) } as const;
    });
  const inLog = found.end > from ? Number(found.end - from) : 0;
  return acknowledged(from, Math.min(inLog, options.count));
}

function acknowledged(from: Position, count: number): PayloadOutcome[] {
  return Array.from({ length: count }, (_, index) => ({
    placed: 'acknowledged',
    position: from + BigInt(index),
  }));
}

function none(
  ctx: LogContext,
  tried: Exclude<AttemptOutcome, { outcome: 'acknowledged' }>,
  count: number,
): PayloadOutcome[] {
  const cause = tried.outcome === 'rejected' ? tried.cause : undefined;
  // `E_APPEND_FAILED` invites a retry, which can never succeed with this configuration.
  if (cause instanceof DrError && cause.code === 'E_WRONG_CLUSTER')
    return Array.from({ length: count }, () => ({ placed: 'no', error: cause }));
  const error = new DrError('E_APPEND_FAILED', {
    message:
      `${plural(count, 'entry')} ${inflect(count, 'is', 'are')} definitely not in log ${ctx.logId}, ` +
      `and may be appended again. ${whyNot(tried)}`,
    ...(cause instanceof DrError && { hint: cause.hint }),
    ...(cause instanceof EnsembleSplit && cause.hint !== undefined && { hint: cause.hint }),
    context: { count },
    cause,
  });
  return Array.from({ length: count }, () => ({ placed: 'no', error }));
}

function whyNot(tried: Exclude<AttemptOutcome, { outcome: 'acknowledged' }>): string {
  if (tried.outcome === 'unknown') return `The loglet ended before the append (${tried.reason}).`;
  if (tried.cause instanceof DrError) return tried.cause.message;
  if (tried.cause !== undefined) return `A call failed (${tried.cause.message}).`;
  return `The sequencer refused (${tried.refusal?.code}).`;
}

/**
 * The final end of a loglet. `gone` means that no end can ever show which entries are in the log: the loglet
 * has left the chain, or it has separate stripes and was ended with a loss, so that a stripe may have gaps
 * below the end.
 */
export type FinalEnd = { readonly end: Position } | 'gone' | 'notYet';

export async function finalEnd(ctx: LogContext, chain: Chain, logletId: LogletId): Promise<FinalEnd> {
  const segment = chain.segments.find((one) => one.logletId === logletId);
  if (segment === undefined) return 'gone';
  if (segment.loss !== undefined && separateStripes(segment.nodeset) !== undefined) return 'gone';
  if (segment.end === undefined || !(await endIsFinal(ctx, chain, segment))) return 'notYet';
  return { end: segment.end };
}

/**
 * Makes the loglet's end final, or waits until `deadline` for another client to do so. A sequencer that left
 * an outcome unknown has stopped, so the log needs a reconfiguration in any case.
 */
async function awaitFinalEnd(
  ctx: LogContext,
  logletId: LogletId,
  options: { readonly deadline: number; readonly mayReconfigure: boolean },
): Promise<FinalEnd> {
  for (let tries = 0; ; tries += 1) {
    if (options.mayReconfigure && !(await tryReconfigure(ctx, logletId))) return 'notYet';
    // Try the known chain first. A client that has just reconfigured the log knows the end without another
    // request.
    const known = await finalEnd(ctx, await ctx.view.usable(), logletId);
    const found = known === 'notYet' ? await finalEnd(ctx, await ctx.view.refreshed(), logletId) : known;
    if (found !== 'notYet' || ctx.clock.now() >= options.deadline) return found;
    await pause(ctx, tries);
  }
}

/** Returns `false` if the reconfiguration failed permanently, so that waiting would not help. */
async function tryReconfigure(ctx: LogContext, suspect: LogletId): Promise<boolean> {
  try {
    await reconfigure(ctx, { suspect });
    return true;
  } catch (error) {
    if (!(error instanceof DrError)) throw error;
    return TRANSIENT.has(error.code);
  }
}

const TRANSIENT: ReadonlySet<string> = new Set([
  'E_METASTORE_UNAVAILABLE',
  'E_REPOSITORY_UNAVAILABLE',
  'E_UNREACHABLE',
  'E_UNSEALABLE',
  'E_NO_ADMISSIBLE_NODESET',
  'E_OUTCOME_UNKNOWN',
]);

/** Whether the loglet is still the one that takes appends, as far as this client knows. */
function isLast(chain: Chain, logletId: LogletId): boolean {
  return lastSegment(chain).logletId === logletId;
}
