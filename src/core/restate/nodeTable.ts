import type { NodeIdent, OfflineMarker } from './evidence.ts';
import type { FoundSet } from './sets.ts';
import type { ClusterNode, NodesConfiguration, Problem } from './values.ts';

/** A node by its address, with all that it or its directory says. */
export interface ObservedNode {
  readonly address: string;
  /** As the configuration calls it. */
  readonly name?: string;
  readonly ident?: NodeIdent;
  readonly marker?: OfflineMarker;
  /** The operator's word, where nothing else tells. */
  readonly givenId?: number;
}

/** Far above what restarts count: a node that comes back must not be taken for an earlier self. */
const GENERATION_LIFT = 1_000;

/**
 * The nodes of a cluster whose configuration no register and no cache has any more. An id is on the disk of a node and
 * nowhere else: with a wrong one a node refuses to start on its log-store, or two would answer for one.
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
  return {
    weighs: 'contradiction',
    message: `The node id of ${who}${serves} is not known: it stands in its data directory. Give \`--data-dir\` for a stopped one, \`dataDir\` in the configuration, or \`--node ${name ?? 'NAME'}=ID\`.`,
  };
}

function twiceIn(nodes: readonly ClusterNode[]): Problem[] {
  return nodes.flatMap((node, index) => {
    const other = nodes.slice(0, index).find(({ id, name }) => id === node.id || name === node.name);
    if (other === undefined) return [];
    return [
      {
        weighs: 'contradiction' as const,
        message: `N${node.id} is said to be ${other.name} (${other.address}) and ${node.name} (${node.address}).`,
      },
    ];
  });
}

/**
 * The generations that a configuration from a backup needs before nodes may join by it: a live one's own, else far above.
 * A live node that finds itself with a higher generation takes itself for dead and stops.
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

/** Who a cluster is to Restate: a name that people chose, and a number that was drawn when it was provisioned. */
export interface ClusterIdentity {
  readonly name: string;
  readonly fingerprint: bigint;
  /** Who said so. */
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

/** Whose word counts first. The store comes last: an empty one that was provisioned anew says whatever it was told. */
const ORDER: readonly Claim['source'][] = ['configuration', 'cache', 'marker', 'backup', 'store'];

/** Whose registers these are. Everything that names another cluster is a contradiction: one cluster's chains would hide another's. */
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
        ...(marker.clusterName !== undefined && { name: marker.clusterName }),
        ...(marker.fingerprint !== undefined && { fingerprint: marker.fingerprint }),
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
  const says = `${claim.from} is of another cluster: ${differs} as ${identity.from} says.`;
  if (claim.source !== 'store') return [{ weighs: 'contradiction', message: says }];
  return [
    {
      weighs: 'contradiction',
      message: `${says} It was provisioned anew: its node ids and chains are fresh ones, and nodes that join it write over the old log-stores. Stop the nodes, set the metadata directories of that store aside, and plan again.`,
    },
  ];
}
