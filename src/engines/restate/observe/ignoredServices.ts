import { ignorePortError } from '../../../core/errors.ts';
import {
  findAppliedVersion,
  type IgnoredRegister,
  SERVICE_KEYS,
} from '../../../core/restate/application/recoveredServices.ts';
import { FIRST_GUESS } from '../../../core/restate/sets.ts';
import { PARTITIONS, SCHEMA, WITHHELD_SCHEMA } from '../../../core/restate/values.ts';
import type { RestateCluster } from '../cluster.ts';
import { listPinnedToLostDeployments } from './invocations.ts';
import type { RestateObservation } from './observe.ts';

/** Lists the registers of a serving metadata store that the partitions ignore. */
export async function findIgnoredRegisters(
  cluster: RestateCluster,
  { store, evidence: { replicas = [] } }: RestateObservation,
): Promise<IgnoredRegister[]> {
  if (store.state !== 'serves') return [];
  const wasRebuilt = (store.registers.get(PARTITIONS)?.version ?? 0) >= FIRST_GUESS;
  const ignored: IgnoredRegister[] = [];
  for (const key of SERVICE_KEYS) {
    const applied = findAppliedVersion(replicas, key);
    const seen = store.registers.get(key)?.version ?? 0;
    const withheld = key === SCHEMA ? store.registers.get(WITHHELD_SCHEMA) : undefined;
    if (withheld !== undefined) {
      ignored.push({ key, stored: seen, applied: Math.max(applied, withheld.version), isWithheld: true });
    } else if (seen < applied) {
      // The register may have changed between the read of the store and the query of the partitions.
      const versions = await ignorePortError(() => cluster.registers.versions());
      const stored = versions?.get(key) ?? seen;
      if (stored < applied) ignored.push({ key, stored, applied });
    } else if (key === SCHEMA && wasRebuilt && mayHaveCaughtUp(seen, applied)) {
      const pinned = (await ignorePortError(() => listPinnedToLostDeployments(cluster))) ?? [];
      if (pinned.length > 0) ignored.push({ key, stored: seen, applied });
    }
  }
  return ignored;
}

/**
 * A register that began again at version 1 can reach exactly the partitions' version, with other contents. A
 * register that a recovery has raised cannot be in that state.
 */
export function mayHaveCaughtUp(stored: number, applied: number): boolean {
  return stored === applied && applied > 0 && applied < FIRST_GUESS;
}
