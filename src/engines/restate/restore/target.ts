import { normalAddress } from '../../../config/restateAddresses.ts';
import { digestOf } from '../../../core/canonical.ts';
import { attempt, DrError, ignorePortError, isPortError } from '../../../core/errors.ts';
import type { NodeEvidence } from '../../../core/restate/evidence.ts';
import { makeLogletId, showsExistence } from '../../../core/restate/logs/loglets.ts';
import type { Selection } from '../../../core/restate/objects/selection.ts';
import { sameAddress } from '../../../core/restate/rebuild/setEvidence.ts';
import type { CopyMapping, Target, TargetNode } from '../../../core/restate/restore/target.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { decodeRegisters } from '../../../repository/restate/registerSet.ts';
import type { RestatePoint } from '../../../repository/restorePoint.ts';
import { pickPoint } from '../../../repository/restorePoints.ts';
import { retry } from '../../../system/retry.ts';
import type { NodeLocation, RestateCluster } from '../cluster.ts';
import type { RestateConnection } from '../connection.ts';
import type { RestateContext } from '../context.ts';
import { decodeSet } from '../format/decode.ts';
import { findClusterAt, findPoint } from '../moments/lineage/findBranch.ts';
import { openRestatePoints } from '../moments/points.ts';
import { unknownMoment } from '../moments/relativeTime.ts';
import { showsNoNode } from '../nodes/dataLayout.ts';
import { detectStoreKind } from '../nodes/storeKind.ts';
import { cachedNodes } from '../observe/identity.ts';
import { isOfAnother, observeAllNodes } from '../observe/observe.ts';
import { CLAIMED_BY_ANOTHER, findHalfRestored, readClaim } from './claim.ts';

interface Content extends Pick<Selection, 'source' | 'logs'> {
  readonly plannedAt: number;
  readonly copy?: CopyMapping | undefined;
}

/** Equal for two plans that store the same records, deployments and rules. */
export function digestContent({ source, logs, copy, plannedAt }: Content): string {
  const { repository: _, ...data } = source;
  // The probes that follow the fillers are named after the time of planning.
  const hasProbes = logs.some(({ fillers }) => fillers !== undefined);
  return digestOf({ data, logs, ...(copy && { copy }), ...(hasProbes && { plannedAt }) });
}

/**
 * Observes the nodes onto which the cluster with the registers `old` would be restored. Changes nothing.
 * `content` is the `digestContent` of that restore.
 */
export async function observeTarget(
  context: RestateContext,
  old: FoundSet,
  content?: string,
): Promise<Target> {
  const { cluster } = context;
  const observed = await withOldNodes(cluster, await observeAllNodes(context), old);
  const store = await attempt(() => cluster.registers.readAll());
  const stored = isPortError(store) ? undefined : decodeSet('store', 'the store', store).set;
  // A new run can continue an interrupted restore only while the cluster has neither logs nor partitions.
  const isUsed = (stored?.table?.partitions.length ?? 0) + (stored?.chains?.logs.size ?? 0) > 0;
  const isBare = stored?.nodes !== undefined && !isUsed;
  const isHalfRestored = isUsed && (await findHalfRestored(cluster)) !== undefined;
  const nodes = await Promise.all(
    observed.map((node) => classify(context, node, { old, isBare: isBare || isHalfRestored })),
  );
  const problems: string[] = [];
  if (isHalfRestored) problems.push(CLAIMED_BY_ANOTHER);
  else if (isUsed) problems.push('The metadata store is not empty. Give the new nodes an empty one.');
  else if (isPortError(store) && detectStoreKind(cluster.registers) === 'etcd')
    problems.push(`The etcd is unreachable (${store.message}). Start an empty one.`);
  if (isBare && (await holdsOtherRestore(context, { nodes, old, content })))
    problems.push(CLAIMED_BY_ANOTHER);
  return { nodes, problems };
}

/**
 * A configuration need not list every node, because a running cluster reports the others. Empty nodes cannot, so
 * a restore at the old addresses also looks at those that only the backup lists.
 */
async function withOldNodes(
  cluster: RestateCluster,
  configured: readonly NodeEvidence[],
  old: FoundSet,
): Promise<readonly NodeEvidence[]> {
  const addresses = (old.nodes?.nodes ?? []).map(({ address }) => normalAddress(address));
  const isOld = ({ address }: NodeEvidence): boolean => addresses.some((one) => sameAddress(one, address));
  if (!configured.every(isOld)) return configured;
  const unlisted = addresses.filter((one) => !configured.some(({ address }) => sameAddress(one, address)));
  const others = await Promise.all(unlisted.map((address) => cluster.observeNode(address)));
  const hasSameName = ({ answer }: NodeEvidence): boolean =>
    answer.kind === 'answered' && answer.ident.clusterName === old.nodes?.clusterName;
  return [...configured, ...others.filter(hasSameName)];
}

