import { normalAddress } from '../../../config/restateAddresses.ts';
import { omitUndefined } from '../../../core/compare.ts';
import type { AssessedServer } from '../../../core/findings/assessment.ts';
import type { NodeInfo } from '../../../core/findings/restate/clusterState.ts';
import { listVersions } from '../../../core/registerSet.ts';
import { listJoined, type NodeEvidence, type NodeSettings } from '../../../core/restate/evidence.ts';
import { describeSign, showsParticipation } from '../../../core/restate/nodes/signsOfLife.ts';
import { findMovedNodes } from '../../../core/restate/rebuild/movedNodes.ts';
import type { RebuiltSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import { nodeIdAt, sameAddress } from '../../../core/restate/rebuild/setEvidence.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import { NODES, toServerId } from '../../../core/restate/values.ts';
import type { RestateCluster } from '../../restate/cluster.ts';
import { formatIncarnation } from '../../restate/format/flexbuffers.ts';
import { cachedNodes, checkMetadataAddresses } from '../../restate/observe/identity.ts';
import type { RestateObservation } from '../../restate/observe/observe.ts';

/** Identifies the node behind each address by its id. */
export async function assessNodes(
  cluster: RestateCluster,
  observation: RestateObservation,
  rebuilt: RebuiltSet,
  settings: readonly NodeSettings[],
): Promise<NodeInfo> {
  const outdatedAddresses = observation.nodes.flatMap(
    (observed) => findOutdated(observed, observation, rebuilt) ?? [],
  );
  const current = observation.nodes.filter((observed) =>
    outdatedAddresses.every(({ address }) => address !== observed.address),
  );
  const others = await checkMetadataAddresses(cluster, {
    observed: observation.nodes,
    nodes: rebuilt.nodes,
    settings,
  });
  const hasSameName = (observed: NodeEvidence) =>
    cachedNodes(observed)?.clusterName === rebuilt.identity?.name;
  return {
    logServers: current.map((observed) => assessServer(observed, observation, rebuilt)),
    outdatedAddresses,
    moved: findMovedNodes(observation.evidence, rebuilt.nodes).map((node) => ({
      ...node,
      from: normalAddress(node.from),
    })),
    renamed: current
      .filter((observed) => isForeign(observed, rebuilt))
      .flatMap((observed) => findRename(observed, observation) ?? []),
    foreignAddresses: others
      .filter((observed) => isForeign(observed, rebuilt) && hasSameName(observed))
      .map(({ address }) => address),
  };
}

function isForeign(observed: NodeEvidence, { identity }: RebuiltSet): boolean {
  const own = cachedNodes(observed)?.fingerprint;
  return own !== undefined && identity !== undefined && own !== identity.fingerprint;
}

function findOutdated(
  { address, answer }: NodeEvidence,
  { evidence, nodes: observed, locations }: RestateObservation,
  rebuilt: RebuiltSet,
): NodeInfo['outdatedAddresses'][number] | undefined {
  // Only the current nodes configuration of this very cluster can show that an address is no longer used.
  const listed = newestCopy(NODES, evidence.sets)?.set.nodes;
  if (answer.kind === 'answered' || answer.accessFailure !== undefined || listed === undefined)
    return undefined;
  const joined = listJoined(observed).map(({ id }) => id);
  if (joined.length === 0 || observed.some((observed) => isForeign(observed, rebuilt))) return undefined;
  if (listed.nodes.some((node) => sameAddress(node.address, address))) return undefined;
  const name = locations.find((node) => sameAddress(node.address, address))?.name ?? address;
  const id = nodeIdAt(evidence, listed.nodes, address);
  const owner = listed.nodes.find((node) => node.id === id || node.name === name);
  if (owner === undefined) return { name, address };
  return joined.includes(owner.id) ? { name, address, movedTo: owner.address } : undefined;
}

function findRename(
  observed: NodeEvidence,
  { locations }: RestateObservation,
): NodeInfo['renamed'][number] | undefined {
  const id = observed.answer.kind === 'answered' ? observed.answer.ident.node?.id : undefined;
  const newName = cachedNodes(observed)?.nodes.find((node) => node.id === id)?.name;
  const node = locations.find(({ address }) => sameAddress(address, observed.address));
  // If the configuration has no `nodes`, a node's name is its address.
  if (newName === undefined || node === undefined || [newName, node.address].includes(node.name))
    return undefined;
  return { name: node.name, newName, ...(node.dataDir !== undefined && { dataDir: node.dataDir }) };
}

function assessServer(
  observed: NodeEvidence,
  { evidence, locations }: RestateObservation,
  rebuilt: RebuiltSet,
): AssessedServer {
  const { address, answer } = observed;
  const id = nodeIdAt(evidence, rebuilt.nodes, address);
  const known = rebuilt.nodes.find((node) => node.id === id);
  const configured = locations.find((node) => node.address === address)?.name;
  const head = {
    // The id of a foreign node means nothing in this cluster.
    id: (isForeign(observed, rebuilt) ? configured : undefined) ?? known?.name ?? configured ?? address,
    location: known?.location.replaceAll('.', '/') ?? '',
    generation: null,
  };
  const node = {
    id: id === undefined ? null : toServerId(id),
    address,
    storage: known?.storageState ?? null,
    remembers: answer.kind === 'silent' ? {} : listVersions(answer.caches),
  };
  if (answer.kind === 'silent') {
    const { reason: detail, accessFailure } = answer;
    const sign = evidence.signsOfLife?.find((one) => one.nodeId === id && showsParticipation(one));
    const signs = omitUndefined({ signOfLife: sign && describeSign(sign), accessFailure });
    return {
      ...head,
      state: 'unreachable',
      ...(accessFailure && { isUnusable: true }),
      detail,
      node: { ...node, ...signs },
    };
  }
  if (isForeign(observed, rebuilt))
    return { ...head, state: 'foreign', detail: `fingerprint ${cachedNodes(observed)?.fingerprint}`, node };
  const { ident } = answer;
  if (ident.node === undefined)
    return { ...head, state: 'waiting', detail: `${ident.status}, ${ident.metadataServer}`, node };
  const storage = ident.isStorageFailed && { isStorageFailed: true as const };
  return { ...head, state: 'ok', detail: formatIncarnation(ident.node), node: { ...node, ...storage } };
}
