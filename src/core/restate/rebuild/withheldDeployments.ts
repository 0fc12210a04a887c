import { listOf } from '../../text.ts';
import { type FoundRegister, type FoundSet, newestCopy } from '../sets.ts';
import { SCHEMA, WITHHELD_SCHEMA } from '../values.ts';
import { asCopy, type RebuiltRegister } from './setEvidence.ts';

/**
 * Only running partitions can show whether the deployments of a backup are current, and they send calls to
 * whichever deployments the nodes have. A rebuild therefore stores those of a backup under another name, on which
 * no node acts, until it has compared them.
 */

/** Returns the deployments that must not receive calls yet, including any that an earlier rebuild has withheld. */
export function findWithheld(sets: readonly FoundSet[]): FoundRegister | undefined {
  const [newest, earlier] = [newestCopy(SCHEMA, sets), newestCopy(WITHHELD_SCHEMA, sets)];
  if (earlier !== undefined && earlier.value.version >= (newest?.value.version ?? 0)) return earlier;
  if (newest?.set.source === 'backup') return newest;
  return earlier?.set.source === 'store' ? earlier : undefined;
}

/** Deployments that the store or a running node already has stay in force. */
export function withholdDeployments(
  registers: readonly RebuiltRegister[],
  sets: readonly FoundSet[],
): RebuiltRegister[] {
  const withheld = findWithheld(sets);
  // Once nodes have joined, an etcd survivor counts as a store, although its deployments are the withheld ones.
  const isWithheldInStore = sets.some(
    ({ source, registers }) => source === 'store' && registers.has(WITHHELD_SCHEMA),
  );
  const inForce = sets.filter(
    ({ source, registers }) =>
      source === 'cache' || (source === 'store' && (!isWithheldInStore || registers.has(WITHHELD_SCHEMA))),
  );
  const live = newestCopy(SCHEMA, inForce);
  return registers
    .filter(({ key }) => key !== WITHHELD_SCHEMA && (key !== SCHEMA || withheld === undefined))
    .concat(withheld ? listOf(live && asCopy(SCHEMA, live), asCopy(WITHHELD_SCHEMA, withheld)) : []);
}

/** Returns the name under which the nodes will find a planned register. */
export function nameInForce(key: string): string {
  return key === WITHHELD_SCHEMA ? SCHEMA : key;
}

export function withholdsDeployments({
  registers,
}: {
  readonly registers: readonly { key: string }[];
}): boolean {
  return registers.some(({ key }) => key === WITHHELD_SCHEMA);
}
