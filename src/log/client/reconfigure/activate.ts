import { type Chain, lastSegment, type Segment } from '../../../core/chain.ts';
import { DrError } from '../../../core/errors.ts';
import { type CloseRecord, toCloseRecord } from '../../../core/logletState.ts';
import { describeReplies } from '../askAll.ts';
import type { LogContext } from '../context.ts';
import { isKnownActive, showsActive } from '../finality.ts';
import type { Copy } from '../loglets/loglet.ts';
import { openLoglet } from '../loglets/loglets.ts';
import { snapshotInstalled } from './install.ts';

/** Step 5, first half: from a commit quorum's answer on, every end before this loglet is final. */
async function activate(ctx: LogContext, chain: Chain): Promise<void> {
  const segment = lastSegment(chain);
  const answers = await openLoglet(segment, ctx.logServers).activate(chain.generation, chain.version);
  if (!ctx.knownActive.has(segment.logletId) && !showsActive(segment, answers.copies))
    throw new DrError('E_UNREACHABLE', {
      message: `Loglet ${segment.logletId} of log ${ctx.logId} is installed and could not be activated on a commit quorum: ${describeReplies(answers.replies)}. The log takes no appends until it is; no entry was changed.`,
      context: { logletId: segment.logletId },
    });
  ctx.knownActive.add(segment.logletId);
}

/**
 * Steps 4 and 5 for the chain's last loglet, whoever installed it: snapshot, activate, close. Each is idempotent, so
 * a reconfiguration that was left at any step is finished by whoever comes next.
 */
export async function completeLast(ctx: LogContext, chain: Chain): Promise<void> {
  const segment = lastSegment(chain);
  const answers = await openLoglet(segment, ctx.logServers).states();
  if (!(await isKnownActive(ctx, segment, answers))) {
    await snapshotInstalled(ctx, chain, chain.snapshots.repositoryId);
    await activate(ctx, chain);
  } else if (answers.copies.some((copy) => copy.state.activatedAt === undefined)) {
    // A store that slept through the activation refuses entries until it is told.
    await activate(ctx, chain);
  }
  await closeEnds(ctx, chain, await openEnds(ctx, chain));
}

/**
 * The same for a loglet that this client installed just now: how far it has come is known. The earlier ends are looked at
 * meanwhile and recorded afterwards: a close record certifies the activation.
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
 * Step 5, second half: the close record on every earlier segment without one. Oldest first, so that a record found
 * on a segment certifies that those before it were written too, and a crash in between is noticed by the next.
 */
async function closeEnds(ctx: LogContext, chain: Chain, ends: readonly OpenEnd[]): Promise<void> {
  for (const { segment, record } of [...ends].reverse()) {
    const answers = await openLoglet(segment, ctx.logServers).close(chain.generation, record);
    // A new disk has no copy, and no end to record.
    const refused = answers.replies.filter(
      (reply) => reply.kind === 'no' && reply.refusal.code !== 'notProvisioned',
    );
    if (refused.length > 0)
      ctx.reporter.warn(
        `The end of loglet ${segment.logletId} of log ${ctx.logId} was not recorded everywhere: ${describeReplies(refused)}.`,
      );
  }
}

/** The last, its predecessor, and the one that nearly always has its record: one round of questions answers it. */
const ASKED_AT_ONCE = 3;

/** From the last predecessor back to the first that has its record on every store that answers; nearest first. */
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
    // Without a copy of either there is nobody to tell, or nothing to say; a repair does it when servers return.
    if (copies.length > 0 && described !== undefined)
      found.push({ segment, record: toCloseRecord(segment, described) });
    successor = copies;
  }
  return found;
}

async function readCopies(ctx: LogContext, segment: Segment): Promise<readonly Copy[]> {
  return (await openLoglet(segment, ctx.logServers).states()).copies;
}
