import { ignorePortError } from '../../../core/errors.ts';
import { CHAINS, type Chains } from '../../../core/restate/values.ts';
import type { RestateCluster } from '../../../engines/restate/Cluster.ts';
import { decodeChains } from '../../../engines/restate/format/decode.ts';
import type { Clock } from '../../../system/ports.ts';

const POLL_MS = 200;
/** Where nothing moved for so long nothing will. */
const STILL_MS = 20_000;

/** The chains as the store has them. */
export async function readChains({ registers }: RestateCluster): Promise<Chains> {
  const register = await registers.get(CHAINS);
  const decoded = register && decodeChains(register.bytes);
  if (decoded?.ok !== true) throw new Error(`no chains: ${decoded?.problem}`);
  return decoded.value;
}

/**
 * Puts each log's sequencer where its partition is led, as Restate does by itself five seconds later. Left to it, it may seal a log for
 * that when the store is gone, and cannot go on: then calls stop, and not by the disaster's doing. Resolves when every node has
 * heard of the last move, too: one that has not refuses to seal, and would remember an older chain.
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
    const hasHeard = nodes.every(
      ({ answer }) =>
        answer.kind !== 'answered' || (answer.ident.versions.get(CHAINS) ?? 0) >= chains.version,
    );
    const apart = [...chains.logs].flatMap(([logId, segments]) => {
      const last = segments.at(-1);
      const leader = partitions?.find(({ partitionId }) => partitionId === logId)?.leader;
      const isBeside = last?.kind === 'replicated' && last.sequencer.id === leader?.id;
      return isBeside ? [] : [{ logId, last, leader }];
    });
    if (chains.version !== still.version) still = { version: chains.version, since: clock.now() };
    if (hasHeard && (apart.length === 0 || clock.now() - still.since > STILL_MS)) return;
    // One after the other: all chains are one register. A move that fails is tried again in the next round.
    for (const { logId, last, leader } of hasHeard ? apart : [])
      if (last?.kind === 'replicated' && leader !== undefined)
        await ignorePortError(() => cluster.sealAndExtend({ logId, ...last, sequencer: leader.id }));
    await clock.sleep(POLL_MS, signal);
  }
}

/** Each partition has applied all of its log wherever it is kept; with no call under way, nothing is left to be. */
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
