import { randomBytes } from 'node:crypto';
import { isPortError, messageOf } from '../../../core/errors.ts';
import { formatInvocationId } from '../../../core/restate/application/invocationId.ts';
import type { PartitionAnswer } from '../../../core/restate/evidence.ts';
import { inBrackets } from '../../../log/client/reconfigure/provision.ts';
import { systemClock } from '../../../system/machine.ts';
import { errorCodes, NOT_SENT, tlsFailure } from '../../../system/network.ts';
import { pollUntil } from '../../../system/retry.ts';
import { describeUnusable, usableAdmins } from '../client/adminApi.ts';
import type { Dialer } from '../client/dialer.ts';
import type { askTables } from '../client/sql.ts';
import type { AdminStatus } from '../cluster.ts';

/**
 * A node under load, or a partition that is changing its leader, is retried before it counts as unresponsive.
 */
const RETRYING = { attempts: 3, everyMs: 1_000 };

/** The information needed to call a partition. It is shared by all partitions. */
export interface ClientView {
  readonly dialer: Dialer;
  /** The rows of the `partitions` table; `undefined` if no node returns it. */
  readonly partitions: Awaited<ReturnType<typeof askTables>>;
  readonly admins: readonly AdminStatus[];
}

/**
 * Tests whether a partition serves its clients, by asking it to kill an invocation that never existed. The
 * leader writes a record for the request and applies it before it replies "not found". The tables are not
 * enough: a leader whose own records are ignored is still listed as active, and still applies its log.
 */
export async function askAsClient(
  { dialer, partitions, admins }: ClientView,
  { partitionId, timeoutMs }: { partitionId: number; timeoutMs: number },
): Promise<PartitionAnswer> {
  if (partitions === undefined) return { state: 'unknown', detail: 'no node reports the partitions' };
  const row = partitions.find((one) => Number(one.partition_id) === partitionId);
  if (row === undefined) return { state: 'no', detail: 'no node knows the partition' };
  if (typeof row.start_key !== 'bigint')
    return {
      state: 'unknown',
      detail: 'this version of Restate does not report the key range of the partition',
    };
  const path = `/invocations/${formatInvocationId(row.start_key, randomUnique())}/kill`;
  const usable = usableAdmins(admins);
  if (usable.length === 0) return { state: 'unknown', detail: describeUnusable(admins) };
  let last: PartitionAnswer = { state: 'unknown', detail: 'no node with the admin role answers' };
  const ask = async (): Promise<PartitionAnswer> => {
    for (const admin of usable) {
      const answer = await askAt(dialer, admin, path, timeoutMs);
      if (answer === undefined) continue;
      last = answer;
      break;
    }
    return last;
  };
  return await pollUntil(systemClock, RETRYING, ask, ({ state }) => state !== 'no');
}

const UNREACHABLE = [...NOT_SENT, 'ECONNRESET', 'UND_ERR_SOCKET'];

/** Returns `undefined` if this node is unreachable, so that the caller can try another one. */
async function askAt(
  dialer: Dialer,
  admin: string,
  path: string,
  timeoutMs: number,
): Promise<PartitionAnswer | undefined> {
  try {
    const { status, text } = await dialer.request(admin, { method: 'PATCH', path, timeoutMs });
    if (status < 300 || (status === 404 && text.includes('inv_'))) return { state: 'yes' };
    // A proxy's error page, or a status that Restate is not known to send, says nothing about the partition.
    const message = /"message":"([^"]*)"/.exec(text)?.[1];
    if (status >= 500 && status <= 504 && message !== undefined)
      return { state: 'no', wasCalled: true, detail: message };
    return {
      state: 'unknown',
      detail: `the admin API returned status ${status} for a client call${inBrackets(message ?? '')}`,
    };
  } catch (error) {
    if (isPortError(error) || errorCodes(error).some((code) => UNREACHABLE.includes(code))) return undefined;
    if (tlsFailure(errorCodes(error)) !== undefined) return { state: 'unknown', detail: messageOf(error) };
    return { state: 'no', wasCalled: true, detail: `calls time out after ${timeoutMs} ms` };
  }
}

function randomUnique(): bigint {
  return BigInt(`0x${randomBytes(16).toString('hex')}`);
}
