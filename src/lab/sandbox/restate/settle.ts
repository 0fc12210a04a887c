import { ignorePortError } from '../../../core/errors.ts';
import { listAnswered } from '../../../core/restate/evidence.ts';
import { CHAINS, type Chains } from '../../../core/restate/values.ts';
import type { RestateCluster } from '../../../engines/restate/cluster.ts';
import { decodeChains } from '../../../engines/restate/format/decode.ts';
import type { Clock } from '../../../system/ports.ts';

const POLL_MS = 200;
/** If the chains have not changed for this long, assume that they will not change any more. */
const STILL_MS = 20_000;

/** Reads the chains from the metadata store. */
export async function readChains({ registers }: RestateCluster): Promise<Chains> {
  const register = await registers.get(CHAINS);
  const decoded = register && decodeChains(register.bytes);
  if (decoded?.ok !== true) throw new Error(`no chains: ${decoded?.problem}`);
  return decoded.value;
}

/**
 * Moves each log's sequencer to the node that leads its partition. Restate would do this itself five seconds
 * later, but it might then seal a log while the metadata store is down and be unable to continue it. Calls
 * would stop for a reason other than the disaster.
 *
 * Resolves only when every node has learned of the last move, because a node that has not would refuse to
 * seal and would remember an older chain.
 */
export async function settle(cluster: RestateCluster, clock: Clock, signal?: AbortSignal): Promise<void> {
  let still = { version: 0, since: clock.now() };
  for (;;) {
    signal?.throwIfAborted();
    const [chains, partitions, nodes] = await Promise.all([
      readChains(cluster),
      cluster.partitions(),
      cluster.observe(),
    ]);
    const hasHeard = listAnswered(nodes).every(
      ({ ident }) => (ident.versions.get(CHAINS) ?? 0) >= chains.version,
    );
    const apart = [...chains.logs].flatMap(([logId, segments]) => {
      const last = segments.at(-1);
      const leader = partitions?.find(({ partitionId }) => partitionId === logId)?.leader;
      const isBeside = last?.kind === 'replicated' && last.sequencer.id === leader?.id;
      return isBeside ? [] : [{ logId, last, leader }];
    });
    if (chains.version !== still.version) still = { version: chains.version, since: clock.now() };
    if (hasHeard && (apart.length === 0 || clock.now() - still.since > STILL_MS)) return;
    // Move one log at a time, because all chains share one register. A failed move is retried in the next
    // round.
    for (const { logId, last, leader } of hasHeard ? apart : [])
      if (last?.kind === 'replicated' && leader !== undefined)
        await ignorePortError(() => cluster.sealAndExtend({ logId, ...last, sequencer: leader.id }));
    await clock.sleep(POLL_MS, signal);
  }
}

/**
 * Waits until every replica of every partition has applied its whole log. If no call is in flight, nothing
 * then remains to be applied.
 */
export async function awaitApplied(
  cluster: RestateCluster,
  clock: Clock,
  signal?: AbortSignal,
): Promise<void> {
  for (;;) {
    signal?.throwIfAborted();
    const [{ logs }, replicas = []] = await Promise.all([readChains(cluster), cluster.replicas()]);
    const tails = await Promise.all(
      [...logs.keys()].map(async (id) => [id, (await cluster.findTail(id)).lsn] as const),
    );
    const isBehind = ([id, lsn]: readonly [number, bigint]) =>
      replicas.some((one) => one.partitionId === id && one.appliedLsn < lsn - 1n);
    if (!tails.some(isBehind)) return;
    await clock.sleep(POLL_MS, signal);
  }
}
