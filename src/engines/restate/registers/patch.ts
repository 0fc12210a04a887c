import { ignorePortError, isPortError, PortError } from '../../../core/errors.ts';
import { hold } from '../../../core/restate/nodes/inspection.ts';
import { CHAINS, EPOCH_PREFIX } from '../../../core/restate/values.ts';
import { retry } from '../../../system/retry.ts';
import type { RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { decodeChains, requireDecoded } from '../format/decode.ts';
import { patchChains, patchFreeze } from '../format/encode.ts';

/** How long a change is retried. The nodes write to the same registers, and may be electing a leader. */
export const RETRYING = { forMs: 60_000, everyMs: 250 };

export async function patchRegister(
  { cluster, clock }: RestateContext,
  key: string,
  change: (bytes: Uint8Array, version: number) => Uint8Array,
  lowestVersion = 0,
): Promise<void> {
  const { registers } = cluster;
  await retry(clock, RETRYING, async () => {
    const current = await registers.get(key);
    if (current !== undefined) {
      const version = Math.max(current.version + 1, lowestVersion);
      const bytes = change(current.bytes, version);
      const put = await registers.compareAndSet(key, current.version, { version, bytes });
      if (put.outcome === 'installed') return;
    }
    throw new PortError('conflict', {
      subject: `restate ${key}`,
      message: 'it is missing, or nodes keep changing it',
    });
  });
}

export async function holdLogs(context: RestateContext, logIds: readonly number[]): Promise<void> {
  await patchRegister(context, CHAINS, (bytes, version) => {
    const chains = requireDecoded(CHAINS, decodeChains(bytes));
    const held = [...chains.logs].filter(([logId]) => logIds.includes(logId));
    return patchChains(bytes, version, new Map(held.map(([logId, segments]) => [logId, hold(segments)])));
  });
}

/**
 * A partition whose election is frozen would never get a leader, so a recovery lifts the freeze and puts it
 * back at the end.
 */
export async function freezeElections(
  context: RestateContext,
  frozen: readonly { readonly partitionId: number; readonly reason: string }[],
): Promise<void> {
  for (const { partitionId, reason } of frozen)
    await patchRegister(context, `${EPOCH_PREFIX}${partitionId}`, (bytes, version) =>
      patchFreeze(bytes, version, reason),
    );
  await rereadEpochs(context.cluster);
}

/** A failure only costs time, because the controller also reads the epochs by itself. */
export async function rereadEpochs(cluster: RestateCluster): Promise<void> {
  await ignorePortError(() => cluster.rereadEpochs());
}

export function mayPassWhileFilling(error: unknown): boolean {
  return isPortError(error, 'unavailable', 'outcomeUnknown');
}
