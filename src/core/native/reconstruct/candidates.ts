import { largest } from '../../compare.ts';
import type { NodesetMember } from '../../durability.ts';
import type { ChainEvidence, Copy, ObservedServer } from '../../evidence.ts';
import type { Position, ServerId, StoreId } from '../../ids.ts';
import { containsCommitQuorum, isSealQuorum, quorumSystem, setsThatWouldSeal } from '../../quorum.ts';
import { lastSegment } from '../chain.ts';
import { type Coverage, coverage, type NonWitness } from '../coverage.ts';
import { compareGenerations } from '../generation.ts';
import type { RecordedLocations } from '../pastLocations.ts';
import { committedLowerBound, tailAnswers } from '../tail.ts';
import { type LogletInfo, successorTerms } from './logletInfo.ts';
import { once } from './order.ts';
import type { Claim } from './trim.ts';

/** The evidence for deciding whether a loglet could exist that we have not seen. */
export interface Witnesses {
  readonly path: readonly LogletInfo[];
  /** Every loglet that anything mentions. */
  readonly loglets: readonly LogletInfo[];
  readonly servers: readonly ObservedServer[];
  readonly chains: readonly ChainEvidence[];
  readonly trims: readonly Claim[];
  readonly damagedServers: ReadonlySet<ServerId>;
  readonly locations: RecordedLocations;
  /**
   * The greatest generation number in the evidence, excluding the fence of the current recovery. Recoveries up
   * to it may have made decisions that we have not seen.
   */
  readonly latestGeneration: number;
}

/**
 * A candidate that accepted no entry itself, but may have a successor that none of the witnesses could have
 * seen.
 */
export interface UnseenSuccessor {
  readonly candidate: LogletInfo;
  readonly nonWitnesses: readonly NonWitness[];
}

/**
 * Returns the copies that count towards quorums. Their store is the one that the nodeset names, is in
 * service, and answers now.
 */
export function liveMembers(info: LogletInfo): Copy[] {
  return info.copies.filter(
    (copy) =>
      !copy.offline &&
      copy.state.partial !== true &&
      copy.state.later !== true &&
      copy.retired !== true &&
      info.nodeset.some((member) => member.serverId === copy.serverId && member.storeId === copy.storeId),
  );
}

/**
 * Returns all copies that can serve entries now: those of members, and later and partial copies, which count
 * towards no quorum.
 */
export function liveCopies(info: LogletInfo): Copy[] {
  const members = liveMembers(info);
  return info.copies.filter(
    (copy) =>
      members.includes(copy) ||
      ((copy.state.later ?? copy.state.partial) === true && !copy.offline && copy.retired !== true),
  );
}

/** Returns the tails of the partial copies that answer now. */
export function partialTails(info: LogletInfo): { serverId: ServerId; localTail: Position }[] {
  return liveCopies(info)
    .filter(({ state }) => state.partial === true)
    .map(({ serverId, state: { localTail } }) => ({ serverId, localTail }));
}

export function serversOf(copies: readonly Copy[]): Set<ServerId> {
  return new Set(copies.map((copy) => copy.serverId));
}

/**
 * A loglet that is unsealed on a commit quorum cannot have been sealed on a seal quorum, so it has no
 * successor.
 */
export function isUnsealed(info: LogletInfo): boolean {
  if (info.durability === undefined || info.descriptor === undefined || info.close !== undefined)
    return false;
  const unsealed = liveMembers(info).filter((copy) => !copy.state.sealed);
  return containsCommitQuorum(quorumSystem(info.durability, info.nodeset), serversOf(unsealed));
}

export function isActiveOnQuorum(info: LogletInfo): boolean {
  if (info.durability === undefined) return false;
  const active = liveMembers(info).filter((copy) => copy.state.activatedAt !== undefined);
  return containsCommitQuorum(quorumSystem(info.durability, info.nodeset), serversOf(active));
}

/**
 * Reports whether the responders intersect every commit quorum. If so, no entry can ever be acknowledged
 * without one of them.
 */
export function respondersSeal(info: LogletInfo): boolean {
  if (info.durability === undefined) return false;
  return isSealQuorum(quorumSystem(info.durability, info.nodeset), serversOf(liveMembers(info)));
}

