import { attempt, DrError, ignorePortError, isPortError } from '../../../core/errors.ts';
import type { NodeEvidence, OfflineMarker } from '../../../core/restate/evidence.ts';
import { makeLogletId, showsExistence } from '../../../core/restate/logs/loglets.ts';
import type { NodeContents, OtherCluster, Remains } from '../../../core/restate/nodes/remains.ts';
import { compareWithBackups } from '../../../core/restate/rebuild/backedUp.ts';
import { rebuildSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import { sameAddress } from '../../../core/restate/rebuild/setEvidence.ts';
import { NODES, type NodesConfiguration, SCHEMA } from '../../../core/restate/values.ts';
import { listLineage } from '../../../repository/restate/bases/origins.ts';
import { findLineage } from '../../../repository/restate/lineage.ts';
import type { NodeLocation } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { decodedOrUndefined, decodeNodes, decodeSet } from '../format/decode.ts';
import { showsNoNode } from '../nodes/dataLayout.ts';
import { detectStoreKind } from '../nodes/storeKind.ts';
import type { BackedUp } from './backedUp.ts';
import { cachedNodes } from './identity.ts';
import { isOfAnother, observeAllNodes, observeRestate } from './observe.ts';
import { logletsIn } from './observeLogs.ts';

interface Search extends RestateContext {
  readonly backedUp: BackedUp;
  /** Set by routine checks, which must not log in to the nodes' machines. */
  readonly skipsRemoteDirectories: boolean;
}

/** Examines what the nodes still hold of a backed-up cluster. Changes nothing. */
export async function observeRemains(search: Search): Promise<Remains> {
  const { backedUp } = search;
  const observed = await observeAllNodes(search);
  const nodes = await Promise.all(observed.map((node) => examineNode(search, node)));
  const isComparable =
    nodes.some(({ holds }) => holds === 'this cluster') && nodes.every(({ other }) => other === undefined);
  const shortLogs = isComparable ? await listShortLogs(search) : [];
  const isJoined = observed.some((node) => cachedNodes(node)?.fingerprint === backedUp.fingerprint);
  const { current = backedUp.fingerprint } =
    shortLogs.length > 0 && !isJoined && search.backups
      ? await findLineage(search.backups, backedUp.fingerprint)
      : {};
  return {
    ...(current !== backedUp.fingerprint && { replacement: current }),
    clusterName: search.name,
    nodes,
    hadRecords: backedUp.dataUntil !== undefined || backedUp.ends.some(({ end }) => end > 1n),
    shortLogs,
    isMarkedLost: isMarkedLost(await readExternalNodes(search), backedUp.fingerprint),
  };
}

/** Whether every log-server of this cluster has reported the loss of its data. */
export function isMarkedLost(configuration: NodesConfiguration | undefined, fingerprint: bigint): boolean {
  const states = (configuration?.fingerprint === fingerprint ? configuration.nodes : [])
    .filter(({ roles }) => roles.includes('log-server'))
    .map(({ storageState }) => storageState);
  return states.includes('data-loss') && states.every((one) => one === 'data-loss' || one === 'disabled');
}

async function readExternalNodes({ cluster }: RestateContext): Promise<NodesConfiguration | undefined> {
  if (detectStoreKind(cluster.registers) === 'builtin') return undefined;
  return decodedOrUndefined(await ignorePortError(() => cluster.registers.get(NODES)), decodeNodes);
}

async function listShortLogs(search: Search): Promise<readonly number[]> {
  const { backedUp, skipsRemoteDirectories } = search;
  const { evidence } = await observeRestate(
    { ...search, fingerprint: backedUp.fingerprint },
    { useRepository: true, backups: [], dataDirs: [], stated: { nodes: [] }, skipsRemoteDirectories },
  );
  return compareWithBackups(rebuildSet(evidence), evidence, backedUp.ends).shortLogs;
}

async function examineNode(search: Search, observed: NodeEvidence): Promise<NodeContents> {
  const { backedUp } = search;
  const { address, answer } = observed;
  const location = search.processControl.locations.find((one) => sameAddress(one.address, address));
  const cached = cachedNodes(observed);
  const id = answer.kind === 'answered' ? answer.ident.node?.id : undefined;
  const ownName = cached?.nodes.find((node) => node.id === id)?.name;
  // If the configuration has no `nodes`, a location's name is its address.
  const configured = location?.name === location?.address ? undefined : location?.name;
  const isLogServer = answer.kind === 'answered' && answer.ident.roles.includes('log-server');
  const head = { name: configured ?? ownName ?? address, address, isLogServer };
  if (cached?.fingerprint === backedUp.fingerprint) return { ...head, holds: 'this cluster' };
  const marker = location && (await readMarker(search, location));
  if (cached !== undefined && answer.kind === 'answered') {
    const other: OtherCluster = {
      ...(await identifyOther(search, cached.fingerprint, answer.caches.has(SCHEMA))),
      name: cached.clusterName,
      mayHaveOldRecords:
        (marker !== 'none' && marker?.fingerprint === backedUp.fingerprint) ||
        (isLogServer && (await mayHaveOldRecords(search, address, cached.fingerprint))),
      ...(ownName !== undefined && ownName !== head.name && { renamedTo: ownName }),
    };
    return { ...head, holds: 'another cluster', other };
  }
  const { fingerprint, nodeId, clusterName = search.name } = marker === 'none' ? {} : (marker ?? {});
  if (fingerprint !== undefined && fingerprint !== backedUp.fingerprint) {
    const unexamined = { name: clusterName, mayHaveOldRecords: false };
    const identity =
      answer.kind === 'silent' && (await isPredecessor(search, fingerprint))
        ? ({ fingerprint, mayHaveWork: true, isInUse: false, isLeftOver: true } as const)
        : await identifyOther(search, fingerprint, true);
    const other = { ...identity, ...unexamined };
    return { ...head, holds: 'another cluster', other };
  }
  if ((fingerprint ?? nodeId) !== undefined) return { ...head, holds: 'this cluster' };
  if (answer.kind === 'silent') return { ...head, holds: marker === undefined ? 'unknown' : 'nothing' };
  const { metadataServer } = answer.ident;
  if (id !== undefined || metadataServer === 'MEMBER' || metadataServer === 'STANDBY')
    return { ...head, holds: 'this cluster' };
  if (!isLogServer) return { ...head, holds: 'nothing' };
  const copies = await attempt(() => search.cluster.copies(address, listOldLoglets(backedUp)));
  if (isPortError(copies)) return { ...head, holds: 'unknown' };
  return { ...head, holds: copies.some(showsExistence) ? 'this cluster' : 'nothing' };
}

/** Returns `none` if the directory holds no node, and `undefined` if it cannot be examined. */
async function readMarker(
  { processControl, skipsRemoteDirectories }: Search,
  { name, dataDir }: NodeLocation,
): Promise<OfflineMarker | 'none' | undefined> {
  if (dataDir === undefined || (skipsRemoteDirectories && processControl.through)) return undefined;
  try {
    const marker = await processControl.marker(dataDir, name);
    return isOfAnother(marker, name, processControl.locations) ? undefined : marker;
  } catch (error) {
    // If the operator controls the nodes, the path may simply be one on another machine.
    if (error instanceof DrError && error.code === 'E_USAGE')
      return processControl.controlledBy === 'tool' && showsNoNode(error) ? 'none' : undefined;
    if (isPortError(error) || (error instanceof DrError && error.code === 'E_NODE_CONTROL')) return undefined;
    throw error;
  }
}

async function identifyOther(
  { backups, backedUp }: Search,
  fingerprint: bigint,
  mayHaveWork: boolean,
): Promise<Pick<OtherCluster, 'fingerprint' | 'mayHaveWork' | 'isInUse' | 'restoredAt'>> {
  const head = { fingerprint, mayHaveWork };
  if (backups === undefined) return { ...head, isInUse: false };
  let restoredAt: number | undefined;
  for await (const { replaces, since } of listLineage(backups.repository, fingerprint)) {
    restoredAt ??= since;
    if (replaces === backedUp.fingerprint) return { ...head, isInUse: true, restoredAt };
  }
  // Backups alone prove nothing, because a follower without a configured fingerprint backs up any cluster.
  return { ...head, isInUse: mayHaveWork && (await backups.list(fingerprint)).length > 0 };
}

async function isPredecessor({ backups, backedUp }: Search, fingerprint: bigint): Promise<boolean> {
  if (backups === undefined) return false;
  for await (const { replaces } of listLineage(backups.repository, backedUp.fingerprint))
    if (replaces === fingerprint) return true;
  return false;
}

/** How many segments of each log are looked for, both before and after the end of the backed-up chain. */
const NEARBY_SEGMENTS = 4;

function listOldLoglets({ registers }: BackedUp): bigint[] {
  const ids = [...(registers?.chains?.logs ?? [[0, []]])].flatMap(([logId, segments]) => {
    const first = Math.max(0, (segments.at(-1)?.index ?? 0) - NEARBY_SEGMENTS);
    const nearby = Array.from({ length: 2 * NEARBY_SEGMENTS + 1 }, (_, offset) => first + offset);
    return [0, ...nearby].map((index) => makeLogletId(logId, index));
  });
  return [...new Set(ids)];
}

/**
 * Both clusters derive their loglet ids in the same way. A loglet is therefore old if the new cluster's
 * chains do not name it, or if its first record was written before the old cluster's newest backup.
 */
async function mayHaveOldRecords(search: Search, address: string, fingerprint: bigint): Promise<boolean> {
  const { cluster, backedUp } = search;
  const isOld = await attempt(async () => {
    const copies = (await cluster.copies(address, listOldLoglets(backedUp))).filter(showsExistence);
    if (copies.length === 0) return false;
    // A new cluster is still creating loglets, and the node that creates one is the first to know of it.
    // The chains are therefore read after the copies, and from every node.
    const current = await listKnownLoglets(search, fingerprint);
    for (const copy of copies) {
      const { logletId, trimPoint, localTail } = copy;
      if (!current.has(logletId)) return true;
      if (localTail <= trimPoint + 1n) continue;
      const range = { logletId, from: trimPoint + 1n, to: localTail - 1n, maxBytes: 1_024 };
      const [first] = (await cluster.records.read(address, range)).records;
      if (first !== undefined && first.createdAt < (backedUp.lastSeenAt ?? 0)) return true;
    }
    return false;
  });
  return isOld !== false;
}

async function listKnownLoglets(search: Search, fingerprint: bigint): Promise<Set<bigint>> {
  const members = (await observeAllNodes(search)).filter(
    (node) => cachedNodes(node)?.fingerprint === fingerprint,
  );
  const sets = members.flatMap(({ address, answer }) =>
    answer.kind === 'answered' ? [decodeSet('cache', address, answer.caches).set] : [],
  );
  return new Set(logletsIn(sets));
}
