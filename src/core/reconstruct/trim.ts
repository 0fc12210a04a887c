import type { Chain } from '../chain.ts';
import type { ChainEvidence, Copy, ObservedServer } from '../evidence.ts';
import { compareGenerations, type Generation } from '../generation.ts';
import type { LogId, Position, StoreId } from '../ids.ts';
import type { LogletInfo } from './logletInfo.ts';
import { trimsIn } from './order.ts';
import { firstPossible } from './segments.ts';

export interface TrimFinding {
  /** Where the rebuilt log begins: no entry that a store holds, or may hold, is hidden by a claim alone. */
  readonly trimPoint: Position;
  /** What stores and registers say: it was trimmed so far. */
  readonly confirmed: Position;
  /** The largest that anything says, never below `trimPoint`: what nobody holds below it was trimmed, and is not lost. */
  readonly claimed: Position;
  /** Who says so, where no store and no register does. */
  readonly claimedBy?: string;
  /** Trim points of a control plane that a recovery had already left behind: they are not believed. */
  readonly ignored: readonly { readonly by: string; readonly trimPoint: Position }[];
}

interface Claim {
  readonly by: string;
  readonly trimPoint: Position;
  readonly generation: Generation;
}

/**
 * A trim moves the register first, then the stores, which record it before they drop data. So what one of these says holds.
 * A snapshot or a cache alone may be right, when no store was told yet, and may be wrong: believed, it would hide entries
 * that all servers hold; not believed, it shows at worst what was to be trimmed. It is used for what nobody holds.
 */
export function findTrim(
  logId: LogId,
  { servers, chains }: { servers: readonly ObservedServer[]; chains: readonly ChainEvidence[] },
  { path, retired }: { path: readonly LogletInfo[]; retired: ReadonlySet<StoreId> },
): TrimFinding {
  const isCopy = ({ source }: ChainEvidence) => source === 'snapshot' || source === 'cache';
  const firm = [
    ...servers.flatMap((server) => trimsOn(server, logId)),
    ...chains.filter((one) => !isCopy(one)).map(toClaim),
  ];
  const copied = chains.filter(isCopy).map(toClaim);
  const confirmed = largest(firm.filter((claim) => isValid(claim, path)))?.trimPoint ?? 0n;
  const most = largest(copied.filter((claim) => isValid(claim, path)));
  const ignored = [...firm, ...copied].filter(
    (claim) => !isValid(claim, path) && claim.trimPoint > confirmed,
  );
  if (most === undefined || most.trimPoint <= confirmed)
    return { trimPoint: confirmed, confirmed, claimed: confirmed, ignored };
  const { trimPoint: claimed, by: claimedBy } = most;
  const held = firstPossible({ from: confirmed, to: claimed }, path, { servers, retired });
  return { trimPoint: held, confirmed, claimed, claimedBy, ignored };
}

function trimsOn({ serverId, answer }: ObservedServer, logId: LogId): Claim[] {
  if (answer.kind !== 'answered') return [];
  return trimsIn(answer.trims, logId).map(({ trimPoint, generation }) => ({
    by: serverId,
    trimPoint,
    generation,
  }));
}

function toClaim({ name, chain: { trimPoint, generation } }: ChainEvidence): Claim {
  return { by: name, trimPoint, generation };
}

function largest(claims: readonly Claim[]): Claim | undefined {
  return claims.reduce<Claim | undefined>(
    (most, claim) => (most === undefined || claim.trimPoint > most.trimPoint ? claim : most),
    undefined,
  );
}

/**
 * One of an older generation, lying above the first loglet that a later generation created, was set by a control plane
 * that no longer decides. Of a loglet without a descriptor only the generations that list it are known: where its own may
 * be later, it is.
 */
function isValid(claim: Claim, path: readonly LogletInfo[]): boolean {
  const later = path.find(
    ({ leastGeneration }) =>
      leastGeneration !== undefined && compareGenerations(leastGeneration, claim.generation) > 0,
  );
  return later === undefined || claim.trimPoint <= later.start;
}

/** A rebuilt register takes over from all evidence which stores were taken out of service, and which loglets were dealt with. */
export function retiredStores(path: readonly LogletInfo[], chains: readonly ChainEvidence[]): StoreId[] {
  const stores = new Set<StoreId>(chains.flatMap(({ chain }) => chain.retired));
  for (const info of path) for (const store of info.descriptor?.retired ?? []) stores.add(store);
  return [...stores].sort();
}

export function dismissedIn(chains: readonly ChainEvidence[]): Pick<Chain, 'dismissed'> {
  const all = new Set(chains.flatMap(({ chain }) => chain.dismissed ?? []));
  return all.size === 0 ? {} : { dismissed: [...all].sort() };
}

/** The largest chain version that anything mentions. */
export function versionSeen(copies: readonly Copy[], chains: readonly ChainEvidence[]): number {
  const seen = copies.flatMap(({ state: { descriptor, activatedAt, close } }) => [
    descriptor.chainVersion,
    activatedAt ?? 0,
    close?.successor.chainVersion ?? 0,
  ]);
  return [...seen, ...chains.map(({ chain }) => chain.version)].reduce((a, b) => Math.max(a, b), 0);
}
