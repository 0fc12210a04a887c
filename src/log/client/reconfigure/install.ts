import {
  DrError,
  type Effect,
  isFailure,
  isPortError,
  NOTHING_WRITTEN,
  type PortError,
} from '../../../core/errors.ts';
import {
  type Chain,
  chainDigest,
  extendChain,
  identityOf,
  lastSegment,
  type Segment,
} from '../../../core/native/chain.ts';
import { type Descriptor, toSegment } from '../../../core/native/descriptor.ts';
import { compareMoments, sameGeneration } from '../../../core/native/generation.ts';
import { wrongRepository } from '../../../repository/native/snapshots/read.ts';
import { NoAccess } from '../../../repository/optionalAccess.ts';
import type { MetaStore } from '../../metaStore.ts';
import { metaStoreFailed } from '../chainView.ts';
import { type LogContext, type LogSnapshots, pause } from '../context.ts';
import { SEALED } from './provision.ts';

/** The outcome of an attempt to install a chain. `current` is the register's value afterwards. */
interface InstallOutcome {
  readonly installed: boolean;
  readonly current: Chain;
}

/** Step 3. Only the register decides which client won. */
export async function install(
  ctx: LogContext,
  chain: Chain,
  descriptor: Descriptor,
): Promise<InstallOutcome> {
  const next = extendChain(chain, toSegment(descriptor), descriptor);
  const settled = await replaceChain(ctx, { from: chain, to: next, effect: SEALED });
  if (settled.installed) return settled;
  // Another client may have extended our chain before we read it back. In that case our install succeeded.
  const ours = settled.current.segments.some((one: Segment) => one.logletId === descriptor.logletId);
  return { installed: ours, current: settled.current };
}

/**
 * Performs a compare-and-set and determines its outcome. If there is no response, it retries the same write
 * until it sees that the register has moved past `from` (`undefined` for an empty register). Treating the
 * loglet as an orphan after a timeout would be unsafe, because the delayed write could still install it.
 *
 * `effect` describes the state of the log if nothing could be written.
 */
export async function replaceChain(
  ctx: LogContext,
  { from, to, effect }: { from: Chain | undefined; to: Chain; effect: Effect },
): Promise<InstallOutcome> {
  const deadline = ctx.clock.now() + ctx.patience.installTimeoutMs;
  let mayBeWritten = false;
  for (let tries = 0; ; tries += 1) {
    const tried = await tryOnce(ctx.metaStore, from, to);
    if ('current' in tried) return settle(to, tried.current);
    if (isForGood(tried.error) && !mayBeWritten) throw metaStoreFailed(tried.error, effect);
    mayBeWritten ||= tried.error.failure === 'outcomeUnknown';
    if (ctx.clock.now() >= deadline)
      throw mayBeWritten ? unknown(to, tried.error) : metaStoreFailed(tried.error, effect);
    await pause(ctx, tries);
  }
}

async function tryOnce(
  metaStore: MetaStore,
  from: Chain | undefined,
  to: Chain,
): Promise<{ current: Chain | undefined } | { error: PortError }> {
  try {
    const outcome = await metaStore.compareAndSet(to.logId, from && identityOf(from), to);
    return { current: outcome.outcome === 'installed' ? to : outcome.current };
  } catch (error) {
    if (!isPortError(error)) throw error;
    return { error };
  }
}

/** Whether the error is permanent, so that retrying the same write cannot help. */
function isForGood(error: PortError): boolean {
  return error.failure === 'denied' || error.failure === 'corrupt';
}

function settle(to: Chain, current: Chain | undefined): InstallOutcome {
  if (current === undefined)
    throw new DrError('E_METASTORE_LOST', {
      message:
        `The register of log ${to.logId} is empty, ` +
        `although version ${to.version} was meant to replace an earlier version.`,
      effect: NOTHING_WRITTEN,
    });
  if (compareMoments(current, to) === 0 && chainDigest(current) === chainDigest(to))
    return { installed: true, current };
  if (compareMoments(current, to) >= 0) return { installed: false, current };
  throw new DrError('E_STALE_REGISTER', {
    message:
      `The register of log ${to.logId} went back to version ${current.version} while ` +
      `version ${to.version} was being installed.`,
    effect: NOTHING_WRITTEN,
  });
}

