import type { Span } from '../../../core/archive.ts';
import { grouped } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { Segment } from '../../../core/native/chain.ts';
import { separateStripes } from '../../../core/native/stripes.ts';
import type { Servers } from '../../../log/loglets/stores.ts';
import type { LogletRange, LogServer } from '../../../log/logServer.ts';
import { withMethods } from '../../../system/ports.ts';

/** Committed positions that a round is about to read. */
export interface PlannedRead extends Span {
  readonly segment: Segment;
}

/**
 * Fetches the new entries of many logs with one request to each server, and returns servers that answer those
 * reads from memory. Any other read still goes to its server, so a failed prefetch costs only time.
 */
export async function prefetch(servers: Servers, reads: readonly PlannedRead[]): Promise<Servers> {
  const whole = reads.filter(({ segment }) => separateStripes(segment.nodeset) === undefined);
  // A read tries the members in this order.
  const byServer = grouped(
    whole,
    ({ segment }) => segment.nodeset.find(({ serverId }) => servers.has(serverId))?.serverId,
  );
  const loading = [...servers].map(async ([serverId, server]) => {
    const ranges = (byServer.get(serverId) ?? []).map(({ segment: { logletId }, from, to }) => ({
      logletId,
      from,
      to,
    }));
    return [serverId, ranges.length > 1 ? await withRanges(server, ranges) : server] as const;
  });
  return new Map(await Promise.all(loading));
}

async function withRanges(server: LogServer, ranges: readonly LogletRange[]): Promise<LogServer> {
  const replies = await ignorePortError(async () => await server.readMany?.(ranges));
  const fetched = new Map(ranges.map((range, index) => [toKey(range), replies?.[index]]));
  return withMethods(server, {
    read: async (request) => {
      const value = fetched.get(toKey(request));
      return value?.entries.length ? { ok: true, value } : await server.read(request);
    },
  });
}

function toKey({ logletId, from, to }: LogletRange): string {
  return `${logletId} ${from} ${to}`;
}
