import { attempt, DrError, ignorePortError, isPortError } from '../../../core/errors.ts';
import type { ServerId } from '../../../core/ids.ts';
import {
  type CopiesResult,
  type CopiesState,
  copiesOf,
  listLogsAtRisk,
  newSegments,
  type ThinLog,
  thinLogs,
  withoutNodes,
  withoutThin,
} from '../../../core/restate/copies.ts';
import {
  CHAINS,
  type Chains,
  type ExtendRequest,
  type Replication,
  toNodeId,
} from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { patchChains } from '../format/encode.ts';
import { assertTakesChains } from '../registers/extend.ts';
import { findStalled, observeCopies } from './copies.ts';

interface CopiesGoal {
  readonly replication: Replication;
  readonly partitions: readonly number[];
  readonly snapshots: boolean;
  /** The running nodes that must end up without copies. */
  readonly drain?: readonly { readonly id: ServerId }[];
}

/**
 * A large state takes a long time to copy. The cluster keeps working meanwhile, and finishes the copy by
 * itself if this timeout expires.
 */
const COPIES_MS = 5 * 60_000;
const POLL_MS = 250;
/** Trims are retried, because a node that has just become the controller accepts a trim and does nothing. */
const TRIMS = 5;
const CHANGE_AGAIN_MS = 1_000;

/**
 * Waits for Restate to make the copies. Restate does not re-replicate old records, so a replica that reads a
 * log can get stuck at a record that is gone. The replica restarts from a snapshot only once that record is
 * trimmed.
 */
export async function awaitCopies(
  context: RestateContext,
  plan: CopiesGoal,
): Promise<readonly CopiesResult[]> {
  const { cluster, clock } = context;
  const leaving = (plan.drain ?? []).map(({ id }) => ({ id: toNodeId(id) }));
  const count = (state: CopiesState) => plan.partitions.map((id) => copiesOf(state, id, plan.replication));
  const trims = new Map<number, number>();
  const covered = new Map<number, bigint>();
  let failed = new Map<number, string>();
  let pauseMs = POLL_MS;
  const observe = async () => {
    const state = withoutNodes(await observeCopies(context, { isPatient: false }), leaving);
    const thin = plan.snapshots ? thinLogs(state, covered) : [];
    const seemsDone = thin.length === 0 && count(state).every(({ isWhole }) => isWhole);
    // A replica that is listed as active may still be stalled.
    const copies = count(seemsDone ? { ...state, stalled: await findStalled(context, state) } : state);
    return { state, thin, copies, isDone: seemsDone && copies.every(({ isWhole }) => isWhole) };
  };
  const schedule = { forMs: COPIES_MS, everyMs: () => pauseMs };
  const { state, copies } = await pollUntil(clock, schedule, observe, async ({ state, thin, isDone }) => {
    if (isDone) return true;
    const moves = newSegments(state, plan.replication);
    failed = await extend(cluster, moves);
    const refused = thin.filter(({ logId }) => (trims.get(logId) ?? 0) >= TRIMS);
    await ignorePortError(() => dropFromChains(cluster, state.chains, refused));
    for (const { logId, end, archived } of thin) {
      if (archived + 1n >= end) {
        trims.set(logId, (trims.get(logId) ?? 0) + 1);
        await ignorePortError(() => cluster.trim(logId, archived));
      } else if (!isPortError(await attempt(() => cluster.snapshotPartition(logId, end - 1n)))) {
        covered.set(logId, end - 1n);
      }
    }
    pauseMs = thin.length + moves.length > 0 ? CHANGE_AGAIN_MS : POLL_MS;
    return false;
  });
  if (leaving.length > 0) assertDrained(state, copies);
  return copies.map((one) => ({
    ...one,
    problems: listOf(...one.problems, !one.isWhole && failed.get(one.partition)),
  }));
}

/** The next steps stop the nodes, so the run must not continue while they are still needed. */
function assertDrained(state: CopiesState, copies: readonly CopiesResult[]): void {
  const needed = new Set([
    ...listLogsAtRisk(state),
    ...copies.filter(({ isWhole }) => !isWhole).map(({ partition }) => partition),
  ]);
  if (needed.size === 0) return;
  throw new DrError('E_STILL_NEEDED', {
    message:
      `Partition ${[...needed].join(', ')} does not yet have all its copies on the remaining nodes. ` +
      'No node was stopped or removed.',
    hint: 'Run `vlog-dr assess`, and resume the run when the copies are complete.',
  });
}

/**
 * Restate's trim stops at the first segment that has too few log-servers left, and never reaches the later
 * ones. So we do its last step ourselves and drop the segments from the chain. Readers treat everything below
 * the first segment as trimmed.
 */
async function dropFromChains(
  cluster: RestateCluster,
  seen: Chains,
  thin: readonly ThinLog[],
): Promise<void> {
  const shorter = withoutThin(seen, thin);
  if (shorter.size === 0) return;
  await assertTakesChains(cluster);
  const current = await cluster.registers.get(CHAINS);
  if (current?.version !== seen.version) return;
  const version = current.version + 1;
  const bytes = patchChains(current.bytes, version, shorter);
  await cluster.registers.compareAndSet(CHAINS, current.version, { version, bytes });
}

/**
 * Extends the logs, and stops at the first failure because the metadata store may be down. Returns the reason
 * for each log that got no new segment.
 */
async function extend(
  cluster: RestateCluster,
  requests: readonly ExtendRequest[],
): Promise<Map<number, string>> {
  let done = 0;
  const failure = await attempt(async () => {
    if (requests.length > 0) await assertTakesChains(cluster);
    for (const request of requests) {
      await cluster.sealAndExtend(request);
      done += 1;
    }
  });
  if (!isPortError(failure)) return new Map();
  return new Map(
    requests.slice(done).map(({ logId }) => [logId, `It did not get a new segment (${failure.message}).`]),
  );
}
