import type { Segment } from '../../core/chain.ts';
import type { Observation } from '../../core/evidence.ts';
import type { ServerId } from '../../core/ids.ts';
import { separateStripes } from '../../core/stripes.ts';

/**
 * Warns of segments that would permanently lose a copy of a stripe. A server holds at most one stripe of a segment, so
 * only a server that holds none of them can take over.
 */
export function describeStripesWithoutSpare(
  { servers, registers }: Observation,
  server: ServerId,
): string | undefined {
  const others = servers.flatMap(({ serverId, kind, answer }) =>
    serverId !== server && kind === undefined && answer.kind === 'answered' && !answer.status.retired
      ? answer.status.storeId
      : [],
  );
  const lacksSpare = ({ nodeset, copies = [] }: Segment): boolean => {
    const holders = [...nodeset, ...copies];
    const own = holders.find(({ serverId }) => serverId === server);
    if (own === undefined || separateStripes(nodeset) === undefined) return false;
    const isReplaced = copies.some((copy) => copy !== own && copy.stripe === own.stripe);
    return !isReplaced && others.every((store) => holders.some(({ storeId }) => storeId === store));
  };
  const [first, ...rest] = registers.flatMap(({ logId, chain }) =>
    chain.segments
      .filter((segment) => (segment.end ?? 0n) > chain.trimPoint && lacksSpare(segment))
      .map(({ index }) => `segment ${index} of log ${logId}`),
  );
  if (first === undefined) return undefined;
  const more = rest.length > 0 ? ` and of ${rest.length} more` : '';
  return `${server} holds a stripe of ${first}${more}. Every other reachable server already holds a stripe, so none can take over that copy. To keep the number of copies, first add a server and run \`vlog-dr repair --replace ${server} --apply\`.`;
}
