import type { SnapshotPolicy } from '../chain.ts';
import { canHostSuccessor, type SuccessorRule } from '../durability.ts';
import type { ObservedServer, RepositoryEvidence } from '../evidence.ts';
import { compareGenerations } from '../generation.ts';
import type { LogletId, ServerId, StoreId } from '../ids.ts';
import { isDeadOnArrival, isIncomplete, storesOfAnyLog, type Witnesses } from './candidates.ts';
import { type LogletInfo, successorTerms } from './logletInfo.ts';

/** A loglet of the chain that may have an installed sibling on servers that were never checked. */
export interface HiddenSibling {
  readonly of: LogletInfo;
  /** Unreachable servers that no reconfiguration has checked since that loglet was provisioned. */
  readonly unchecked: readonly ServerId[];
}

interface HiddenSiblingInput extends Witnesses {
  readonly repository: RepositoryEvidence | undefined;
  readonly retired: readonly StoreId[];
}

/**
 * Finds the earliest loglet of the chain that may have been built on an outdated register (protocol §5, hidden siblings).
 *
 * Example: the log moves from A (s1, s2, s3) to B (s4, s5, s6) while s1 and s2 are down. Then s3 to s6 fail, an old register that ends
 * with A is restored, and the log moves to C (s1, s2, s7). Nothing on s1, s2 or s7 mentions B, so the chain A, C looks complete.
 *
 * A descriptor's `stores` lists only stores that held no sibling of that loglet or of its ancestors. C lists s1, s2 and s7. The servers that
 * no descriptor from C on lists, and that do not answer now, are enough for a nodeset, so B cannot be ruled out.
 */
export function findHiddenSibling(input: HiddenSiblingInput): HiddenSibling | undefined {
  const { path } = input;
  // Skip the loglets after the last known descriptor. They have no reachable server, so the end of the chain is already
  // in doubt.
  const newest = path.findLastIndex(({ descriptor }) => descriptor !== undefined);
  let described = path[newest]?.descriptor;
  if (described === undefined) return undefined;
  const listed = new Set(described.stores.map(({ serverId }) => serverId));
  if (!input.servers.some((one) => isUnreachable(one) && !listed.has(one.serverId))) return undefined;
  const histories = storeHistories(input);
  const undecided = undecidedSiblings(input);
  let found: HiddenSibling | undefined;
  for (let index = newest; index > 0; index -= 1) {
    const [parent, child] = [path[index - 1], path[index]];
    if (parent === undefined || child === undefined || wasChosenByRecovery(child, path[newest])) break;
    // A loglet that was trimmed or lost has no descriptor, so use the nearest later descriptor instead.
    described = parent.descriptor ?? described;
    const { nextRules: rules, snapshots } = successorTerms(parent, input.chains) ?? described;
    if (isListedInRepository(snapshots, input)) continue;
    const link = { index, rules, retiredBefore: described.retired, holders: undecided.get(parent.logletId) };
    const unchecked = uncheckedHosts(link, histories, input);
    if (unchecked.length > 0) found = { of: child, unchecked };
  }
  return found;
}

/** A recovery that kept a loglet has overruled its siblings, with a proof or with the operator's consent. That decision is final. */
function wasChosenByRecovery({ leastGeneration: own }: LogletInfo, newest: LogletInfo | undefined): boolean {
  return (
    own !== undefined && newest?.generation !== undefined && compareGenerations(newest.generation, own) > 0
  );
}

/** The step from the loglet at `index - 1` of the path to the one at `index`. */
interface Link {
  readonly index: number;
  readonly rules: readonly SuccessorRule[];
  readonly retiredBefore: readonly StoreId[];
  /** Responders that hold a sibling that may have been activated on other servers. */
  readonly holders: ReadonlySet<ServerId> | undefined;
}

/**
 * Two path indexes for a store: the first loglet that names the store, and the last loglet whose descriptor lists it as
 * checked (-1 if none does).
 */
interface StoreHistory {
  readonly firstNamed: number;
  lastChecked: number;
}

type StoreHistories = ReadonlyMap<ServerId, ReadonlyMap<StoreId, StoreHistory>>;

/**
 * The unchecked servers, if a sibling's nodeset fits on them. Replaced and retired stores count toward that nodeset, but alone they
 * hide nothing: their entries are gone.
 */
