import { type DrError, refusal } from '../../../core/errors.ts';
import { findSuccession, type Succession } from '../../../repository/restate/succession.ts';
import type { RestateConnection } from '../connection.ts';
import { cachedNodes } from '../observe/identity.ts';

/**
 * A configuration keeps naming a cluster after a restore or a promotion elsewhere has replaced it. Commands
 * that read backups follow the successor, and commands that act on the replaced cluster itself refuse.
 */

/** Returns `undefined` without a repository or a configured fingerprint. */
async function readSuccession(connection: RestateConnection): Promise<Succession | undefined> {
  const { backups, fingerprint, cluster } = connection;
  if (backups === undefined || fingerprint === undefined) return undefined;
  const succession = await findSuccession(backups, fingerprint);
  if (succession.current === fingerprint || succession.isPromoted) return succession;
  // The operator may have returned to the old nodes, or the restore made a copy since their last backup.
  const isRunning = (await cluster.observe()).some((node) => cachedNodes(node)?.fingerprint === fingerprint);
  return isRunning ? { ...succession, current: fingerprint } : succession;
}

/** Returns the connection as if its configuration named the current cluster. */
export async function followSuccessor(connection: RestateConnection): Promise<RestateConnection> {
  const { config, reporter } = connection;
  const succession = await readSuccession(connection);
  if (succession === undefined) return connection;
  const { current: fingerprint, rivals } = succession;
  for (const rival of rivals)
    reporter.warn(
      `Cluster ${rival} shares its history with cluster ${fingerprint} and has later backups, which this ` +
        `command does not use. If it is your production, set \`cluster.fingerprint\` to "${rival}".`,
    );
  if (fingerprint === connection.fingerprint) return connection;
  reporter.warn(`${describeSuccessor(connection, fingerprint)} Using the backups of cluster ${fingerprint}.`);
  return { ...connection, fingerprint, config: { ...config, cluster: { ...config.cluster, fingerprint } } };
}

/** With `onlyIfPromoted`, a cluster that a restore has replaced may still be brought back. */
export async function assertNotReplaced(
  connection: RestateConnection,
  { onlyIfPromoted = false }: { readonly onlyIfPromoted?: boolean } = {},
): Promise<void> {
  const succession = await readSuccession(connection);
  if (succession === undefined || succession.current === connection.fingerprint) return;
  if (succession.isPromoted || !onlyIfPromoted) throw clusterReplaced(connection, succession.current);
}

function clusterReplaced(connection: RestateConnection, successor: bigint): DrError {
  return refusal('E_WRONG_CLUSTER', {
    message: describeSuccessor(connection, successor),
    hint:
      `Use the configuration of cluster ${successor}. If this one lists its nodes, set ` +
      `\`cluster.fingerprint\` to "${successor}". If that cluster is lost, start empty nodes and run ` +
      '`vlog-dr restore --to latest --from repository`.',
    context: { successor: String(successor) },
  });
}

function describeSuccessor({ fingerprint, config }: RestateConnection, successor: bigint): string {
  return `Cluster ${successor} has replaced cluster ${fingerprint}, which ${config.file} names.`;
}
