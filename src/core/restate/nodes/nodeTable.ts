import { shellText } from '../../commandLine.ts';
import { omitUndefined } from '../../compare.ts';
import type { NodeIdent, OfflineMarker } from '../evidence.ts';
import type { FoundSet } from '../sets.ts';
import {
  type ClusterNode,
  contradiction,
  missingFact,
  type NodesConfiguration,
  type Problem,
} from '../values.ts';

/** The node at one address, with everything that the node or its data directory reports. */
export interface ObservedNode {
  readonly address: string;
  /** The node's name in the configuration. */
  readonly name?: string;
  readonly ident?: NodeIdent;
  readonly marker?: OfflineMarker;
  /** The id that the operator gave. It is used if the data directory does not provide one. */
  readonly givenId?: number;
}

/**
 * Far more than any realistic number of restarts, so that a returning node is not mistaken for an earlier
 * incarnation.
 */
const GENERATION_LIFT = 1_000;

/**
 * Builds the node table when no register or cache has the nodes configuration. A node's id is then stored
 * only on its disk. With a wrong id, the node refuses to start on its log-store, or two nodes answer under
 * one id.
 */
export function makeNodeTable(observed: readonly ObservedNode[]) {
  const problems: Problem[] = [];
  const nodes = observed.flatMap((observed) => {
    const id = observed.marker?.nodeId ?? observed.givenId;
    const name = observed.marker?.nodeName ?? observed.name;
    if (id !== undefined && name !== undefined) return [toNode(observed, { id, name })];
    problems.push(unknownNode(observed));
    return [];
  });
  return { nodes: nodes.sort((a, b) => a.id - b.id), problems: [...problems, ...twiceIn(nodes)] };
}

function toNode({ address, ident }: ObservedNode, { id, name }: { id: number; name: string }): ClusterNode {
  const roles = ident?.roles ?? ['log-server', 'worker', 'metadata-server', 'admin', 'http-ingress'];
  return {
    id,
    name,
    generation: (ident?.node?.generation ?? 0) + GENERATION_LIFT,
    address,
    location: '',
    roles,
    storageState: roles.includes('log-server') ? 'read-write' : 'provisioning',
    metadataState: roles.includes('metadata-server') ? 'member' : 'standby',
  };
}

function unknownNode({ address, name, ident }: ObservedNode): Problem {
  const who = name === undefined ? address : `${name} (${address})`;
  const serves = ident === undefined ? '' : ', which answers,';
  return missingFact(
    `The node id of ${who}${serves} is unknown. It is stored in the node's data directory. ` +
      (name === undefined
        ? 'Add the node to `nodes` in the configuration, with its `name`, `address` and `dataDir`.'
        : 'Give `--from-data-dir` for a stopped node, `dataDir` in the configuration, ' +
          `or \`--node ${shellText([name])}=ID\`.`),
    name === undefined
      ? undefined
      : { flag: '--node', subject: name, question: `What was the node id of ${name}, such as 2 for N2?` },
  );
}

function twiceIn(nodes: readonly ClusterNode[]): Problem[] {
  return nodes.flatMap((node, index) => {
    const other = nodes.slice(0, index).find(({ id, name }) => id === node.id || name === node.name);
    if (other === undefined) return [];
    return contradiction(
      `N${node.id} is recorded both as ${other.name} (${other.address}) and as ` +
        `${node.name} (${node.address}).`,
    );
  });
}

/**
 * Returns the generations that a nodes configuration from a backup needs before nodes can join. A live node
 * keeps its own generation, because it stops if it finds itself listed with a higher one. Every other node
 * gets a much higher generation.
 */
export function generationsAfter(
  { nodes }: NodesConfiguration,
  observed: readonly ObservedNode[],
): ReadonlyMap<number, number> {
  return new Map(
    nodes.map(({ id, generation }) => {
      const live = observed.find((observed) => observed.ident?.node?.id === id)?.ident?.node?.generation;
      return [id, live === undefined ? generation + GENERATION_LIFT : Math.max(live, generation)];
    }),
  );
}

/**
 * Restate identifies a cluster by a name that the operator chose, and a random fingerprint assigned at
 * provisioning.
 */
export interface ClusterIdentity {
  readonly name: string;
  readonly fingerprint: bigint;
  /** The source of the fingerprint. */
  readonly from: string;
}

export interface IdentityEvidence {
  readonly configured: { readonly name: string; readonly fingerprint?: bigint };
  readonly sets: readonly FoundSet[];
  readonly markers: readonly { readonly place: string; readonly marker: OfflineMarker }[];
}

interface Claim {
  readonly name?: string;
  readonly fingerprint?: bigint;
  readonly from: string;
  readonly source: 'configuration' | 'cache' | 'marker' | 'backup' | 'store';
}

/**
 * The sources, most trusted first. The store comes last, because a newly provisioned store has whatever
 * identity it was given.
 */
const ORDER: readonly Claim['source'][] = ['configuration', 'cache', 'marker', 'backup', 'store'];

/**
 * Determines which cluster the registers belong to. Evidence that names another cluster is a contradiction,
 * because one cluster's chains would hide the other's.
 */
export function identify(evidence: IdentityEvidence): {
  readonly identity?: ClusterIdentity;
  readonly problems: readonly Problem[];
} {
  const claims = listClaims(evidence);
  const first = claims.find((claim) => claim.fingerprint !== undefined);
  if (first?.fingerprint === undefined) return { problems: [] };
  const identity = {
    name: evidence.configured.name,
    fingerprint: first.fingerprint,
    from: first.from,
  };
  return { identity, problems: claims.flatMap((claim) => strangerIn(claim, identity)) };
}

function listClaims({ configured, sets, markers }: IdentityEvidence): Claim[] {
  const claims: Claim[] = [
    { source: 'configuration', from: 'the configuration', ...configured },
    ...sets.flatMap(({ source, name, nodes }): Claim[] =>
      nodes === undefined
        ? []
        : [{ source, from: name, name: nodes.clusterName, fingerprint: nodes.fingerprint }],
    ),
    ...markers.map(
      ({ place, marker }): Claim => ({
        source: 'marker',
        from: place,
        ...omitUndefined({ name: marker.clusterName, fingerprint: marker.fingerprint }),
      }),
    ),
  ];
  return claims.sort((a, b) => ORDER.indexOf(a.source) - ORDER.indexOf(b.source));
}

function strangerIn(claim: Claim, identity: ClusterIdentity): Problem[] {
  const differs =
    claim.fingerprint !== undefined && claim.fingerprint !== identity.fingerprint
      ? `fingerprint ${claim.fingerprint}, not ${identity.fingerprint}`
      : claim.name !== undefined && claim.name !== identity.name
        ? `name ${claim.name}, not ${identity.name}`
        : undefined;
  if (differs === undefined) return [];
  const says = `${claim.from} belongs to another cluster: ${differs} as recorded by ${identity.from}.`;
  if (claim.source !== 'store') return [contradiction(says)];
  const advice =
    'If a restore has created that cluster, set `cluster.fingerprint` to it, and change nothing else. ' +
    'Otherwise it was newly provisioned, with new node ids and chains. ' +
    'Nodes that join it overwrite their old log-stores. ' +
    'Stop the nodes, move the metadata directories of that store aside, and plan again.';
  return [contradiction(`${says} ${advice}`)];
}
