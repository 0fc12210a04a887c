import { smallest } from '../../compare.ts';
import type { ChainEvidence, Copy, Observation, ObservedServer } from '../../evidence.ts';
import type { LogId, Position, StoreId } from '../../ids.ts';
import type { Chain } from '../chain.ts';
import { compareGenerations, type Generation } from '../generation.ts';
import type { LogletInfo } from './logletInfo.ts';
import { trimsIn } from './order.ts';
import { firstPossible } from './segments.ts';

export interface TrimFinding {
  /**
   * Where the rebuilt log begins. An unconfirmed claim never hides an entry that a store holds or may hold.
   */
  readonly trimPoint: Position;
  /** The trim point that stores and registers report. */
  readonly confirmed: Position;
  /**
   * The largest trim point that any source claims, never below `trimPoint`. Entries below it that no store
   * holds count as trimmed, not as lost.
   */
  readonly claimed: Position;
  /** The source of `claimed`, if no store or register confirms it. */
  readonly claimedBy?: string;
  /** The claim is undone from this position on, because the repository can restore the entries. */
  readonly undoneFrom?: Position;
  /** Trim points that are ignored because a recovery had already replaced the control plane that set them. */
  readonly ignored: readonly { readonly by: string; readonly trimPoint: Position }[];
}

/** A trim point, and the source that reports it. */
export interface Claim {
  readonly by: string;
  readonly trimPoint: Position;
  readonly generation: Generation;
}

/**
 * A trim updates the register first and then the stores, which record it before they drop data. A trim point
 * from a register or a store is therefore reliable.
 *
 * A trim point that only a snapshot or a cache reports may be right (no store was told yet) or wrong.
 * Trusting a wrong one would hide entries that all servers hold, whereas ignoring a right one only exposes
 * entries that were due to be trimmed. It is therefore applied only to entries that no store holds.
 */
export function findTrim(
  logId: LogId,
  { servers, chains, restorable }: Pick<Observation, 'servers' | 'chains' | 'restorable'>,
  { path, retired }: { path: readonly LogletInfo[]; retired: ReadonlySet<StoreId> },
): TrimFinding {
  const isCopy = ({ source }: ChainEvidence) => source === 'snapshot' || source === 'cache';
  const firm = [
    ...servers.flatMap((server) => trimsOn(server, logId)),
    ...chains.filter((one) => !isCopy(one)).map(toClaim),
    ...path.flatMap(toRestoredClaim),
  ];
  const copied = chains.filter(isCopy).map(toClaim);
  const confirmed = highestClaim(firm.filter((claim) => isValid(claim, path)))?.trimPoint ?? 0n;
  const most = highestClaim(copied.filter((claim) => isValid(claim, path)));
  const ignored = [...firm, ...copied].filter(
    (claim) => !isValid(claim, path) && claim.trimPoint > confirmed,
  );
  if (most === undefined || most.trimPoint <= confirmed)
    return { trimPoint: confirmed, confirmed, claimed: confirmed, ignored };
  const { trimPoint: claimed, by: claimedBy } = most;
  const held = firstPossible({ from: confirmed, to: claimed }, path, { servers, retired });
  const backedUp = restorable?.find((one) => one.logId === logId)?.from;
  if (backedUp === undefined || backedUp < confirmed)
    return { trimPoint: held, confirmed, claimed, claimedBy, ignored };
  return {
    trimPoint: smallest(held, backedUp),
    confirmed,
    claimed,
    claimedBy,
    undoneFrom: backedUp,
    ignored,
  };
}

/** Every trim point that any source reports, whether or not it is reliable. */
export function listTrims(
  logId: LogId,
  { servers, chains }: { servers: readonly ObservedServer[]; chains: readonly ChainEvidence[] },
): Claim[] {
  return [...servers.flatMap((server) => trimsOn(server, logId)), ...chains.map(toClaim)];
}

function trimsOn({ serverId, answer }: ObservedServer, logId: LogId): Claim[] {
  if (answer.kind !== 'answered') return [];
  const trims = trimsIn(answer.trims, logId);
  return trims.map(({ trimPoint, generation }) => ({ by: serverId, trimPoint, generation }));
}

function toClaim({ name, chain: { trimPoint, generation } }: ChainEvidence): Claim {
  return { by: name, trimPoint, generation };
}

/** A restored log begins at the trim point of its source. No store records that as a trim before the log is open. */
function toRestoredClaim({ descriptor }: LogletInfo): Claim[] {
  if (descriptor?.restored === undefined || descriptor.index > 0) return [];
  const { logletId, start, generation } = descriptor;
  return [{ by: `the restored loglet ${logletId}`, trimPoint: start, generation }];
}

function highestClaim(claims: readonly Claim[]): Claim | undefined {
  return claims.reduce<Claim | undefined>(
    (most, claim) => (most === undefined || claim.trimPoint > most.trimPoint ? claim : most),
    undefined,
  );
}

/**
 * A claimed trim point is invalid if it lies above the start of the first loglet that a later generation
 * created. The control plane that made the claim had already been replaced.
 *
 * If a loglet has no descriptor, only the generations of the chains that list it are known. The loglet counts
 * as later if its own generation could be later than the claim's.
 */
function isValid(claim: Claim, path: readonly LogletInfo[]): boolean {
  const later = path.find(
    ({ leastGeneration }) =>
      leastGeneration !== undefined && compareGenerations(leastGeneration, claim.generation) > 0,
  );
  return later === undefined || claim.trimPoint <= later.start;
}

/** A rebuilt register inherits the retired stores, and the dismissed loglets, from all the evidence. */
export function retiredStores(path: readonly LogletInfo[], chains: readonly ChainEvidence[]): StoreId[] {
  const stores = new Set<StoreId>(chains.flatMap(({ chain }) => chain.retired));
  for (const info of path) for (const store of info.descriptor?.retired ?? []) stores.add(store);
  return [...stores].sort();
}

export function dismissedIn(chains: readonly ChainEvidence[]): Pick<Chain, 'dismissed'> {
  const all = new Set(chains.flatMap(({ chain }) => chain.dismissed ?? []));
  return all.size === 0 ? {} : { dismissed: [...all].sort() };
}

/** The largest chain version in any of the evidence. */
export function versionSeen(copies: readonly Copy[], chains: readonly ChainEvidence[]): number {
  let seen = chains.reduce((most, { chain }) => Math.max(most, chain.version), 0);
  for (const { state } of copies) {
    const { descriptor, activatedAt = 0, close } = state;
    seen = Math.max(seen, descriptor.chainVersion, activatedAt, close?.successor.chainVersion ?? 0);
  }
  return seen;
}