/** The restores of earlier releases left no claim, so their records are looked for too. */
async function holdsOtherRestore(
  context: RestateContext,
  {
    nodes,
    old,
    content,
  }: Pick<Target, 'nodes'> & { readonly old: FoundSet; readonly content: string | undefined },
): Promise<boolean> {
  const claim = await readClaim(context.cluster);
  if (claim !== undefined) return claim !== content;
  const logServers = nodes.filter(({ roles }) => roles?.includes('log-server'));
  return (await Promise.all(logServers.map(({ address }) => hasLoglets(context, address, old)))).includes(
    true,
  );
}

async function classify(
  context: RestateContext,
  { address, answer }: NodeEvidence,
  { old, isBare }: { readonly old: FoundSet; readonly isBare: boolean },
): Promise<TargetNode> {
  const location = context.processControl.locations.find((one) => sameAddress(one.address, address));
  const named = { address, ...(location && { name: location.name }) };
  if (answer.kind === 'silent') return { ...named, state: await classifyStopped(context, location) };
  const { roles, clusterName, node, metadataServer } = answer.ident;
  const joined = cachedNodes({ address, answer });
  const version = joined?.nodes.find(({ id }) => id === node?.id)?.version;
  const capabilities = await ignorePortError(() => context.cluster.capabilities(address));
  const running = { ...named, roles, clusterName, version, capabilities };
  if (isBare) return { ...running, state: 'empty' };
  if (node !== undefined) {
    const isOld = joined?.fingerprint === old.nodes?.fingerprint;
    return { ...running, state: isOld ? 'old data' : 'in use' };
  }
  const hasStore = metadataServer === 'MEMBER' || metadataServer === 'STANDBY';
  const hasData = hasStore || (roles.includes('log-server') && (await hasLoglets(context, address, old)));
  return { ...running, state: hasData ? 'old data' : 'empty' };
}

async function classifyStopped(
  { processControl }: RestateContext,
  location?: NodeLocation,
): Promise<TargetNode['state']> {
  if (location?.dataDir === undefined) return 'silent';
  const withoutData = processControl.controlledBy === 'tool' ? 'stopped' : 'silent';
  try {
    const marker = await processControl.marker(location.dataDir, location.name);
    if (isOfAnother(marker, location.name, processControl.locations)) return withoutData;
    return (marker.nodeId ?? marker.fingerprint) === undefined ? withoutData : 'old data';
  } catch (error) {
    if (error instanceof DrError && error.code === 'E_USAGE')
      return showsNoNode(error) ? withoutData : 'silent';
    if (isPortError(error) || (error instanceof DrError && error.code === 'E_NODE_CONTROL')) return 'silent';
    throw error;
  }
}

const NEWEST_SEGMENTS = 4;
/** A node answers for its identity before its log-server has opened its store. */
const STARTING = { forMs: 10_000, everyMs: 250 };

/**
 * Looks for the old cluster's newest loglets, and for the ones that the restore is going to write. Throws
 * `PortError` if the log-server does not answer, because it may hold them.
 */
async function hasLoglets(
  { cluster, clock }: RestateContext,
  address: string,
  { chains }: FoundSet,
): Promise<boolean> {
  const ids = [...(chains?.logs ?? [])].flatMap(([logId, segments]) => [
    makeLogletId(logId, 0),
    ...segments.slice(-NEWEST_SEGMENTS).flatMap((one) => (one.kind === 'replicated' ? [one.logletId] : [])),
  ]);
  return (await retry(clock, STARTING, () => cluster.copies(address, ids))).some(showsExistence);
}

/**
 * Whether a restore of this point, or of `latest`, should take its data from the nodes' volumes. They are
 * preferred.
 */
export async function prefersVolumes(connection: RestateConnection, wanted: string): Promise<boolean> {
  const point = await findPoint(connection, wanted);
  if (point !== undefined && (await mayHaveVolumes(connection, point))) return true;
  if (wanted !== 'latest') {
    if (point === undefined && pickPoint(await openRestatePoints(connection).list(), wanted) === undefined)
      throw unknownMoment(connection, wanted);
    return point?.base === undefined;
  }
  // Without a fingerprint or a backup there is no cluster to look for in the repository. The restore from
  // volumes reports that problem.
  const isKnown =
    connection.config.cluster.fingerprint !== undefined ||
    (await connection.backups?.clusters())?.length === 1;
  return !isKnown || (await findClusterAt(connection, Infinity)) === undefined;
}

async function mayHaveVolumes(connection: RestateConnection, point: RestatePoint): Promise<boolean> {
  const { fingerprint = BigInt(point.cluster.fingerprint) } = connection.config.cluster;
  if (fingerprint !== BigInt(point.cluster.fingerprint)) return false;
  const { set } = decodeSet('backup', `restore point ${point.id}`, decodeRegisters(point.registers));
  const { nodes } = await observeTarget(connection, set);
  return nodes.some(({ state }) => state === 'old data') || nodes.every(({ state }) => state === 'silent');
}
