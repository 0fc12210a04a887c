import { shellText } from '../../commandLine.ts';
import type { OfflineMarker } from '../evidence.ts';
import { type ClusterNode, toServerId } from '../values.ts';

/**
 * Whether a directory holds the log-store of this node. Restate writes the id only when the node first joins,
 * and never into the empty log-store of a node that has lost its data. An older copy of the directory has the
 * id too.
 */
export function isLogStoreOf(marker: OfflineMarker, id: number, fingerprint: bigint | undefined): boolean {
  return marker.nodeId === id && (marker.fingerprint ?? fingerprint) === fingerprint;
}

/**
 * Returns the reason why a node must not be set from `data-loss` to `read-write`, if there is one. A node in
 * that state counts towards proving that a record was never stored, so a node without its records could cut a
 * log short. `marker` is a sentence if the directory could not be read.
 */
export function objectToReadmission(
  { id, name }: Pick<ClusterNode, 'id' | 'name'>,
  marker: OfflineMarker | string,
  fingerprint: bigint,
): string | undefined {
  const own = toServerId(id);
  if (typeof marker === 'string')
    return (
      `The directory of ${name} cannot be checked: ${marker} Run this command on the host of ${name}, ` +
      'or set `processControl.automatic`. If you are sure that it is the directory that the node last ran with, ' +
      `run \`restatectl nodes set-storage-state --nodes ${shellText([own])} --storage-state read-write --force\`, ` +
      'and start the node.'
    );
  if (isLogStoreOf(marker, id, fingerprint)) return undefined;
  return (
    `The directory of ${name} does not hold the log-store of ${own} of this cluster. ` +
    `Put the node's own data back, or give it up with \`--rejoin ${shellText([name])}\`.`
  );
}
