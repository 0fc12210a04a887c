import { interleaved } from '../compare.ts';
import { type Durability, type Location, zoneOf } from '../durability.ts';
import { serverId, storeId } from '../ids.ts';
import { containsCommitQuorum, quorumSystem } from '../quorum.ts';
import { byDomain, type Loss } from './losses.ts';
import { type Tolerance, toleratedDomains } from './tolerance.ts';

/** The constraints that a configuration puts on a nodeset. */
interface NodesetPolicy {
  readonly durability: Durability;
  readonly nodesetSize: number;
  readonly minNodesetSize: number;
  readonly minZones: number;
}

interface Server {
  readonly id: string;
  readonly location: Location;
}

/** A nodeset that the policy admits, and a tolerated loss that would make it unsealable. */
interface IntolerableNodeset {
  readonly nodeset: readonly string[];
  readonly losses: readonly Loss[];
}

/**
 * Searches all nodesets that the policy admits for one that a tolerated loss makes unsealable. For each set
 * of lost servers, the worst nodeset includes as many of them as fit, and as few other servers as the policy
 * allows.
 */
export function intolerableNodeset(
  policy: NodesetPolicy,
  servers: readonly Server[],
  tolerance: Tolerance,
): IntolerableNodeset | undefined {
  if (policy.durability.kind === 'any-of')
    return intolerableQuorum(policy.durability.quorums, servers, tolerance);
  for (const { losses, left } of toleratedDomains(servers, tolerance)) {
    const more = fromLargeZones(left, tolerance.server);
    const lostAlone = new Set(more);
    const survivors = left.filter((one) => !lostAlone.has(one));
    const surviving = new Set(survivors);
    const lost = servers.filter((one) => !surviving.has(one));
    const nodeset = worstNodeset(policy, lost, survivors);
    if (nodeset !== undefined) {
      const single: Loss = { level: 'server', names: more.map(({ id }) => id) };
      return { nodeset, losses: [...losses, single] };
    }
  }
  return undefined;
}

/** Under `any-of`, the nodeset does not matter: it is enough that one whole quorum is lost. */
function intolerableQuorum(
  quorums: readonly (readonly string[])[],
  servers: readonly Server[],
  tolerance: Tolerance,
): IntolerableNodeset | undefined {
  for (const quorum of quorums) {
    const members = servers.filter(({ id }) => quorum.includes(id));
    for (const { losses, left } of toleratedDomains(members, tolerance)) {
      if (left.length > tolerance.server) continue;
      return { nodeset: quorum, losses: [...losses, { level: 'server', names: left.map(({ id }) => id) }] };
    }
  }
  return undefined;
}

function worstNodeset(
  policy: NodesetPolicy,
  lost: readonly Server[],
  survivors: readonly Server[],
): string[] | undefined {
  const room = nodesetSize(policy);
  for (let others = 0; others < room; others += 1) {
    const { taken, besides } = widest(lost, room - others, survivors, others);
    const all = [...taken, ...besides];
    const isAdmitted = all.length >= policy.minNodesetSize && byDomain('zone', all).size >= policy.minZones;
    if (isAdmitted && holdsQuorum(policy.durability, taken, all)) return all.map(({ id }) => id);
  }
  return undefined;
}

/** As in `chooseNodeset`, the size is never smaller than the policy requires. */
function nodesetSize({ durability, nodesetSize, minNodesetSize, minZones }: NodesetPolicy): number {
  const copies = durability.kind === 'count' || durability.kind === 'spread' ? durability.copies : 1;
  return Math.max(nodesetSize, copies, minNodesetSize, minZones);
}

/** Picks up to `most` lost servers and up to `others` survivors, spread over as many zones as possible. */
function widest(lost: readonly Server[], most: number, survivors: readonly Server[], others: number) {
  const retained = new Set(survivors.map(({ location }) => zoneOf(location)));
  const isRetained = ({ location }: Server) => retained.has(zoneOf(location));
  const taken = zoneByZone([...lost.filter((one) => !isRetained(one)), ...lost.filter(isRetained)]).slice(
    0,
    most,
  );
  const spanned = new Set(taken.map(({ location }) => zoneOf(location)));
  const isFresh = ({ location }: Server) => !spanned.has(zoneOf(location));
  const besides = [...zoneByZone(survivors.filter(isFresh)), ...survivors.filter((one) => !isFresh(one))];
  return { taken, besides: besides.slice(0, others) };
}

/** Orders servers round-robin by zone, with the zones in order of first appearance. */
function zoneByZone(servers: readonly Server[]): Server[] {
  return interleaved([...byDomain('zone', servers).values()]);
}

function fromLargeZones(servers: readonly Server[], count: number): readonly Server[] {
  const zones = [...byDomain('zone', servers).values()].sort((a, b) => b.length - a.length);
  return zoneByZone(zones.flat()).slice(0, count);
}

function holdsQuorum(durability: Durability, taken: readonly Server[], all: readonly Server[]): boolean {
  const nodeset = all.map(({ id, location }) => ({ serverId: serverId(id), storeId: storeId(id), location }));
  const system = quorumSystem(durability, nodeset);
  return containsCommitQuorum(system, new Set(taken.map(({ id }) => serverId(id))));
}
