import { z } from 'zod';
import { type Frozen, logIdSchema, positionSchema } from '../../core/codec/common.ts';
import { attempt, isPortError } from '../../core/errors.ts';
import type { LogId } from '../../core/ids.ts';
import type { PartitionAnswer } from '../../core/restate/evidence.ts';
import { isLeaderKnown } from '../../core/restate/rebuildPartitions.ts';
import { pollUntil } from '../../system/retry.ts';
import { extendHalfSealed } from './extend.ts';
import type { RestateContext, RestateDeps } from './observe.ts';

/** Allows time for a sealed log's leader to extend it, and for a node to read the log before it can lead. */
export const TAIL_MS = 120_000;

/**
 * If no leader extends the log within this time, we do. A leader that began while the store was down may have given up.
 */
const LEADERS_TURN_MS = 15_000;

/** Nodes gossip about leaders ten times a second. The extra time allows for an election in progress. */
const GOSSIP = { forMs: 10_000, everyMs: 250 };

/**
 * Waits until the nodes know the leader of each of these partitions. Returns the partitions whose leader is still
 * unknown.
 */
export async function awaitHeard(
  { deps: { cluster }, clock }: RestateContext,
  partitionIds: readonly number[],
): Promise<readonly number[]> {
  let unheard = partitionIds;
  await pollUntil(clock, GOSSIP, async () => {
    const [partitions = [], replicas = []] = await Promise.all([cluster.partitions(), cluster.replicas()]);
    unheard = unheard.filter((id) => !isLeaderKnown(id, { partitions, replicas }));
    return unheard.length === 0;
  });
  return unheard;
}

/** Waits until one log is writable or the time is up, and returns its tail. */
export async function findTail(
  { deps, clock }: RestateContext,
  { logId }: { readonly logId: LogId },
  patienceMs = TAIL_MS,
): Promise<LogTail> {
  const deadline = clock.now() + patienceMs;
  let ourTurn = clock.now() + LEADERS_TURN_MS;
  const base = { logId };
  let refused = '';
  for (;;) {
    let detail: string | undefined;
    try {
      const { state, lsn } = await deps.cluster.findTail(Number(logId));
      const answer = state === 'open' ? await askPartition(deps, Number(logId)) : undefined;
      if (answer?.state === 'yes') return { ...base, tail: lsn, writable: true };
      detail =
        answer === undefined
          ? `sealed at ${lsn}${refused}`
          : `open at ${lsn}, but partition ${logId} ${answer.state === 'no' ? 'does not answer calls' : 'could not be called'}: ${answer.detail}`;
      // If the admin API is unreachable, waiting longer would not help.
      if (answer?.state === 'unknown' && clock.now() > ourTurn)
        return { ...base, tail: lsn, writable: false, detail };
      if (state === 'sealed' && clock.now() > ourTurn) {
        ourTurn = clock.now() + LEADERS_TURN_MS;
        refused = await extensionRefused(deps, Number(logId));
      }
    } catch (error) {
      if (!isPortError(error)) throw error;
      detail = error.message;
    }
    if (clock.now() > deadline) return { ...base, writable: false, detail };
    await clock.sleep(TRY_AGAIN_MS);
  }
}

/** Tries to extend the log. Returns the reason if that failed, and an empty string otherwise. */
async function extensionRefused({ cluster }: RestateDeps, logId: number): Promise<string> {
  const error = await attempt(() => extendHalfSealed(cluster, logId));
  return isPortError(error) ? `, and a new segment could not be created (${error.message})` : '';
}

/**
 * A partition has the same id as its log. A partition without a leader is not called, because the call would wait for
 * one.
 */
async function askPartition({ cluster }: RestateDeps, partitionId: number): Promise<PartitionAnswer> {
  const replicas = (await cluster.replicas()) ?? [];
  if (!replicas.some((one) => one.partitionId === partitionId && one.leads && one.replay === 'active'))
    return { state: 'no', detail: 'it has no active leader' };
  return await cluster.answers(partitionId);
}

export const logTailSchema = z.object({
  logId: logIdSchema,
  tail: positionSchema.exactOptional(),
  writable: z.boolean(),
  detail: z.string().exactOptional(),
});

export type LogTail = Frozen<z.infer<typeof logTailSchema>>;

const TRY_AGAIN_MS = 250;
