import { coverage, type NonWitness } from '../coverage.ts';
import type { ChainEvidence, Copy, ObservedServer } from '../evidence.ts';
import type { ServerId, StoreId } from '../ids.ts';
import { containsCommitQuorum, isSealQuorum, quorumSystem, setsThatWouldSeal } from '../quorum.ts';
import { type LogletInfo, successorTerms } from './logletInfo.ts';
import { once } from './order.ts';

/** What the question "could there be a loglet that nobody here has seen?" is asked of. */
export interface Witnesses {
  readonly path: readonly LogletInfo[];
  /** Every loglet that anything mentions. */
  readonly loglets: readonly LogletInfo[];
  readonly servers: readonly ObservedServer[];
  readonly chains: readonly ChainEvidence[];
  readonly damagedServers: ReadonlySet<ServerId>;
  /** The greatest number of a generation that anything tells of: recoveries up to it may have decided unseen. */
  readonly latestGeneration: number;
}

/** A candidate that took no entry itself, and whose successor nobody here can have seen. */
export interface UnseenSuccessor {
  readonly candidate: LogletInfo;
  readonly nonWitnesses: readonly NonWitness[];
}

/** Copies that count for quorums: the very store that the nodeset names, in service, answering now. */
export function liveMembers(info: LogletInfo): Copy[] {
  return info.copies.filter(
    (copy) =>
      !copy.offline &&
      copy.retired !== true &&
      info.nodeset.some((member) => member.serverId === copy.serverId && member.storeId === copy.storeId),
  );
}

/** All that give entries back now: the members, and later copies, which no quorum counts. */
export function liveCopies(info: LogletInfo): Copy[] {
  const members = liveMembers(info);
  return info.copies.filter(
    (copy) => members.includes(copy) || (copy.state.later === true && !copy.offline && copy.retired !== true),
  );
}

export function serversOf(copies: readonly Copy[]): Set<ServerId> {
  return new Set(copies.map((copy) => copy.serverId));
}

/** Unsealed on a commit quorum: nobody can have sealed it on a seal quorum, so it has no successor. */
export function isUnsealed(info: LogletInfo): boolean {
  if (info.durability === undefined || info.descriptor === undefined || info.close !== undefined)
    return false;
  const unsealed = liveMembers(info).filter((copy) => !copy.state.sealed);
  return containsCommitQuorum(quorumSystem(info.durability, info.nodeset), serversOf(unsealed));
}

/** Whether those who answer meet every commit quorum: nothing can be acknowledged, now or ever, without one of them. */
export function respondersSeal(info: LogletInfo): boolean {
  if (info.durability === undefined) return false;
  return isSealQuorum(quorumSystem(info.durability, info.nodeset), serversOf(liveMembers(info)));
}

/**
 * Unmarked, and its responders are a seal quorum: not activated on them now, and sealed by us before anything is
 * concluded, it never held and never can hold an acknowledged entry.
 */
export function isDeadOnArrival(candidate: LogletInfo): boolean {
  return candidate.installed.length === 0 && respondersSeal(candidate);
}

/**
 * Whether a store of its nodeset answers without it. It was not provisioned everywhere, so it was never installed, and
 * behind the fence it never will be. A store that trimmed so far may have dropped it: that one tells nothing.
 */
export function isIncomplete(candidate: LogletInfo, witnesses: Witnesses): boolean {
  const holders = serversOf(candidate.copies);
  return witnesses.servers.some(({ serverId, answer }) => {
    if (answer.kind !== 'answered' || answer.offline || holders.has(serverId)) return false;
    if (witnesses.damagedServers.has(serverId)) return false;
    if (answer.trims.some(({ trimPoint }) => trimPoint > 0n && trimPoint >= candidate.start)) return false;
    return candidate.nodeset.some(
      (member) => member.serverId === serverId && member.storeId === answer.status.storeId,
    );
  });
}

/** For people: which silent servers would make a candidate decidable. */
export function setsThatWouldDecide(candidate: LogletInfo): ServerId[][] {
  if (candidate.durability === undefined) return candidate.nodeset.map((member) => [member.serverId]);
  const system = quorumSystem(candidate.durability, candidate.nodeset);
  return setsThatWouldSeal(system, serversOf(liveMembers(candidate)));
}

