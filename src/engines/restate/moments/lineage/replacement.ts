import { shellText } from '../../../../core/commandLine.ts';
import { type DrError, refusal, usageError } from '../../../../core/errors.ts';
import type { NodeEvidence } from '../../../../core/restate/evidence.ts';
import { listOf } from '../../../../core/text.ts';
import {
  describeCluster,
  findLineage,
  type Lineage,
  listRunningBeside,
} from '../../../../repository/restate/lineage.ts';
import type { SetBackups } from '../../../../repository/restate/registerSets.ts';
import { unlessSigned } from '../../../../repository/signed/keyless.ts';
import { TaskPool } from '../../../../system/concurrency.ts';
import {
  AmbiguousHistory,
  describeAmbiguity,
  describeUnknownHistory,
} from '../../../common/ambiguousHistory.ts';
import { type RestateConnection, requireBackups } from '../../connection.ts';
import type { RestateContext } from '../../context.ts';
import { orUnreadable } from '../../observe/backedUp.ts';
import { cachedNodes } from '../../observe/identity.ts';

/**
 * A configuration keeps naming a cluster after a restore or a promotion elsewhere has replaced it. Commands
 * that read backups follow the replacement, a restore asks, and commands that act on the replaced cluster refuse.
 */

/** Returns `undefined` without a repository or a configured fingerprint. `nodes` spares a new observation. */
export async function readLineage(
  { backups, fingerprint, cluster }: RestateContext,
  nodes?: readonly NodeEvidence[],
): Promise<Lineage | undefined> {
  if (backups === undefined || fingerprint === undefined) return undefined;
  const lineage = await findLineage(backups, fingerprint);
  if (lineage.current === fingerprint || lineage.isPromoted) return lineage;
  // The operator may have returned to the old nodes, or the restore made a copy since their last backup.
  const isRunning = (nodes ?? (await cluster.observe())).some(
    (node) => cachedNodes(node)?.fingerprint === fingerprint,
  );
  return isRunning ? { ...lineage, current: fingerprint, inDoubt: [] } : lineage;
}

function withFingerprint(connection: RestateConnection, fingerprint: bigint): RestateConnection {
  const { config } = connection;
  return { ...connection, fingerprint, config: { ...config, cluster: { ...config.cluster, fingerprint } } };
}

/** Returns the connection as if its configuration named the current cluster. Prints nothing. */
export async function findCurrent(connection: RestateConnection): Promise<RestateConnection> {
  const lineage = await readLineage(connection);
  return lineage === undefined ? connection : withFingerprint(connection, lineage.current);
}

/** The same, for a command that only reads the backups. It says whose backups those are. */
export async function followReplacements(connection: RestateConnection): Promise<RestateConnection> {
  const lineage = await readLineage(connection);
  const followed = lineage === undefined ? connection : await follow(connection, lineage);
  if (followed !== connection)
    connection.reporter.warn(
      `Unless that restore was a rehearsal, set \`cluster.fingerprint\` to "${followed.fingerprint}".`,
    );
  return followed;
}

async function follow(connection: RestateConnection, lineage: Lineage): Promise<RestateConnection> {
  const { reporter } = connection;
  const { current, withLaterData, otherCandidates, inDoubt } = lineage;
  const { backups } = requireBackups(connection);
  for (const other of new Set([...withLaterData, ...otherCandidates]))
    reporter.warn(await describeCandidates(backups, current, other));
  if (current === connection.fingerprint) return connection;
  reporter.warn(
    listOf(
      describeReplacement(connection, current),
      `Using the backups of cluster ${await describeCluster(backups, current)}.`,
      inDoubt.length > 0 &&
        'If that cluster was only a rehearsal, choose a time before it began; `vlog-dr backups list` shows them.',
    ).join(' '),
  );
  return withFingerprint(connection, current);
}

/** A cluster whose history a restore would leave out, although it may be production. */
export interface OtherCandidate {
  readonly fingerprint: string;
  readonly problem: string;
}

/** The history that a restore continues. */
export interface ChosenHistory {
  /** The connection, as if its configuration named the cluster with that history. */
  readonly current: RestateConnection;
  readonly otherCandidates: readonly OtherCandidate[];
}

