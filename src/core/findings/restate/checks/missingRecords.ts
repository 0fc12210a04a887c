import { nextCommand } from '../../../commandLine.ts';
import { isHeld } from '../../../restate/logs/copies.ts';
import { lastTrimmedLsn, listRunning } from '../../../restate/logs/workingCopies.ts';
import { listNames } from '../../../restate/placement.ts';
import { listOf } from '../../../text.ts';
import type { Finding } from '../../finding.ts';
import type { RestateState } from '../clusterState.ts';

/** The nodes that are down, and that may have the only copies of the record at `lsn`. */
export function listAwaited(
  { chains, evidence, rebuilt }: RestateState,
  logId: number,
  lsn: bigint,
): string[] {
  const { nodes } = rebuilt;
  const answering = listRunning(evidence);
  const segment = chains?.logs.get(logId)?.findLast(({ base }) => base <= lsn);
  if (segment?.kind !== 'replicated' || isHeld([segment], { nodes, answering })) return [];
  return listNames(
    nodes.filter(
      ({ id, storageState }) =>
        segment.nodeset.includes(id) && !answering.has(id) && storageState !== 'disabled',
    ),
  );
}

/**
 * `repair` refuses to make replicas while a log is incomplete and Restate cannot take snapshots. Returns the
 * sentences that say so, unless the cluster needs a recovery first, for which a restart would destroy evidence.
 */
export function describeRepairNeeds(state: RestateState): string | undefined {
  const { snapshotRepository, rebuilt, evidence, logs, metaStore, outdated } = state;
  const needsRecovery =
    metaStore.health === 'lost' || outdated !== undefined || logs.some(({ sealable }) => sealable === 'no');
  if (snapshotRepository !== 'none' || needsRecovery) return undefined;
  const running = { nodes: rebuilt.nodes, answering: listRunning(evidence) };
  const isComplete = rebuilt.logs.every(
    (log) =>
      lastTrimmedLsn(log) === 0n &&
      isHeld(
        log.segments.map(({ segment }) => segment),
        running,
      ),
  );
  if (isComplete) return undefined;
  return listOf(
    'The repair needs a snapshot repository, so first set `worker.snapshots.destination` on every node, ' +
      'and restart the nodes one at a time.',
    metaStore.kind === 'restate' &&
      metaStore.health === 'degraded' &&
      'A node can start again only if its `metadata-client.addresses` lists a working member of the store.',
  ).join(' ');
}

/** The repair becomes the next command only once it would be accepted. */
export function adviseRepair(
  state: RestateState,
  message: string,
  ...options: string[]
): Pick<Finding, 'message' | 'next'> {
  const next = nextCommand('repair', ...options);
  const needs = describeRepairNeeds(state);
  return needs === undefined ? { message, next } : { message: `${message} ${needs} Then run \`${next}\`.` };
}