/** Who did not witness the successor of the last loglet of this path, and whether they could be its nodeset. */
export function coverageAfter(tip: LogletInfo, witnesses: Witnesses) {
  return coverage({
    servers: witnesses.servers,
    oldStores: oldStores([...witnesses.path, tip]),
    retired: new Set(tip.descriptor?.retired ?? []),
    // A server that left before this log was made is named by other logs only.
    storesOf: new Map([...storesOfAnyLog(witnesses.servers), ...storesByServer(witnesses.loglets)]),
    damagedServers: witnesses.damagedServers,
    rules: successorTerms(tip, witnesses.chains)?.nextRules,
  });
}

/**
 * A candidate may have been installed, never activated, then sealed and extended by a reconfigurer that is bound by
 * the *candidate's* rules: its successor may be smaller than any that the tip allows. Unless the candidate is unsealed
 * on a commit quorum, it is asked the same question as the tip.
 */
export function unseenSuccessors(candidates: readonly LogletInfo[], witnesses: Witnesses): UnseenSuccessor[] {
  return candidates.flatMap((candidate) => {
    if (isUnsealed(candidate)) return [];
    const { nonWitnesses, canHost } = coverageAfter(candidate, witnesses);
    return canHost ? [{ candidate, nonWitnesses }] : [];
  });
}

/**
 * A recovery may have left out the last loglets of this path (they never took an acknowledged entry) and gone on from
 * an earlier one, bound by *its* rules. Where servers know of a later generation than anything after that loglet
 * shows, the successor which that recovery installed is asked for as well.
 */
export function unseenDecisions(witnesses: Witnesses): UnseenSuccessor[] {
  const { path, latestGeneration } = witnesses;
  const found: UnseenSuccessor[] = [];
  let shown = 0;
  for (let after = path.length - 1; after > 0; after -= 1) {
    shown = Math.max(shown, path[after]?.generation?.number ?? 0);
    const candidate = path[after - 1];
    if (candidate === undefined || shown >= latestGeneration) break;
    const { nonWitnesses, canHost } = coverageAfter(candidate, { ...witnesses, path: path.slice(0, after) });
    if (canHost) found.push({ candidate, nonWitnesses });
  }
  return found.reverse();
}

/**
 * The servers that were not heard, if they could hold a second successor of any loglet of the path. Replaced disks count
 * toward its nodeset. Alone they hide nothing: what they held is gone.
 */
export function hostsOfOtherSide(witnesses: Witnesses): ServerId[] {
  for (const [index, info] of witnesses.path.entries()) {
    const { nonWitnesses, canHost } = coverageAfter(info, {
      ...witnesses,
      path: witnesses.path.slice(0, index),
    });
    const unheard = nonWitnesses.filter(({ why }) => why === 'silent' || why === 'other cluster');
    if (canHost && unheard.length > 0) return unheard.map(({ server }) => server.serverId);
  }
  return [];
}

function oldStores(path: readonly LogletInfo[]): Set<StoreId> {
  const stores = new Set<StoreId>();
  for (const info of path) {
    for (const member of info.nodeset) stores.add(member.storeId);
    for (const seen of info.descriptor?.stores ?? []) stores.add(seen.storeId);
  }
  return stores;
}

/** Of all loglets, also those beside the chain: an orphan, too, shows that a server came back with another disk. */
export function storesByServer(
  loglets: Iterable<Pick<LogletInfo, 'nodeset' | 'descriptor'>>,
): Map<ServerId, Set<StoreId>> {
  const stores = new Map<ServerId, Set<StoreId>>();
  const add = (id: ServerId, store: StoreId): void => {
    const held = stores.get(id);
    if (held === undefined) stores.set(id, new Set([store]));
    else held.add(store);
  };
  for (const info of loglets) {
    for (const member of info.nodeset) add(member.serverId, member.storeId);
    for (const seen of info.descriptor?.stores ?? []) add(seen.serverId, seen.storeId);
  }
  return stores;
}

export const storesOfAnyLog = once((servers: readonly ObservedServer[]) =>
  storesByServer(installedOn(servers)),
);

function* installedOn(servers: readonly ObservedServer[]) {
  for (const { answer } of servers) {
    if (answer.kind !== 'answered') continue;
    for (const { descriptor } of answer.loglets) yield { nodeset: descriptor.nodeset, descriptor };
  }
}
