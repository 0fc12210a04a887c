import { DrError, NOTHING_CHANGED } from '../../../core/errors.ts';
import type { LogletId, Position } from '../../../core/ids.ts';
import { type Chain, lastSegment } from '../../../core/native/chain.ts';
import type { Descriptor } from '../../../core/native/descriptor.ts';
import { storesOf } from '../../loglets/kinds.ts';
import type { LogContext } from '../context.ts';
import { dropOrphan } from '../orphans.ts';
import { recordLog } from '../recordLog.ts';
import { completeLast, completeOwn } from './activate.ts';
import { install } from './install.ts';
import { chooseSuccessor, provisionSuccessor, type SuccessorRequest } from './provision.ts';
import { prove, type SealOutcome, sealLast } from './seal.ts';
import { checkSiblings } from './siblings.ts';

/**
 * A reconfiguration (protocol §3): the last loglet is sealed, and a new one accepts appends. Any client may
 * start one, or finish another client's. If a client is killed after any step, the next one continues from
 * the durable state.
 *
 *   0. Check that the MetaStore is writable and that enough servers are reachable. This changes nothing.
 *   1. Seal the last loglet, infer its tail T, and repair the copies up to T. The next client would seal it
 *      again.
 *   2. Provision the descriptor on every store, with start T. A crash now leaves an orphan.
 *   3. Install the loglet by compare-and-set from version v to v + 1. The next client would continue at step
 *      4.
 *   4. Snapshot version v + 1, after all lower versions. The next client would not write the snapshot again.
 *   5. Activate the loglet on a commit quorum, and then close the earlier ones. A crash in between leaves
 *      their ends final but unrecorded.
 */
export interface ReconfigureRequest extends SuccessorRequest {
  /**
   * Reconfigure only if this loglet is still the last one. A client that suspects a loglet must not seal its
   * successor.
   */
  readonly suspect?: LogletId;
  /**
   * The caller is a recovery that has just ended the last loglet, with a proof or with the operator's
   * consent.
   */
  readonly isEndDecided?: boolean;
}

export interface Reconfiguration {
  /**
   * `superseded` means that another client's loglet won. This client completed that loglet, and added none of
   * its own to the chain.
   */
  readonly outcome: 'installed' | 'superseded';
  readonly chain: Chain;
  /** Present when this client sealed the predecessor. */
  readonly sealed?: Extract<SealOutcome, { sealed: 'yes' }>;
}

/**
 * A round is repeated only after a lost race against a trim, so each repeat means that another client made
 * progress.
 */
const MAX_ROUNDS = 16;

export async function reconfigure(ctx: LogContext, request: ReconfigureRequest): Promise<Reconfiguration> {
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    const chain = await ctx.view.fromRegister();
    if (request.suspect !== undefined && lastSegment(chain).logletId !== request.suspect)
      return superseded(ctx, chain);
    const [live, last] = await Promise.all([
      prove(ctx, chain),
      storesOf(lastSegment(chain), ctx.logServers).states(),
    ]);
    const first = chooseSuccessor(ctx, chain, live, { request, effect: NOTHING_CHANGED });
    const isEndDecided = request.isEndDecided === true;
    const [sealed, { stores, successor, unaware }] = await Promise.all([
      sealLast(ctx, chain),
      checkSiblings(ctx, { chain, reachable: live.stores, lastCopies: last.copies, isEndDecided }),
    ]);
    if (sealed.sealed === 'closed') {
      await assertNotOutdated(ctx, chain, sealed.successor);
      continue;
    }
    if (successor !== undefined) {
      await assertNotOutdated(ctx, chain, successor);
      continue;
    }
    const descriptor = await provisionSuccessor(ctx, chain, sealed.tail, { request, first, stores });
    const result = await installAndComplete(ctx, chain, descriptor, sealed);
    if (result === 'again') continue;
    const toTell = live.candidates.filter(({ serverId }) => unaware.includes(serverId));
    await recordLog(ctx.logServers, ctx.logId, toTell);
    return result;
  }
  throw new DrError('E_OUTCOME_UNKNOWN', {
    message:
      `The chain of log ${ctx.logId} kept changing during the reconfiguration, ` +
      'and this client installed nothing. No entry was changed.',
    hint: 'Run the command again.',
  });
}

/** Finishes whatever reconfiguration the register shows, without starting one. */
export async function complete(ctx: LogContext): Promise<Chain> {
  const chain = await ctx.view.fromRegister();
  await completeLast(ctx, chain);
  return chain;
}

async function installAndComplete(
  ctx: LogContext,
  chain: Chain,
  descriptor: Descriptor,
  sealed: Extract<SealOutcome, { sealed: 'yes' }>,
): Promise<Reconfiguration | 'again'> {
  const { installed, current } = await install(ctx, chain, descriptor);
  // The view learns the chain immediately. The activation does not wait for the cache write, because appends
  // are waiting for the activation.
  const learned = ctx.view.learn(current);
  if (installed) {
    const isLast = lastSegment(current).logletId === descriptor.logletId;
    const completed = isLast ? completeOwn(ctx, current, chain) : completeLast(ctx, current);
    await Promise.all([completed, learned]);
    return { outcome: 'installed', chain: current, sealed };
  }
  await learned;
  // A trim won the race for this version, so the last loglet is unchanged and has no successor yet. Our
  // loglet stays an orphan until another loglet is installed at its index.
  if (lastSegment(current).logletId === lastSegment(chain).logletId) return 'again';
  const adopted = await superseded(ctx, current);
  await dropOrphan(ctx, adopted.chain, { descriptor });
  return { ...adopted, sealed };
}

async function superseded(ctx: LogContext, chain: Chain): Promise<Reconfiguration> {
  await completeLast(ctx, chain);
  return { outcome: 'superseded', chain };
}

/**
 * A close record or an activation mark proves that the successor was installed, so a register that lacks it
 * is outdated.
 */
async function assertNotOutdated(ctx: LogContext, chain: Chain, successor: LogletId): Promise<void> {
  const again = await ctx.view.fromRegister();
  if (again.version !== chain.version) return;
  if (again.segments.some((segment) => segment.logletId === successor)) return;
  throw new DrError('E_STALE_REGISTER', {
    message:
      `Loglet ${lastSegment(chain).logletId} was succeeded by ${successor}, ` +
      `which is not in version ${again.version} of the register, so the register is out of date. ` +
      'The loglet was already sealed; nothing else was changed.',
    context: { logletId: lastSegment(chain).logletId, successor, registerVersion: again.version },
  });
}

/** Returns the start of a loglet's successor, or `undefined` if the chain has no successor yet. */
export function successorStart(chain: Chain, logletId: LogletId): Position | undefined {
  return chain.segments.find((segment) => segment.logletId === logletId)?.end;
}
