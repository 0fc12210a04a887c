import { canHostSuccessor } from '../durability.ts';
import type { ObservedServer } from '../evidence.ts';
import type { ServerId } from '../ids.ts';
import type { Witnesses } from './candidates.ts';

/**
 * The places in which a loglet of this log could exist, or have existed, without any trace in the evidence.
 * No rule can exclude that an operator's action put one there, so a plan names these places in its
 * assumptions (protocol §5).
 */
export interface BlindSpots {
  /** Servers that did not answer, or whose records are damaged. */
  readonly unheard: readonly ServerId[];
  /** Servers that answered with a disk that is not known to be as old as the log. */
  readonly newDisks: readonly ServerId[];
  /** Whether the rules allow a loglet on these servers alone. */
  readonly canHost: boolean;
}

export function findBlindSpots({ path, loglets, servers, damagedServers, trims }: Witnesses): BlindSpots {
  const first = path[0]?.index === 0 ? path[0] : undefined;
  const original = new Set(
    [...(first?.nodeset ?? []), ...(first?.descriptor?.stores ?? [])].map(({ storeId }) => storeId),
  );
  const isUnheard = ({ serverId, answer }: ObservedServer): boolean =>
    answer.kind === 'silent' || answer.kind === 'other cluster' || damagedServers.has(serverId);
  const unheard = servers.filter(isUnheard);
  const newDisks = servers.filter(
    (server) =>
      server.answer.kind !== 'silent' && !isUnheard(server) && !original.has(server.answer.status.storeId),
  );
  const blind = [...unheard, ...newDisks];
  const rules = new Set(loglets.map(({ descriptor }) => descriptor?.nextRules));
  // The rules of a loglet without a descriptor are unknown, and a trim may have deleted loglets with other
  // rules.
  const canHost =
    blind.length > 0 &&
    (trims.some(({ trimPoint }) => trimPoint > 0n) ||
      [...rules].some((some) => some === undefined || canHostSuccessor(some, blind)));
  const toIds = (some: readonly ObservedServer[]) => some.map(({ serverId }) => serverId);
  return { unheard: toIds(unheard), newDisks: toIds(newDisks), canHost };
}
