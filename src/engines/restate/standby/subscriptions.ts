import { isFailure } from '../../../core/errors.ts';
import type { FoundSubscriptions } from '../../../core/restate/application/subscriptions.ts';
import type { StandbyCut, StandbyState } from '../../../core/restate/standby/standby.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { listSubscriptions } from '../format/subscriptions.ts';
import { planSubscriptions } from '../restore/kafkaOffsets.ts';
import type { Standby } from './context.ts';
import { loadServices } from './state.ts';

/**
 * Lists the Kafka subscriptions that a failover at this cut must pause. A failover must not depend on the
 * repository, so without it the offsets are left to be read from the promoted state.
 */
export async function findSubscriptions(
  { cluster, backups }: Standby,
  { source, cut }: { readonly source: StandbyState['source']; readonly cut: StandbyCut },
  readsArchive: boolean,
): Promise<FoundSubscriptions> {
  const registers = await loadServices(cluster);
  const schema = registers.get(SCHEMA);
  const stored = schema === undefined ? [] : listSubscriptions(schema.bytes);
  if (stored === undefined) return 'unreadable';
  if (stored.length === 0) return [];
  if (readsArchive)
    try {
      const archive = await new RecordArchive(backups.repository, BigInt(source.fingerprint)).open(
        source.history,
      );
      return (await planSubscriptions(registers, { archive }, cut)) ?? [];
    } catch (error) {
      if (!isFailure(error)) throw error;
    }
  return (await planSubscriptions(registers, { archive: undefined }, cut)) ?? [];
}