/**
 * Reports whether a candidate has no mark of installation and its responders are a seal quorum. Such a
 * candidate never held an acknowledged entry, because it is not activated on the responders. It never can,
 * because we seal the responders before we conclude anything.
 */
export function isDeadOnArrival(candidate: LogletInfo): boolean {
  return candidate.installed.length === 0 && respondersSeal(candidate);
}

/**
 * Reports whether a store in the candidate's nodeset answers without holding it. The candidate was then not
 * provisioned everywhere, so it was never installed, and the fence ensures that it never will be. A store
 * whose trim point has reached the candidate's start may have dropped it, so that store proves nothing.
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

/** Returns the sets of unreachable servers that would make a candidate decidable, for display. */
export function setsThatWouldDecide(candidate: LogletInfo): ServerId[][] {
  if (candidate.durability === undefined) return candidate.nodeset.map((member) => [member.serverId]);
  const system = quorumSystem(candidate.durability, candidate.nodeset);
  return setsThatWouldSeal(system, serversOf(liveMembers(candidate)));
}

/** Finds the non-witnesses for a successor of `tip`, and whether they could be its nodeset. */
export function coverageAfter(tip: LogletInfo, witnesses: Witnesses): Coverage {
  const stores = oldStores([...witnesses.path, tip]);
  const found = coverageWith(tip, stores, { ...witnesses, storesOf: knownStores(witnesses) });
  if (found.canHost || found.nonWitnesses.length === 0) return found;
  // A trim never deletes the last loglet, so that loglet is still on non-witnesses. The rules that placed it
  // are gone with its predecessors, so any non-witness could be its nodeset.
  return mayBeTrimmedPast(tip, witnesses) ? { ...found, canHost: true } : found;
}

/**
 * Reports whether a trim may have deleted a successor of the loglet from the witnesses. A trim deletes only
 * loglets that start below the trim point, and a successor cannot start below a position that is known to be
 * committed.
 *
 * Example: A is on s1, s2 and s3, and s1 is down with entries that were never acknowledged. The log moves to
 * B (s2, s3) and then to an ensemble, and a trim deletes A and B from s2 and s3. If the ensemble fails and s1
 * returns, A looks like the last loglet, and s2 and s3 look like witnesses. Only the trim point, which lies
 * beyond the committed entries of A, shows that they are not.
 */
export function mayBeTrimmedPast(info: LogletInfo, { trims, chains }: Witnesses): boolean {
  const { durability, leastGeneration } = info;
  const answers = tailAnswers(liveMembers(info));
  const committed = [
    durability === undefined ? info.start : committedLowerBound({ ...info, durability }, answers),
    ...info.copies.map(({ state }) => state.knownCommitted),
    ...chains.flatMap(({ chain }) => (lastSegment(chain).logletId === info.logletId ? chain.trimPoint : [])),
  ].reduce(largest);
  return trims.some(
    ({ trimPoint, generation }) =>
      trimPoint > committed &&
      (leastGeneration === undefined || compareGenerations(generation, leastGeneration) >= 0),
  );
}

/**
 * Returns a function that computes the coverage after one loglet of the path, as if the path ended there. The
 * stores are indexed once, so that checking every loglet of a long chain takes linear time.
 */
function coverageAlong(witnesses: Witnesses): (info: LogletInfo, position: number) => Coverage {
  const firstNamed = new Map<StoreId, number>();
  for (const [position, info] of witnesses.path.entries())
    for (const store of oldStores([info])) if (!firstNamed.has(store)) firstNamed.set(store, position);
  const indexed = { ...witnesses, storesOf: knownStores(witnesses) };
  return (info, position) => {
    const has = (store: StoreId): boolean => (firstNamed.get(store) ?? Infinity) <= position;
    return coverageWith(info, { has }, indexed);
  };
}

type StoresByServer = ReadonlyMap<ServerId, ReadonlySet<StoreId>>;

/** A server that left before this log was created is named only by other logs. */
function knownStores({ servers, loglets }: Witnesses): StoresByServer {
  return new Map([...storesOfAnyLog(servers), ...storesOfLog(loglets)]);
}

