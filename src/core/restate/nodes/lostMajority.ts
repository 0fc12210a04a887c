import { listed, momentText } from '../../text.ts';
import { fMajority, membersOf, showsExistence } from '../logs/loglets.ts';
import type { RebuiltSet } from '../rebuild/rebuildSet.ts';
import { nodeIdAt, type SetEvidence } from '../rebuild/setEvidence.ts';
import type { SurvivingLog, Survivors } from '../restore/survivingRecords.ts';
import { toServerId } from '../values.ts';

/** So many log-servers are missing that they may hold the only copies of acknowledged records. */
export interface LostMajority {
  /** The names of those log-servers. Each is unreachable, or has returned with an empty disk. */
  readonly missing: readonly string[];
  /**
   * The latest moment of the archive. It is present only if the archive is current, which means that the
   * surviving nodes hold hardly any work that a restore could not use. A restore is then the better recovery.
   */
  readonly archivedUntil?: number;
  /** The records that the survivors hold beyond the archive. Absent if they could not be examined. */
  readonly records?: { readonly survivors: Survivors; readonly logs: readonly SurvivingLog[] };
}

/**
 * Returns the names of the missing log-servers if some log cannot be sealed without them. The list is empty if
 * every log can, and also if no log-server survives.
 */
export function listMissingMajority({ nodes, logs }: RebuiltSet, evidence: SetEvidence): string[] {
  const { observed, stored, signsOfLife = [] } = evidence;
  // A node that waits for the metadata store survives if it has a loglet, or if it could not be asked for one.
  const answering = observed
    .filter(
      ({ address, ident }) => ident && (ident.node || stored.get(address)?.some(showsExistence) !== false),
    )
    .flatMap(({ address }) => nodeIdAt(evidence, nodes, address) ?? []);
  const surviving = new Set([...answering, ...signsOfLife.map(({ nodeId }) => nodeId)].map(toServerId));
  const logServers = nodes.filter(
    (one) => one.roles.includes('log-server') && one.storageState !== 'disabled',
  );
  const missing = logServers.filter(({ id }) => !surviving.has(toServerId(id)));
  const isNeeded = logs.some(({ segments }) => {
    const last = segments.findLast(({ segment }) => segment.kind !== 'sealed')?.segment;
    if (last?.kind !== 'replicated') return false;
    return fMajority(last.replication, membersOf(last.nodeset, nodes), surviving) !== 'yes';
  });
  return isNeeded && missing.length < logServers.length ? missing.map(({ name }) => name).sort() : [];
}

/** Compares the two recoveries for the operator, in full sentences. */
export function compareRecoveries({
  missing,
  archivedUntil,
}: LostMajority & { readonly archivedUntil: number }): string {
  return (
    `If the data of ${listed(missing)} is permanently lost, restore the cluster from the archive. ` +
    `A restore returns one consistent moment: all work up to ${momentText(archivedUntil)}, and any later ` +
    'work that the surviving nodes can prove. A rebuild on the surviving nodes loses about as much, but takes each ' +
    'partition back to a different moment. Calls may then run twice, and a partition may stop permanently.'
  );
}
