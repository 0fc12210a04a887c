import { type DrError, refusal } from '../../../../core/errors.ts';
import { describeCluster, findLineage, type Lineage } from '../../../../repository/restate/lineage.ts';
import type { SetBackups } from '../../../../repository/restate/registerSets.ts';
import { type RestateConnection, requireBackups } from '../../connection.ts';
import { orUnreadable } from '../../observe/backedUp.ts';
import { cachedNodes } from '../../observe/identity.ts';

/**
 * A configuration keeps naming a cluster after a restore or a promotion elsewhere has replaced it. Commands
 * that read backups follow the replacement, and commands that act on the replaced cluster itself refuse.
 */

/** Returns `undefined` without a repository or a configured fingerprint. */
async function readLineage(connection: RestateConnection): Promise<Lineage | undefined> {
  const { backups, fingerprint, cluster } = connection;
  if (backups === undefined || fingerprint === undefined) return undefined;
  const lineage = await findLineage(backups, fingerprint);
  if (lineage.current === fingerprint || lineage.isPromoted) return lineage;
  // The operator may have returned to the old nodes, or the restore made a copy since their last backup.
  const isRunning = (await cluster.observe()).some((node) => cachedNodes(node)?.fingerprint === fingerprint);
  return isRunning ? { ...lineage, current: fingerprint } : lineage;
}

/** Returns the connection as if its configuration named the current cluster. */
export async function followReplacements(connection: RestateConnection): Promise<RestateConnection> {
  const { config, reporter } = connection;
  const lineage = await readLineage(connection);
  if (lineage === undefined) return connection;
  const { current: fingerprint, withLaterData, otherCandidates } = lineage;
  const { backups } = requireBackups(connection);
  for (const other of new Set([...withLaterData, ...otherCandidates]))
    reporter.warn(await describeCandidates(backups, fingerprint, other));
  if (fingerprint === connection.fingerprint) return connection;
  reporter.warn(
    `${describeReplacement(connection, fingerprint)} ` +
      `Using the backups of cluster ${await describeCluster(backups, fingerprint)}. ` +
      'If that cluster was only a rehearsal, choose a time before it began; `vlog-dr backups list` shows them.',
  );
  return { ...connection, fingerprint, config: { ...config, cluster: { ...config.cluster, fingerprint } } };
}

/** A cluster whose history a restore would leave out, although it may be production. */
export interface OtherCandidate {
  readonly fingerprint: string;
  readonly problem: string;
}

export async function findOtherCandidates(connection: RestateConnection): Promise<OtherCandidate[]> {
  const { backups, fingerprint } = connection;
  if (backups === undefined || fingerprint === undefined) return [];
  const { current, otherCandidates } = await findLineage(backups, fingerprint);
  return await Promise.all(
    otherCandidates.map(async (one) => ({
      fingerprint: String(one),
      problem: await describeCandidates(backups, current, one),
    })),
  );
}

async function describeCandidates(backups: SetBackups, used: bigint, other: bigint): Promise<string> {
  return (
    `Two histories compete. This command uses cluster ${await describeCluster(backups, used)}, ` +
    `and none of the work of cluster ${await describeCluster(backups, other)}. ` +
    `If the latter is your production, set \`cluster.fingerprint\` to "${other}".`
  );
}

/** With `onlyIfPromoted`, a cluster that a restore has replaced may still be brought back. */
export async function assertNotReplaced(
  connection: RestateConnection,
  { onlyIfPromoted = false }: { readonly onlyIfPromoted?: boolean } = {},
): Promise<void> {
  const lineage = await readLineage(connection);
  if (lineage === undefined || lineage.current === connection.fingerprint) return;
  if (lineage.isPromoted || !onlyIfPromoted) throw clusterReplaced(connection, lineage.current);
}

/**
 * A rebuild would let a replaced cluster call the deployments beside its replacement. An unreadable repository must
 * not prevent a rebuild, whose plan reports it. Without the backups, a restore counts as a rehearsal.
 */
export async function assertMayBeRebuilt(
  connection: RestateConnection,
  { useRepository }: { readonly useRepository: boolean },
): Promise<void> {
  await orUnreadable(() => assertNotReplaced(connection, { onlyIfPromoted: !useRepository }));
}

function clusterReplaced(connection: RestateConnection, replacement: bigint): DrError {
  return refusal('E_WRONG_CLUSTER', {
    message: describeReplacement(connection, replacement),
    hint:
      `Use the configuration of cluster ${replacement}. If this one lists its nodes, set ` +
      `\`cluster.fingerprint\` to "${replacement}". If that cluster is lost, start empty nodes and run ` +
      '`vlog-dr restore --to latest --from repository`.',
    context: { successor: String(replacement) },
  });
}

function describeReplacement({ fingerprint, config }: RestateConnection, replacement: bigint): string {
  return `Cluster ${replacement} has replaced cluster ${fingerprint}, which ${config.file} names.`;
}
