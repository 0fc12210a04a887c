import { DrError } from '../../../core/errors.ts';
import { type Chain, lastSegment, type Segment } from '../../../core/native/chain.ts';
import { type CloseRecord, toCloseRecord } from '../../../core/native/logletState.ts';
import { ignoreDamage } from '../../../repository/native/snapshots/damage.ts';
import { describeReplies } from '../../askAll.ts';
import { storesOf } from '../../loglets/kinds.ts';
import type { Copy } from '../../loglets/stores.ts';
import type { LogContext } from '../context.ts';
import { isKnownActive, showsActive } from '../finality.ts';
import { snapshotInstalled } from './install.ts';

/** The first half of step 5. Once a commit quorum has responded, every end before this loglet is final. */
async function activate(ctx: LogContext, chain: Chain): Promise<void> {
  const segment = lastSegment(chain);
  const answers = await storesOf(segment, ctx.logServers).activate(chain.generation, chain.version);
  if (!ctx.knownActive.has(segment.logletId) && !showsActive(segment, answers.copies))
    throw new DrError('E_UNREACHABLE', {
      message:
        `Loglet ${segment.logletId} of log ${ctx.logId} is installed, ` +
        `but could not be activated on a commit quorum: ${describeReplies(answers.replies)}. ` +
        'The log accepts no appends until it is activated; no entry was changed.',
      context: { logletId: segment.logletId },
    });
  ctx.knownActive.add(segment.logletId);
}

/**
 * Runs steps 4 and 5 (snapshot, activate, close) for the chain's last loglet, whichever client installed it.
 * Each step is idempotent, so the next client can finish a reconfiguration that was interrupted at any step.
 */
export async function completeLast(ctx: LogContext, chain: Chain): Promise<void> {
  const segment = lastSegment(chain);
  const answers = await storesOf(segment, ctx.logServers).states();
  if (!(await isKnownActive(ctx, segment, answers))) {
    const write = () => snapshotInstalled(ctx, chain, chain.snapshots.repositoryId);
    // An activation mark proves that a required snapshot was stored before it was damaged.
    const isMarked = answers.copies.some((copy) => copy.state.activatedAt !== undefined);
    await (isMarked ? ignoreDamage(write) : write());
    await activate(ctx, chain);
  } else if (answers.copies.some((copy) => copy.state.activatedAt === undefined)) {
    // A store that missed the activation refuses entries until it is activated too.
    await activate(ctx, chain);
  }
  await closeEnds(ctx, chain, await openEnds(ctx, chain));
}

/**
 * Like `completeLast`, for a loglet that this client has just installed and whose progress it therefore
 * knows. The earlier ends are looked up during the activation but recorded only after it, because a close
 * record certifies the activation.
 */
export async function completeOwn(ctx: LogContext, chain: Chain, predecessor: Chain): Promise<void> {
  const activated = async () => {
    await snapshotInstalled(ctx, chain, predecessor.snapshots.repositoryId);
    await activate(ctx, chain);
  };
  const [, ends] = await Promise.all([activated(), openEnds(ctx, chain)]);
  await closeEnds(ctx, chain, ends);
}

interface OpenEnd {
  readonly segment: Segment;
  readonly record: CloseRecord;
}

/**
 * The second half of step 5: writes a close record on every earlier segment that lacks one. It writes the
 * oldest first, so that a record on one segment certifies that all earlier records were written, and the next
 * client can detect a crash partway through.
 */
async function closeEnds(ctx: LogContext, chain: Chain, ends: readonly OpenEnd[]): Promise<void> {
  for (const { segment, record } of [...ends].reverse()) {
    const answers = await storesOf(segment, ctx.logServers).close(chain.generation, record);
    // Ignore `notProvisioned`, because a new disk has no copy on which to record the end.
    const refused = answers.replies.filter(
      (reply) => reply.kind === 'no' && reply.refusal.code !== 'notProvisioned',
    );
    if (refused.length > 0)
      ctx.reporter.warn(
        `The end of loglet ${segment.logletId} of log ${ctx.logId} was not recorded on every server: ` +
          `${describeReplies(refused)}.`,
      );
  }
}

/**
 * One round of requests usually suffices. It covers the last segment, its predecessor, and the segment before
 * that, which nearly always has its close record.
 */
const ASKED_AT_ONCE = 3;

/**
 * Finds the segments that still need a close record, newest first. The search goes back from the last
 * loglet's predecessor, and stops at the first segment that has its record on every reachable store.
 */
async function openEnds(ctx: LogContext, chain: Chain): Promise<OpenEnd[]> {
  const found: OpenEnd[] = [];
  const newestFirst = [...chain.segments].reverse();
  const observed = await Promise.all(newestFirst.slice(0, ASKED_AT_ONCE).map((one) => readCopies(ctx, one)));
  let [successor = []] = observed;
  for (const [index, segment] of newestFirst.entries()) {
    if (index === 0) continue;
    const copies = observed[index] ?? (await readCopies(ctx, segment));
    if (copies.length > 0 && copies.every((copy) => copy.state.close !== undefined)) break;
    const described = successor[0]?.state.descriptor;
    // The record needs a copy of the segment to be written to, and the successor's descriptor for its
    // content. If either is unavailable, a repair writes the record when the servers return.
    if (copies.length > 0 && described !== undefined)
      found.push({ segment, record: toCloseRecord(segment, described) });
    successor = copies;
  }
  return found;
}

async function readCopies(ctx: LogContext, segment: Segment): Promise<readonly Copy[]> {
  return (await storesOf(segment, ctx.logServers).states()).copies;
}