function unknown(to: Chain, cause: PortError): DrError {
  return new DrError('E_OUTCOME_UNKNOWN', {
    message:
      `The MetaStore did not confirm whether version ${to.version} of log ${to.logId} was ` +
      `installed (${cause.message}). Either way no entry is lost.`,
    hint: 'Run the command again when the MetaStore is reachable, to finish the operation.',
    cause,
  });
}

/**
 * Step 4. If the predecessor's rule requires a snapshot, the snapshot must be in the repository before the
 * activation. A recovery relies on this order: once it occupies the next version, it concludes that any
 * loglet missing from the repository was never active.
 */
export async function snapshotInstalled(
  ctx: LogContext,
  chain: Chain,
  repositoryId: string | undefined,
): Promise<void> {
  if (lastSegment(chain).snapshotRequired !== true) return await snapshotBestEffort(ctx, chain);
  const effect =
    `Version ${chain.version} is installed but not active, ` +
    'so the log accepts no appends until the repository is reachable.';
  await writeRequired(ctx, chain, repositoryId, effect);
}

/** Tries to write the snapshot, and warns if that fails. */
export async function snapshotBestEffort(ctx: LogContext, chain: Chain): Promise<void> {
  const { snapshots, policy } = ctx;
  if (snapshots === undefined) return;
  const { withoutWaiting = (run) => run() } = policy;
  try {
    await withoutWaiting(() => write(ctx, snapshots, chain));
  } catch (error) {
    if (!isFailure(error)) throw error;
    if (error instanceof NoAccess) return policy.onNoAccess?.(error);
    ctx.reporter.warn(
      `Version ${chain.version} of log ${ctx.logId} is not in the repository: ${error.message}. ` +
        'Run `vlog-dr backup`.',
    );
  }
}

/** Writes a required snapshot. `effect` describes the state of the log if the write fails. */
export async function writeRequired(
  ctx: LogContext,
  chain: Chain,
  repositoryId: string | undefined,
  effect: Effect,
): Promise<void> {
  if (ctx.snapshots === undefined)
    throw new DrError('E_REPOSITORY_UNAVAILABLE', {
      message:
        `Log ${ctx.logId} requires a snapshot of version ${chain.version}, ` +
        'but no repository is configured.',
      effect,
      hint: 'Configure the repository of this cluster.',
    });
  try {
    await write(ctx, ctx.snapshots, chain, () => assertRepository(ctx, repositoryId, effect));
  } catch (error) {
    if (!isPortError(error)) throw error;
    if (error instanceof NoAccess)
      throw new DrError(error.refusalCode, {
        message: `Log ${ctx.logId} has the snapshot mode \`required\`, but ${error.message}.`,
        effect,
        hint: "Reconfigure the log from a machine that has the repository's keys and credentials.",
        cause: error,
      });
    throw new DrError(error.failure === 'denied' ? 'E_DENIED' : 'E_REPOSITORY_UNAVAILABLE', {
      message:
        `The snapshot of version ${chain.version} of log ${ctx.logId} could not be ` +
        `written (${error.message}).`,
      effect,
      cause: error,
    });
  }
}

/**
 * Throws unless the configured repository is the expected one. A fence in one repository says nothing about
 * snapshots in another.
 */
async function assertRepository(
  ctx: LogContext,
  repositoryId: string | undefined,
  effect: Effect,
): Promise<void> {
  if (repositoryId === undefined || ctx.snapshots === undefined) return;
  const found = await ctx.snapshots.repositoryId();
  if (found === repositoryId) return;
  throw wrongRepository(ctx.snapshots.repository, { logId: ctx.logId, repositoryId, found }, effect);
}

/**
 * Writes the snapshot. A lower version that is no longer available is marked as a gap, so that no client can
 * act on it later.
 */
async function write(
  ctx: LogContext,
  snapshots: LogSnapshots,
  chain: Chain,
  guard?: () => Promise<void>,
): Promise<void> {
  const lower = (version: number) => fromHistory(ctx, chain, version);
  await snapshots.ensureSnapshot(chain, { lower, fillGaps: true, ...(guard && { guard }) });
}

async function fromHistory(ctx: LogContext, chain: Chain, version: number): Promise<Chain | undefined> {
  for await (const past of ctx.metaStore.history(ctx.logId)) {
    if (past.version === version && sameGeneration(past.generation, chain.generation)) return past;
  }
  return undefined;
}
