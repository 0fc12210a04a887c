import type { SuccessorRule } from '../../durability.ts';
import type { ObservedServer, RepositoryEvidence } from '../../evidence.ts';
import type { LogletId, ServerId, StoreId } from '../../ids.ts';
import { lastSegment, type SnapshotPolicy } from '../chain.ts';
import { ANY_NODESET } from '../descriptor.ts';
import { compareGenerations } from '../generation.ts';
import { mayHaveHosted } from '../pastLocations.ts';
import { isDeadOnArrival, isIncomplete, isUnsealed, storesOfAnyLog, type Witnesses } from './candidates.ts';
import { newestSnapshot, whyStale } from './end.ts';
import { type LogletInfo, successorTerms } from './logletInfo.ts';

/** A loglet of the chain that may have an installed sibling on disks that were never checked. */
export interface HiddenSibling {
  readonly of: LogletInfo;
  /**
   * Servers that are unreachable or damaged, and that no reconfiguration has checked since that loglet was
   * provisioned.
   */
  readonly unchecked: readonly ServerId[];
  /** Servers whose disk was replaced before any reconfiguration had checked it. */
  readonly replaced: readonly ServerId[];
}

export interface SiblingSearch {
  readonly hiddenSibling?: HiddenSibling;
  /** Only the repository rules out a sibling, so the plan must assume that it was never rolled back. */
  readonly reliesOnRepository: boolean;
}

interface HiddenSiblingInput extends Witnesses {
  readonly repository: RepositoryEvidence | undefined;
  readonly retired: readonly StoreId[];
}

/**
 * Finds the earliest loglet of the chain that may have been built on an outdated register (protocol §5,
 * hidden siblings).
 *
 * Example: the log moves from A (s1, s2, s3) to B (s4, s5, s6) while s1 and s2 are down. Then s3 to s6 fail,
 * an old register that ends with A is restored, and the log moves to C (s1, s2, s7). Nothing on s1, s2 or s7
 * mentions B, so the chain A, C looks complete.
 *
 * A descriptor's `stores` lists only stores that held no sibling of that loglet or of its ancestors. C lists
 * s1, s2 and s7. The servers that no descriptor from C on lists, and that do not answer now, are enough for a
 * nodeset, so B cannot be ruled out.
 */
export function findHiddenSibling(input: HiddenSiblingInput): SiblingSearch {
  const { path } = input;
  // Skip the loglets after the last known descriptor. They have no reachable server, so the end of the chain
  // is already in doubt.
  const newest = path.findLastIndex(({ descriptor }) => descriptor !== undefined);
  let described = path[newest]?.descriptor;
  if (described === undefined || newest === 0) return { reliesOnRepository: false };
  const histories = storeHistories(input);
  if (!input.servers.some((server) => mayRaiseDoubt(server, newest, histories, input)))
    return { reliesOnRepository: false };
  const undecided = undecidedSiblings(input);
  let hiddenSibling: HiddenSibling | undefined;
  let reliesOnRepository = false;
  for (let index = newest; index > 0; index -= 1) {
    const [parent, child] = [path[index - 1], path[index]];
    if (parent === undefined || child === undefined || wasChosenByRecovery(child, path[newest])) break;
    // A loglet that was trimmed or lost has no descriptor, so use the nearest later descriptor instead.
    described = parent.descriptor ?? described;
    const terms = successorTerms(parent, input.chains);
    const { snapshots } = terms ?? described;
    const nextRules = terms?.nextRules ?? (isTrimmed(index - 1, input) ? described.nextRules : ANY_NODESET);
    const siblings = undecided.get(parent.logletId);
    const rules = siblings === undefined ? nextRules : [...nextRules, ...siblings.rules];
    const link = {
      index,
      parent,
      child,
      rules,
      retiredBefore: described.retired,
      holders: siblings?.holders,
    };
    const doubt = findDoubt(link, histories, input);
    if (doubt === undefined) continue;
    if (wouldListSibling(child, snapshots, input)) reliesOnRepository = true;
    else hiddenSibling = doubt;
  }
  return { ...(hiddenSibling && { hiddenSibling }), reliesOnRepository };
}