/**
 * `from` is the fingerprint that the operator has chosen. Without it, this throws `AmbiguousHistory` if a replacement may
 * have been a rehearsal. Even a time before that one began needs the choice, because the restore records whom it replaces.
 */
export async function chooseHistory(
  connection: RestateConnection,
  { wanted, from }: { readonly wanted: string; readonly from: string | undefined },
): Promise<ChosenHistory> {
  const { backups } = requireBackups(connection);
  const lineage = await readLineage(connection);
  if (lineage === undefined) {
    if (from === undefined) return { current: connection, otherCandidates: [] };
    throw usageError(`--from ${shellText([from])} needs \`cluster.fingerprint\` in the configuration.`);
  }
  const { current, isPromoted, otherCandidates: others } = lineage;
  const inDoubt = [...new Set([...(await listRunningBeside(backups, current)), ...lineage.inDoubt])];
  const choices = [...inDoubt, current, ...others];
  const chosen = listOf(...choices, !isPromoted && connection.fingerprint).find(
    (one) => String(one) === from,
  );
  if (chosen !== undefined) {
    for (const other of new Set(choices.filter((one) => one !== chosen)))
      connection.reporter.warn(
        `Later restores continue the chosen history, and not that of cluster ${await describeCluster(backups, other)}.`,
      );
    return { current: withFingerprint(connection, chosen), otherCandidates: [] };
  }
  if (from !== undefined || inDoubt.length > 0) {
    const { url } = backups.repository;
    throw new AmbiguousHistory(
      from === undefined ? describeAmbiguity(url, wanted) : describeUnknownHistory(url, from),
      await TaskPool.each(choices, 1, async (one) => ({
        clusterId: String(one),
        name: String(one),
        description: `Cluster ${await describeCluster(backups, one)}.`,
      })),
    );
  }
  return {
    current: await follow(connection, lineage),
    otherCandidates: await TaskPool.each(others, 1, async (one) => ({
      fingerprint: String(one),
      problem: await describeCandidates(backups, current, one),
    })),
  };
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
 * A rebuild would let a replaced cluster call the deployments beside its replacement. A missing or unreadable
 * repository must not prevent a rebuild, so this then returns the assumption that the plan has to state. Without the
 * backups, a restore counts as a rehearsal.
 */
export async function assertMayBeRebuilt(
  connection: RestateConnection,
  { useRepository }: { readonly useRepository: boolean },
): Promise<string | undefined> {
  const { backups, fingerprint } = connection;
  if (backups === undefined) return assumeNotReplaced('no repository is configured');
  if (fingerprint === undefined) return assumeNotReplaced('its fingerprint is unknown');
  const { value: isKnown, problem } = await orUnreadable(async () => {
    await assertNotReplaced(connection, { onlyIfPromoted: !useRepository });
    return (await unlessSigned(backups.list(fingerprint))).length > 0;
  });
  if (problem !== undefined) return assumeNotReplaced(`the repository cannot be read (${problem})`);
  return isKnown ? undefined : assumeNotReplaced(`${backups.repository.url} has no backup of it`);
}

function assumeNotReplaced(reason: string): string {
  return (
    `No restore or standby has replaced this cluster. This could NOT be checked, because ${reason}. ` +
    'If a replacement runs, both clusters accept writes that the other never sees, and both call the same ' +
    'deployments, so invocations can run twice.'
  );
}

function clusterReplaced(connection: RestateConnection, replacement: bigint): DrError {
  return refusal('E_WRONG_CLUSTER', {
    message: describeReplacement(connection, replacement),
    hint:
      `If cluster ${replacement} is production, use its configuration. If this one lists its nodes, set ` +
      `\`cluster.fingerprint\` to "${replacement}". If that cluster is lost, or was a rehearsal, start empty nodes and run ` +
      '`vlog-dr restore --to latest --from repository`.',
    context: { successor: String(replacement) },
  });
}

function describeReplacement({ fingerprint, config }: RestateConnection, replacement: bigint): string {
  return `Cluster ${replacement} has replaced cluster ${fingerprint}, which ${config.file} names.`;
}
