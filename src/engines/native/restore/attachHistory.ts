import type { ArchiveRef } from '../../../core/archive.ts';
import type { Position } from '../../../core/ids.ts';
import { type Chain, extendChain, type Segment } from '../../../core/native/chain.ts';
import { toSegment } from '../../../core/native/descriptor.ts';
import type { LogContext } from '../../../log/client/context.ts';
import {
  chooseSuccessor,
  probeServers,
  provisionSuccessor,
} from '../../../log/client/reconfigure/provision.ts';

/**
 * Extends a restored log's first chain, before it is installed, so that the history is read from the repository and
 * a second loglet takes the appends. Both must be installed at once: a client that found only the first loglet would
 * seal it at the tail of its copies, which are still empty. A crash before the install leaves an orphan.
 */
export async function attachHistory(
  ctx: LogContext,
  first: Chain,
  end: Position,
  archive: ArchiveRef,
): Promise<Chain> {
  const live = await probeServers(ctx, first.clusterId);
  const chosen = chooseSuccessor(ctx, first, live, { request: {}, effect: 'The log does not exist yet.' });
  const next = await provisionSuccessor(ctx, first, end, { request: {}, first: chosen, stores: live.stores });
  const chain = extendChain(first, toSegment(next), next);
  const segments = chain.segments.map(
    (segment): Segment => (segment.index === 0 ? { ...segment, kind: 'archive', archive } : segment),
  );
  return { ...chain, generationStart: chain.version, segments };
}