/**
 * A shortcut for long chains. A server with one disk, which answers or was just checked, is clean for every
 * link.
 */
function mayRaiseDoubt(
  server: ObservedServer,
  newest: number,
  histories: StoreHistories,
  input: HiddenSiblingInput,
): boolean {
  const [only, ...others] = histories.get(server.serverId) ?? [];
  if (others.length > 0) return true;
  const answering = answeringStore(server, input);
  if (answering !== undefined) return only !== undefined && only[0] !== answering;
  return only?.[1].lastChecked !== newest;
}

/**
 * A recovery that kept a loglet has overruled its siblings, with a proof or with the operator's consent. That
 * decision is final.
 */
function wasChosenByRecovery({ leastGeneration: own }: LogletInfo, newest: LogletInfo | undefined): boolean {
  return (
    own !== undefined && newest?.generation !== undefined && compareGenerations(newest.generation, own) > 0
  );
}

/** The step from the loglet at `index - 1` of the path to the one at `index`. */
interface Link {
  readonly index: number;
  readonly parent: LogletInfo;
  readonly child: LogletInfo;
  readonly rules: readonly SuccessorRule[];
  readonly retiredBefore: readonly StoreId[];
  /** Responders that hold a sibling that may have been activated on other servers. */
  readonly holders: ReadonlySet<ServerId> | undefined;
}

/**
 * Two path indexes for a store: the first loglet that names the store, and the last loglet whose descriptor
 * lists it as checked (-1 if none does).
 */
interface StoreHistory {
  readonly firstNamed: number;
  lastChecked: number;
}

type StoreHistories = ReadonlyMap<ServerId, ReadonlyMap<StoreId, StoreHistory>>;

/**
 * The part that a server could have had in a sibling's nodeset. A `possible member` counts toward that
 * nodeset, but raises no doubt by itself: an operator has retired it, or it answers with the disk that it had
 * at the time.
 */
type Role = 'ruled out' | 'possible member' | 'unchecked' | 'replaced';

/** Returns the doubt about a link, if a sibling's nodeset fits on the servers that are not ruled out. */
function findDoubt(
  link: Link,
  histories: StoreHistories,
  input: HiddenSiblingInput,
): HiddenSibling | undefined {
  const roles = input.servers.map((server) => ({
    server,
    role: roleInLink(server, link, histories.get(server.serverId) ?? new Map(), input),
  }));
  const hosts = roles.filter(({ role }) => role !== 'ruled out').map(({ server }) => server);
  const oldStores = {
    has: (store: StoreId) =>
      hosts.some(
        ({ serverId }) => (histories.get(serverId)?.get(store)?.firstNamed ?? Infinity) < link.index,
      ),
  };
  if (!mayHaveHosted(link.rules, hosts, { locations: input.locations, oldStores })) return undefined;
  const having = (wanted: Role) =>
    roles.flatMap(({ server, role }) => (role === wanted ? server.serverId : []));
  const [unchecked, replaced] = [having('unchecked'), having('replaced')];
  return unchecked.length + replaced.length > 0 ? { of: link.child, unchecked, replaced } : undefined;
}

