import { canonicalJson } from '../canonical.ts';
import type { LogletId, ServerId, StoreId } from '../ids.ts';
import { containsCommitQuorum, isSealQuorum, quorumSystem } from '../quorum.ts';
import { type Chain, lastSegment } from './chain.ts';
import type { Descriptor } from './descriptor.ts';
import { compareGenerations, sameGeneration } from './generation.ts';
import type { LogletState, LogTrim } from './logletState.ts';

/**
 * The decisions of a client that finds loglets outside its chain (protocol §5, hidden siblings). Its register
 * could be an old copy, so such a loglet is not necessarily an orphan: the log may have continued in it.
 */

type Stores = Descriptor['stores'];

/** What one store holds of a log, apart from the loglets of the chain. */
export interface StoreReport {
  readonly serverId: ServerId;
  readonly storeId: StoreId;
  readonly outsiders: readonly LogletState[];
  readonly trim: LogTrim | undefined;
  /** The store holds an unreadable loglet that the chain lacks. */
  readonly isDamaged: boolean;
}

export interface SiblingCheck {
  /** The `stores` of the new descriptor: none of them holds a loglet that competes with the chain. */
  readonly stores: Stores;
  /** An installed successor of the chain's last loglet. It shows that the caller's chain is outdated. */
  readonly successor?: LogletId;
}

/**
 * Decides which stores the next descriptor lists. `inherited` are the stores of the last loglet's descriptor,
 * if that loglet is known to have no successor.
 *
 * If a disk was replaced, the list has both the inherited disk and the new one. A rebuild needs the old disk
 * to rule out a sibling, because the new disk knows nothing about the time before it.
 */
export function judgeStores(chain: Chain, inherited: Stores, reports: readonly StoreReport[]): SiblingCheck {
  const clean = reports.filter(
    ({ isDamaged, trim, outsiders }) =>
      !isDamaged &&
      !isTrimmedAhead(trim, chain) &&
      outsiders.every((state) => !competes(state, chain) || isHarmless(state.descriptor, chain, reports)),
  );
  const last = lastSegment(chain);
  const successor = reports
    .flatMap(({ outsiders }) => outsiders)
    .filter((state) => competes(state, chain) && isInstalled(state))
    .find(({ descriptor }) => descriptor.lineage.some(({ logletId }) => logletId === last.logletId));
  // Only the newest disk of each server is inherited, so the list does not grow with every replacement.
  const newest = new Map(inherited.map((store) => [store.serverId, store]));
  const stores = [...newest.values(), ...clean]
    .map(({ serverId, storeId }) => ({ serverId, storeId }))
    .sort((a, b) => Number(a.serverId > b.serverId) - Number(a.serverId < b.serverId));
  return { stores, ...(successor && { successor: successor.descriptor.logletId }) };
}

/** A trim that the chain does not know of may have deleted a sibling from the store. */
export function isTrimmedAhead(trim: Omit<LogTrim, 'logId'> | undefined, chain: Chain): boolean {
  return (
    trim !== undefined &&
    sameGeneration(trim.generation, chain.generation) &&
    trim.trimPoint > chain.trimPoint
  );
}

/**
 * Whether a loglet outside the chain competes with it. It does not if a recovery overruled its generation, or
 * if a trim removed it from the front of the chain.
 */
function competes({ descriptor, knownCommitted }: LogletState, chain: Chain): boolean {
  if (compareGenerations(descriptor.generation, chain.generation) < 0) return false;
  return descriptor.index >= (chain.segments[0]?.index ?? 0) || knownCommitted > chain.trimPoint;
}

/**
 * Whether deleting a loglet outside the chain can destroy neither acknowledged entries nor the evidence of a
 * fork.
 */
export function isDisposable(descriptor: Descriptor, chain: Chain, reports: readonly StoreReport[]): boolean {
  const copies = reports.flatMap((report) => findCopy(report, descriptor) ?? []);
  return !copies.some((state) => competes(state, chain)) || isHarmless(descriptor, chain, reports);
}

/**
 * Whether the loglet is an ordinary orphan: a seal quorum of its stores responded, and none of them has
 * activated it.
 *
 * A loglet that was installed but never activated looks the same, and may have a successor. A rebuild looks
 * for such a successor under the chain's rules. If the loglet has other rules, it must also be shown to have
 * no successor.
 */
function isHarmless(descriptor: Descriptor, chain: Chain, reports: readonly StoreReport[]): boolean {
  const { nodeset, durability, nextRules } = descriptor;
  const system = quorumSystem(durability, nodeset);
  const members = reports
    // A damaged store may hold an activated copy that it cannot list.
    .filter(({ isDamaged }) => !isDamaged)
    .filter(({ storeId }) => nodeset.some((member) => member.storeId === storeId))
    .map((report) => ({ serverId: report.serverId, copy: findCopy(report, descriptor) }));
  const serversOf = (some: typeof members) => new Set(some.map(({ serverId }) => serverId));
  if (members.some(({ copy }) => copy !== undefined && isInstalled(copy))) return false;
  if (!isSealQuorum(system, serversOf(members))) return false;
  return (
    canonicalJson(nextRules) === canonicalJson(chain.nextRules) ||
    members.some(({ copy }) => copy === undefined) ||
    containsCommitQuorum(system, serversOf(members.filter(({ copy }) => copy?.sealed === false)))
  );
}

function findCopy({ outsiders }: StoreReport, { logletId }: Descriptor): LogletState | undefined {
  return outsiders.find(({ descriptor }) => descriptor.logletId === logletId);
}

export function isInstalled({ descriptor, activatedAt, close, localTail }: LogletState): boolean {
  return activatedAt !== undefined || close !== undefined || localTail > descriptor.start;
}
