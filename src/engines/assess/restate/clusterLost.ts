import type { Finding } from '../../../core/findings/finding.ts';
import {
  reportOldFingerprint,
  reportRestoredElsewhere,
  withPredecessor,
  withRemains,
} from '../../../core/findings/restate/checks/clusterLost.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';
import { describeCluster, findActiveReplacement } from '../../../repository/restate/lineage.ts';
import type { RestateContext } from '../../restate/context.ts';
import {
  listCurrentClusters,
  orUnreadable,
  readBackedUp,
  summarizeBackups,
} from '../../restate/observe/backedUp.ts';
import { cachedNodes } from '../../restate/observe/identity.ts';
import type { RestateObservation } from '../../restate/observe/observe.ts';
import { isMarkedLost, observeRemains } from '../../restate/observe/remains.ts';
import { findReplacement } from './moves.ts';

interface CheckedObservation {
  readonly observation: RestateObservation;
  readonly findings: Finding[];
  /** See `findSuccessor`. */
  readonly successor: bigint | undefined;
}

/**
 * Revises the findings if the repository shows that the cluster was replaced, or holds more than the nodes
 * do. The other checks cannot detect this, because a node with a new disk looks like one that has lost only its
 * metadata. An unreadable repository is a finding of its own.
 */
export async function withRepository(
  context: RestateContext,
  checked: CheckedObservation,
): Promise<Finding[]> {
  const { backups, fingerprint } = context;
  const { successor } = checked;
  const isReadable = checked.findings.every(({ code }) => code !== 'REPOSITORY_UNREACHABLE');
  const replacement = isReadable && (await findReplacement(context));
  if (replacement) return [replacement];
  const { value } = await orUnreadable(async () => {
    const backedUp =
      isReadable && mayBeLost(context, checked.observation) ? await readBackedUp(context) : undefined;
    if (backedUp === undefined) return await findPredecessor(context, checked);
    const remains = await observeRemains({ ...context, backedUp, skipsRemoteDirectories: true });
    const restorable = backups && successor ? await summarizeBackups(backups, successor) : backedUp;
    return withRemains(checked.findings, remains, { ...restorable, isConfigured: fingerprint !== undefined });
  });
  const restored = isReadable
    ? await orUnreadable(() => findRestoredElsewhere(context, checked.observation))
    : {};
  const findings = value ?? checked.findings;
  const isExplained = successor === undefined || findings.some(({ code }) => code === 'CLUSTER_REPLACED');
  return listOf(restored.value, ...findings, !isExplained && reportOldFingerprint(successor));
}

/** A restored cluster counts as running for this long after its last backup. */
const ACTIVE_MINUTES = 15;

/** The other findings remain, because this cluster is production if the restore was only a rehearsal. */
async function findRestoredElsewhere(
  { backups, fingerprint, clock }: RestateContext,
  { nodes }: RestateObservation,
): Promise<Finding | undefined> {
  if (backups === undefined || fingerprint === undefined) return undefined;
  if (nodes.every((node) => cachedNodes(node)?.fingerprint !== fingerprint)) return undefined;
  const restored = await findActiveReplacement(backups, fingerprint, clock.now() - ACTIVE_MINUTES * 60_000);
  if (restored === undefined) return undefined;
  return reportRestoredElsewhere(await describeCluster(backups, restored), ACTIVE_MINUTES);
}

/** A cheap test that spares a cluster whose store and nodes agree from any further request. */
function mayBeLost({ fingerprint }: RestateContext, { nodes, evidence }: RestateObservation): boolean {
  const stored = evidence.sets.find(({ source }) => source === 'store')?.nodes;
  if (stored !== undefined && stored.fingerprint === (fingerprint ?? stored.fingerprint))
    return isMarkedLost(stored, stored.fingerprint);
  return nodes.some((node) => {
    const joined = cachedNodes(node)?.fingerprint;
    return node.answer.kind === 'answered' && (joined === undefined || joined !== (fingerprint ?? joined));
  });
}

/**
 * If `init` was run against nodes that had provisioned themselves, the configuration names their new, unused
 * cluster.
 */
async function findPredecessor(
  { backups, name }: RestateContext,
  { findings, observation }: CheckedObservation,
): Promise<Finding[] | undefined> {
  const own = observation.evidence.sets.find(({ source }) => source === 'store')?.nodes?.fingerprint;
  const isUnused =
    !observation.store.registers.has(SCHEMA) && findings.some(({ code }) => code === 'SERVICES_NONE');
  if (backups === undefined || own === undefined || !isUnused) return undefined;
  for (const { fingerprint, name: storedName } of await listCurrentClusters(backups)) {
    if (fingerprint === own || storedName !== name) continue;
    const { dataUntil, repository } = await summarizeBackups(backups, fingerprint);
    if (dataUntil !== undefined) return withPredecessor(findings, { fingerprint, dataUntil, repository });
  }
  return undefined;
}