const storesOfLog = once((loglets: readonly LogletInfo[]) => storesByServer(loglets));

function coverageWith(
  tip: LogletInfo,
  oldStores: Pick<ReadonlySet<StoreId>, 'has'>,
  { servers, storesOf, damagedServers, chains, locations }: Witnesses & { readonly storesOf: StoresByServer },
): Coverage {
  const retired = new Set(tip.descriptor?.retired ?? []);
  const rules = successorTerms(tip, chains)?.nextRules;
  return coverage({ servers, oldStores, retired, storesOf, damagedServers, rules, locations });
}

/**
 * A candidate may have been installed, never activated, and then sealed and extended. The client that
 * extended it followed the *candidate's* rules, so the successor's nodeset may be smaller than the tip's
 * rules allow. Each candidate therefore needs the same coverage proof as the tip, unless it is unsealed on a
 * commit quorum.
 */
export function unseenSuccessors(candidates: readonly LogletInfo[], witnesses: Witnesses): UnseenSuccessor[] {
  return candidates.flatMap((candidate) => {
    if (isUnsealed(candidate)) return [];
    const { nonWitnesses, canHost } = coverageAfter(candidate, witnesses);
    return canHost ? [{ candidate, nonWitnesses }] : [];
  });
}

/**
 * Finds the loglets from which an unseen recovery may have continued the log. A recovery may drop the last
 * loglets of a path if they never held an acknowledged entry. It then continues from an earlier loglet, under
 * *that* loglet's rules.
 *
 * This is possible for a loglet if the servers know a later generation than all of the loglet's successors
 * show. The coverage proof must then also rule out a successor that such a recovery installed.
 */
export function unseenDecisions(witnesses: Witnesses): UnseenSuccessor[] {
  const { path, latestGeneration } = witnesses;
  const found: UnseenSuccessor[] = [];
  const coverageAt = coverageAlong(witnesses);
  let shown = 0;
  for (let after = path.length - 1; after > 0; after -= 1) {
    shown = Math.max(shown, path[after]?.generation?.number ?? 0);
    const candidate = path[after - 1];
    if (candidate === undefined || shown >= latestGeneration) break;
    const { nonWitnesses, canHost } = coverageAt(candidate, after - 1);
    if (canHost) found.push({ candidate, nonWitnesses });
  }
  return found.reverse();
}

/** Returns the non-witnesses, if they could hold a second successor of any loglet on the path. */
export function hostsOfOtherSide(witnesses: Witnesses): readonly NonWitness[] {
  const coverageAt = coverageAlong(witnesses);
  for (const [index, info] of witnesses.path.entries()) {
    const { nonWitnesses, canHost } = coverageAt(info, index);
    if (canHost) return nonWitnesses;
  }
  return [];
}

/** The stores that these loglets name. Each is at least as old as the last of them. */
export function oldStores(path: readonly LogletInfo[]): Set<StoreId> {
  const stores = new Set<StoreId>();
  for (const info of path) {
    for (const member of info.nodeset) stores.add(member.storeId);
    for (const seen of info.descriptor?.stores ?? []) stores.add(seen.storeId);
  }
  return stores;
}

/**
 * Collects the stores of each server from all loglets, including those outside the chain. Even an orphan can
 * show that a server came back with a different disk.
 */
export function storesByServer(
  loglets: Iterable<Pick<LogletInfo, 'nodeset' | 'descriptor'>>,
): Map<ServerId, Set<StoreId>> {
  const stores = new Map<ServerId, Set<StoreId>>();
  const add = (id: ServerId, store: StoreId): void => {
    const held = stores.get(id);
    if (held === undefined) stores.set(id, new Set([store]));
    else held.add(store);
  };
  // Decoded loglets share a few distinct lists, so each list is read only once.
  const lists = new Set<readonly Pick<NodesetMember, 'serverId' | 'storeId'>[]>();
  for (const { nodeset, descriptor } of loglets) {
    lists.add(nodeset);
    if (descriptor !== undefined) lists.add(descriptor.stores);
  }
  for (const list of lists) for (const { serverId, storeId } of list) add(serverId, storeId);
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
