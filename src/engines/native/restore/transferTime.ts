import { smallest, sumBy } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { ServerId } from '../../../core/ids.ts';
import { MIB } from '../../../core/quantities.ts';
import type { LogServer } from '../../../log/logServer.ts';
import { entryBytes } from '../../../repository/native/data/dataObject.ts';
import { listNeeds } from '../../../repository/native/resolve/needs.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Clock } from '../../../system/ports.ts';
import type { Cluster } from '../cluster.ts';
import type { SizedLog } from './copyProgress.ts';
import type { OpenCut } from './openCut.ts';

/** A smaller copy is quick on any link. */
const LEAST_BYTES = MIB;
/** If the link carries the copies of this many bytes without compression, the CPU is the limit. */
const FAST_BYTES_PER_MS = 15_000;
/** A smaller copy would gain less than the test uploads cost. */
const WORTH_TIMING_BYTES = 32 * MIB;
const SAMPLED = { logs: 16, atATime: 4, entries: 4_096 };
/** The requests grow until one takes long enough to be timed. The earlier ones also widen TCP's window. */
const PADDING_BYTES = [60_000, 250_000, 500_000, 500_000];
const TIMED_MS = 300;

/**
 * Estimates how long the link to these servers needs for the copies of these logs, from a test upload and from how
 * well one object of each large log compresses. Returns `undefined` if the copy is small, if the link is fast, or if
 * a measurement fails. Changes nothing.
 */
export async function estimateTransferMs(
  { logServers, policy, clock }: Cluster,
  cut: OpenCut,
  { logs, servers }: { readonly logs: readonly SizedLog[]; readonly servers: readonly ServerId[] },
): Promise<number | undefined> {
  const bytes = sumBy(logs, (log) => log.bytes);
  const server = servers.map((id) => logServers.get(id)).find((one) => one?.sendPadding);
  if (bytes < LEAST_BYTES || server === undefined) return undefined;
  const measure = async (): Promise<number | undefined> => {
    const msPerByte = (await timeUpload(server, clock)) * Math.min(policy.nodesetSize, servers.length);
    if (msPerByte * FAST_BYTES_PER_MS < 1) return undefined;
    const largest = logs.toSorted((a, b) => b.bytes - a.bytes).slice(0, SAMPLED.logs);
    const weigh = async (log: SizedLog) => log.bytes * (await measureShare(server, cut, log));
    const sent = await TaskPool.each(largest, SAMPLED.atATime, weigh);
    const share = sumBy(sent, (one) => one) / sumBy(largest, (log) => log.bytes);
    return Math.round(bytes * share * msPerByte);
  };
  return await ignorePortError(measure, 'unavailable', 'outcomeUnknown', 'denied', 'corrupt', 'notFound');
}

/** Whether a large copy reaches all servers faster without compression. They are timed together, as they share the link. */
export async function isLinkFast(
  { logServers, clock }: Pick<Cluster, 'logServers' | 'clock'>,
  logs: readonly SizedLog[],
): Promise<boolean> {
  if (sumBy(logs, ({ bytes }) => bytes) < WORTH_TIMING_BYTES) return false;
  const servers = [...logServers.values()].filter(({ sendPadding }) => sendPadding !== undefined);
  const timed = await Promise.all(servers.map((server) => ignorePortError(() => timeUpload(server, clock))));
  const times = timed.filter((msPerByte) => msPerByte !== undefined);
  return times.length > 0 && times.every((msPerByte) => msPerByte * FAST_BYTES_PER_MS < 1);
}

/** Returns the milliseconds for each byte, without the round trip. */
async function timeUpload(server: LogServer, clock: Clock): Promise<number> {
  const time = async (bytes: number): Promise<number> => {
    const startedAt = clock.now();
    await server.sendPadding?.(bytes);
    return clock.now() - startedAt;
  };
  const roundTripMs = Math.min(await time(0), await time(0));
  let msPerByte = 0;
  for (const bytes of PADDING_BYTES) {
    const tookMs = Math.max(0, (await time(bytes)) - roundTripMs);
    msPerByte = tookMs / bytes;
    if (tookMs >= TIMED_MS) break;
  }
  return msPerByte;
}

/** Returns the bytes that are sent for each byte of one of the log's objects. */
async function measureShare(
  server: LogServer,
  { point, resolver }: OpenCut,
  { logId }: SizedLog,
): Promise<number> {
  for (const need of point.logs.filter((log) => log.logId === logId).flatMap(listNeeds)) {
    const { pieces } = await resolver.resolve(need);
    const piece = pieces[pieces.length >> 1];
    if (piece === undefined) continue;
    const to = smallest(piece.to, piece.from + BigInt(SAMPLED.entries));
    const sample = [...(await resolver.read(need, { ...piece, to }))];
    const sent = await server.measureRepair?.(sample);
    return sent === undefined ? 1 : sent / sumBy(sample, entryBytes);
  }
  return 1;
}
