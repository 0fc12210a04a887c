import type { PlacedMember } from '../../../core/placement/members.ts';
import { chooseMembers, isMajority } from '../../../core/placement/tolerance.ts';
import type { Listing } from '../admin.ts';
import type { HostState } from './schema.ts';

export interface Host {
  readonly name: string;
  readonly location?: string;
  readonly state: HostState;
  /** `unchecked` means that the member can probably be replaced, but that no inspection has shown it. */
  readonly access: 'ready' | 'unchecked' | 'none';
  /** Whether a server answers at the client address. */
  readonly answers: boolean;
  /** The member's entry in the member list of the serving cluster. */
  readonly listing?: Listing;
}

export interface Site {
  readonly engine: 'etcd' | 'zookeeper';
  readonly hosts: readonly Host[];
  /** The members that the serving cluster lists at addresses that the configuration does not have. */
  readonly unconfigured: readonly Listing[];
  readonly growTo: number;
  /** The members whose data the operator has declared lost. */
  readonly replace: readonly string[];
  /** The member whose data a new cluster starts from. */
  readonly source?: string | undefined;
}

/** The changes are made in the order of these fields. */
export interface Changes {
  /** The members that start a new cluster together. There are none if a cluster serves. */
  readonly founders: readonly string[];
  readonly removals: readonly Listing[];
  readonly additions: readonly string[];
  /** The members that are wanted, but that only a later run can add. */
  readonly postponed: readonly string[];
}

/**
 * Returns the changes that lead from the hosts' states to one cluster, or `undefined` if too few hosts are
 * available to start one. It depends on no earlier run: every state that an interruption can leave behind is
 * also an input, so repeating the command converges.
 */
export function converge(site: Site): Changes | undefined {
  return site.hosts.some(({ state }) => state === 'voter') ? grow(site) : found(site);
}

/**
 * etcd members whose hosts are known to be ready start together, which takes a single election. Every other
 * member is added afterwards, so that a missing host or a wrong address cannot cost the majority.
 */
function found({ engine, hosts, growTo, source }: Site): Changes | undefined {
  const usable = hosts.filter(({ access }) => access !== 'none');
  // A running ZooKeeper server would take over the new data before the commands for its host could check the old.
  const unread = usable.find(({ state, answers }) => state === 'not inspected' && answers);
  const first = usable.find(({ name }) => name === source) ?? unread ?? usable[0];
  if (first === undefined) return undefined;
  if (engine === 'zookeeper' && !isMajority(usable.length, hosts.length)) return undefined;
  const others = spread([first], usable, growTo - 1);
  const cofounders = others.filter(({ access }) => engine === 'etcd' && access === 'ready');
  return {
    founders: toNames([first, ...cofounders]),
    removals: [],
    additions: toNames(others.filter((host) => !cofounders.includes(host))),
    postponed: toNames(spread([first, ...others], hosts, growTo - 1 - others.length)),
  };
}

function grow({ engine, hosts, unconfigured, growTo, replace }: Site): Changes {
  const isNamed = ({ name }: Host | Listing) => replace.includes(name);
  const staying = hosts.filter((host) => host.state === 'voter' || (keepsListing(host) && !isNamed(host)));
  const voters = staying.filter(({ state }) => state !== 'learner');
  const leaving = hosts.filter((host) => !staying.includes(host));
  const strangers = unconfigured.filter((listing) => listing.hasStarted && !isNamed(listing));
  const vacancies = growTo - voters.length - strangers.filter(({ isLearner }) => !isLearner).length;

  // etcd accepts a new member only while every voter is connected, and while it has no other learner.
  const isBlocked =
    engine === 'etcd' &&
    (voters.some(({ state }) => state !== 'voter') || strangers.some(({ isLearner }) => isLearner));
  const learners = spread(voters, staying, vacancies);
  const usable = isBlocked ? [] : leaving.filter(({ access }) => access !== 'none');
  const additions = [...learners, ...spread([...voters, ...learners], usable, vacancies - learners.length)];

  const isRemoved = (member: Host | Listing) =>
    engine === 'etcd' && (additions.length > 0 || isNamed(member));
  return {
    founders: [],
    removals: [
      ...leaving.filter(isRemoved).flatMap(({ name, listing }) => (listing ? { ...listing, name } : [])),
      ...unconfigured.filter((listing) => !strangers.includes(listing) && isRemoved(listing)),
    ],
    additions: toNames(additions),
    postponed: toNames(spread([...voters, ...additions], hosts, vacancies - additions.length)),
  };
}

/**
 * A voter that is merely unreachable may return with its data. A member that has lost its data must get a new
 * id, because it has also forgotten its votes.
 */
function keepsListing({ state, listing, answers }: Host): boolean {
  if (listing === undefined || !listing.hasStarted) return false;
  if (listing.isLearner) return state === 'learner' && answers;
  return state === 'gone' || state === 'not inspected';
}

/** Chooses up to `count` further hosts, spread over regions and zones. The configuration's order breaks ties. */
function spread(present: readonly Host[], candidates: readonly Host[], count: number): Host[] {
  const others = candidates.filter((host) => !present.includes(host));
  if (count <= 0 || others.length === 0) return [];
  const chosen = chooseMembers(others.map(placedMember), present.length + count, present.map(placedMember));
  return chosen.slice(present.length).flatMap(({ id }) => others.find(({ name }) => name === id) ?? []);
}

export function placedMember({ name: id, location }: Pick<Host, 'name' | 'location'>): PlacedMember {
  return { id, exists: true, ...(location !== undefined && { location }) };
}

function toNames(hosts: readonly Host[]): string[] {
  return hosts.map(({ name }) => name);
}