function roleInLink(
  server: ObservedServer,
  link: Link,
  stores: ReadonlyMap<StoreId, StoreHistory>,
  input: HiddenSiblingInput,
): Role {
  const { index, retiredBefore, holders } = link;
  const isRetiredIn = (list: readonly StoreId[]): boolean =>
    stores.size > 0 && [...stores.keys()].every((store) => list.includes(store));
  if (isRetiredIn(retiredBefore)) return 'ruled out';
  if (holders?.has(server.serverId)) return 'possible member';
  const answering = answeringStore(server, input);
  const checked = [...stores].flatMap(([store, { lastChecked }]) => (lastChecked >= index ? store : []));
  if (answering === undefined && checked.length === 0)
    return isRetiredIn(input.retired) ? 'possible member' : 'unchecked';
  // If the chain names no earlier disk, the server may have been added later. The plan states that as an
  // assumption.
  const older = [...stores].flatMap(([store, { firstNamed }]) => (firstNamed < index ? store : []));
  const diskBefore = older.at(-1) ?? checked[0] ?? answering;
  if (diskBefore === undefined || checked.includes(diskBefore)) return 'ruled out';
  if (diskBefore === answering) return isTrimmedPast(server, link, input) ? 'possible member' : 'ruled out';
  // A new disk says nothing about the disk that it replaced.
  return input.retired.includes(diskBefore) || isTrimmed(index, input) ? 'possible member' : 'replaced';
}

function answeringStore(
  { serverId, answer }: ObservedServer,
  { damagedServers }: HiddenSiblingInput,
): StoreId | undefined {
  const isWitness = answer.kind === 'answered' || answer.kind === 'unadmitted';
  return isWitness && !damagedServers.has(serverId) ? answer.status.storeId : undefined;
}

/** The server's trim may have come from the sibling's side, and may have deleted the sibling. */
function isTrimmedPast({ serverId }: ObservedServer, { parent }: Link, { trims }: Witnesses): boolean {
  return trims.some(({ by, trimPoint }) => by === serverId && trimPoint > parent.start);
}

/**
 * Whether a trim deleted the descriptor of the loglet at this index of the path, and with it the record of its
 * rules and of the disks that were checked. Every trimmed log would be unproven for want of that record, so the
 * plan states an assumption instead. A trim point inside a loglet deletes no descriptor, so that one was lost.
 */
export function isTrimmed(index: number, { path, trims }: Witnesses): boolean {
  const [loglet, next] = [path[index], path[index + 1]];
  if (loglet === undefined || next === undefined || loglet.descriptor !== undefined) return false;
  return trims.some(({ trimPoint }) => trimPoint > loglet.start && trimPoint >= next.start);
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
 * The loglets that succeed one loglet without a mark of installation, and that may still have led to entries.
 */
interface UndecidedSiblings {
  /** The responders that hold them. */
  readonly holders: Set<ServerId>;
  /** The rules for their own successors. */
  readonly rules: SuccessorRule[];
}

/**
 * Finds loglets that have no mark of installation, keyed by their predecessor. Such a loglet may have been
 * activated on other members, or may have been extended without ever being activated.
 */
function undecidedSiblings(witnesses: Witnesses): Map<LogletId, UndecidedSiblings> {
  const found = new Map<LogletId, UndecidedSiblings>();
  for (const info of witnesses.loglets) {
    const { predecessor, installed, copies, descriptor } = info;
    if (predecessor === undefined || installed.length > 0 || isIncomplete(info, witnesses)) continue;
    const siblings = found.get(predecessor) ?? { holders: new Set(), rules: [] };
    found.set(predecessor, siblings);
    if (!isDeadOnArrival(info)) for (const { serverId } of copies) siblings.holders.add(serverId);
    if (!isUnsealed(info)) siblings.rules.push(...(descriptor?.nextRules ?? []));
  }
  return found;
}

/**
 * If snapshots are required, a sibling was written to the repository before its activation, and would be in
 * the evidence. The repository may lack the chain's own loglet only while that loglet waits for its snapshot.
 * Otherwise it is an older copy, and shows nothing.
 */
function wouldListSibling(
  child: LogletInfo,
  { mode, repositoryId }: SnapshotPolicy,
  input: HiddenSiblingInput,
): boolean {
  const { repository, chains, path } = input;
  const newest = newestSnapshot(chains);
  if (mode !== 'required' || newest === undefined) return false;
  if (repository?.canFence !== true || repository.repositoryId !== repositoryId) return false;
  const listed = lastSegment(newest).index;
  if (listed >= child.index) return true;
  const unlisted = path.filter(({ index }) => index > listed);
  return whyStale(input, newest, unlisted) === undefined;
}
