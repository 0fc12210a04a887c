import { attempt, isPortError } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import type { PartitionAnswer } from '../../../core/restate/evidence.ts';
import { isLeaderKnown } from '../../../core/restate/rebuild/rebuildPartitions.ts';
import {
  chainsVersion,
  type LogTail,
  type RestateLogResult,
} from '../../../core/restate/rebuild/rebuildPlan.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';
import { extendHalfSealed } from '../registers/extend.ts';
import type { SavedSet } from '../registers/fill.ts';

/** Allows time for a sealed log's leader to extend it, and for a node to read the log before it can lead. */
export const TAIL_MS = 120_000;

/**
 * If no leader extends the log within this time, we do. A leader that began while the store was down may have
 * given up.
 */
const LEADERS_TURN_MS = 15_000;

/** Nodes gossip about leaders ten times a second. The extra time allows for an election in progress. */
const GOSSIP = { forMs: 10_000, everyMs: 250 };

/**
 * Waits until the nodes know the leader of each of these partitions. Returns the partitions whose leader is
 * still unknown.
 */
export async function awaitHeard(
  { cluster, clock }: RestateContext,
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
  context: RestateContext,
  { logId }: { readonly logId: LogId },
  patienceMs = TAIL_MS,
): Promise<LogTail> {
  const { clock } = context;
  let ourTurn = clock.now() + LEADERS_TURN_MS;
  let refused = '';
  const read = async (): Promise<{ tail: LogTail; isFinal?: boolean }> => {
    try {
      const { state, lsn } = await context.cluster.findTail(Number(logId));
      const answer = state === 'open' ? await askPartition(context, Number(logId)) : undefined;
      if (answer?.state === 'yes') return { tail: { logId, tail: lsn, writable: true }, isFinal: true };
      const why =
        answer === undefined ? { detail: `sealed at ${lsn}${refused}` } : describeOpen(logId, lsn, answer);
      // If the admin API is unreachable, waiting longer would not help.
      if (answer?.state === 'unknown' && answer.reason !== 'replicasUnknown' && clock.now() > ourTurn)
        return { tail: { logId, tail: lsn, writable: false, ...why }, isFinal: true };
      if (state === 'sealed' && clock.now() > ourTurn) {
        ourTurn = clock.now() + LEADERS_TURN_MS;
        refused = await extensionRefused(context, Number(logId));
      }
      return { tail: { logId, writable: false, ...why } };
    } catch (error) {
      if (!isPortError(error)) throw error;
      const detail = `its tail could not be found: ${error.message}`;
      return { tail: { logId, writable: false, isUnknown: true, detail } };
    }
  };
  const schedule = { forMs: patienceMs, everyMs: TRY_AGAIN_MS };
  return (await pollUntil(clock, schedule, read, ({ isFinal = false }) => isFinal)).tail;
}

function describeOpen(
  logId: LogId,
  lsn: bigint,
  { state, detail }: PartitionAnswer,
): Pick<LogTail, 'detail' | 'isUnknown'> {
  const open = `open at ${lsn}, but partition ${logId}`;
  return state === 'no'
    ? { detail: `${open} does not answer calls: ${detail}` }
    : { isUnknown: true, detail: `${open} could not be called: ${detail}` };
}

/**
 * Describes a log that was not found writable. `refusal` is the caller's wording for a log or partition that
 * is known not to work, and is used only if there is evidence for it.
 */
export function describeUnconfirmed(
  { isUnknown, detail = 'no answer' }: Pick<LogTail, 'detail' | 'isUnknown'>,
  refusal: string,
): string {
  return `${isUnknown ? 'COULD NOT BE CHECKED, and may be working' : refusal} (${detail})`;
}

/** Tries to extend the log. Returns the reason if that failed, and an empty string otherwise. */
async function extensionRefused({ cluster }: RestateContext, logId: number): Promise<string> {
  const error = await attempt(() => extendHalfSealed(cluster, logId));
  return isPortError(error) ? `, and a new segment could not be created (${error.message})` : '';
}

/**
 * A partition has the same id as its log. A partition without a leader is not called, because the call would
 * wait for one.
 */
async function askPartition({ cluster }: RestateContext, partitionId: number): Promise<PartitionAnswer> {
  const replicas = await cluster.replicas();
  // The query fails while any node is starting, so it is worth repeating.
  if (replicas === undefined)
    return { state: 'unknown', reason: 'replicasUnknown', detail: 'no node reports its replicas' };
  if (!replicas.some((one) => one.partitionId === partitionId && one.leads && one.replay === 'active'))
    return { state: 'no', detail: 'it has no active leader' };
  return await cluster.answers(partitionId);
}

const TRY_AGAIN_MS = 250;

/**
 * Returns each log's tail as the cluster itself finds it now. `writable` means that the log is open and that
 * its partition answers a call. A listed leader is not enough: a leader with an outdated epoch is active and
 * writes, but its partition skips its records.
 */
export async function findTails(input: SavedSet, patienceMs: number): Promise<RestateLogResult[]> {
  const version = chainsVersion(input.plan);
  const results = await Promise.all(
    input.plan.logs.map(async ({ logId, verdict, segments }) => ({
      ...(await findTail(input, { logId }, patienceMs)),
      verdict,
      version,
      segments: segments.length,
    })),
  );
  const answering = results.flatMap(({ logId, writable }) => (writable ? [Number(logId)] : []));
  const unheard = await awaitHeard(input, answering);
  return results.map((result) => {
    const detail = `the nodes do not know the leader of partition ${result.logId}`;
    return unheard.includes(Number(result.logId)) ? { ...result, writable: false, detail } : result;
  });
}