function uncheckedHosts(link: Link, histories: StoreHistories, input: HiddenSiblingInput): ServerId[] {
  const roles = input.servers.map((server) => ({
    server,
    role: roleInLink(server, link, histories.get(server.serverId) ?? new Map(), input),
  }));
  const hosts = roles.filter(({ role }) => role !== 'ruled out').map(({ server }) => server);
  if (!canHostSuccessor(link.rules, hosts)) return [];
  return roles.filter(({ role }) => role === 'unchecked').map(({ server }) => server.serverId);
}

function roleInLink(
  server: ObservedServer,
  { index, retiredBefore, holders }: Link,
  stores: ReadonlyMap<StoreId, StoreHistory>,
  { retired, damagedServers }: HiddenSiblingInput,
): 'ruled out' | 'possible member' | 'unchecked' {
  const { serverId, answer } = server;
  const isRetiredIn = (list: readonly StoreId[]): boolean =>
    stores.size > 0 && [...stores.keys()].every((store) => list.includes(store));
  if (isRetiredIn(retiredBefore)) return 'ruled out';
  if (holders?.has(serverId)) return 'possible member';
  const isWitness =
    (answer.kind === 'answered' || answer.kind === 'unadmitted') && !damagedServers.has(serverId);
  const answering = isWitness ? [answer.status.storeId] : [];
  const checked = [...stores].flatMap(([store, { lastChecked }]) => (lastChecked >= index ? store : []));
  const clean = [...checked, ...answering];
  if (clean.length === 0)
    return isUnreachable(server) && !isRetiredIn(retired) ? 'unchecked' : 'possible member';
  // A new disk says nothing about the disk that it replaced.
  const older = [...stores].flatMap(([store, { firstNamed }]) => (firstNamed < index ? store : []));
  const diskBefore = older.at(-1);
  return diskBefore === undefined || clean.includes(diskBefore) ? 'ruled out' : 'possible member';
}

function isUnreachable({ answer }: ObservedServer): boolean {
  return answer.kind === 'silent' || answer.kind === 'other cluster';
}

/** The stores of each server, oldest first. */
function storeHistories({ path, servers, retired }: HiddenSiblingInput): StoreHistories {
  const histories = new Map<ServerId, Map<StoreId, StoreHistory>>();
  const note = (
    { serverId, storeId }: { serverId: ServerId; storeId: StoreId },
    index: number,
  ): StoreHistory => {
    const stores = histories.get(serverId) ?? new Map<StoreId, StoreHistory>();
    const history = stores.get(storeId) ?? { firstNamed: index, lastChecked: -1 };
    histories.set(serverId, stores.set(storeId, history));
    return history;
  };
  path.forEach(({ nodeset, descriptor }, index) => {
    for (const member of nodeset) note(member, index);
    for (const store of descriptor?.stores ?? []) note(store, index).lastChecked = index;
  });
  // A server that was retired before this log was created is named only by other logs.
  const unnamed = new Set(servers.flatMap(({ serverId }) => (histories.has(serverId) ? [] : serverId)));
  if (unnamed.size === 0 || retired.length === 0) return histories;
  for (const [serverId, stores] of storesOfAnyLog(servers))
    if (unnamed.has(serverId)) for (const storeId of stores) note({ serverId, storeId }, path.length);
  return histories;
}

/**
 * Finds loglets that have no mark of installation but may have been activated on other members. Returns the servers
 * that hold them, keyed by the loglets' predecessor.
 */
function undecidedSiblings(witnesses: Witnesses): Map<LogletId, Set<ServerId>> {
  const holders = new Map<LogletId, Set<ServerId>>();
  for (const info of witnesses.loglets) {
    const { predecessor, installed, copies } = info;
    if (predecessor === undefined || installed.length > 0) continue;
    if (isDeadOnArrival(info) || isIncomplete(info, witnesses)) continue;
    const servers = copies.map(({ serverId }) => serverId);
    holders.set(predecessor, new Set([...(holders.get(predecessor) ?? []), ...servers]));
  }
  return holders;
}

/** If snapshots are required, a sibling was written to the repository before its activation, and would be in the evidence. */
function isListedInRepository(
  { mode, repositoryId }: SnapshotPolicy,
  { repository, chains }: HiddenSiblingInput,
): boolean {
  return (
    mode === 'required' &&
    repository?.canFence === true &&
    repository.repositoryId === repositoryId &&
    chains.some(({ source }) => source === 'snapshot')
  );
}
