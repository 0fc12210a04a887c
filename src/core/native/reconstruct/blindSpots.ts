import type { ObservedServer } from '../../evidence.ts';
import type { ServerId, StoreId } from '../../ids.ts';
import { mayHaveHostedAnywhere } from '../pastLocations.ts';
import { oldStores, storesByServer, type Witnesses } from './candidates.ts';
import { isTrimmed } from './hiddenSiblings.ts';

/**
 * The places in which a loglet of this log could exist, or have existed, without any trace in the evidence.
 * No rule can exclude that an operator's action put one there, so a plan names these places in its
 * assumptions (protocol §5).
 */
export interface BlindSpots {
  /** Servers that did not answer, or whose records are damaged. */
  readonly unheard: readonly ServerId[];
  /** Servers whose disk was replaced, or is not known to be as old as the oldest loglet that trims have left. */
  readonly newDisks: readonly ServerId[];
  /** Whether the rules allow a loglet on these servers alone. */
  readonly canHost: boolean;
  /** A trim has deleted the only record of which disks the other servers had when the log was created. */
  readonly isStartForgotten: boolean;
}

export function findBlindSpots(witnesses: Witnesses): BlindSpots {
  const { path, loglets, servers, damagedServers, trims } = witnesses;
  const isUnheard = ({ serverId, answer }: ObservedServer): boolean =>
    answer.kind === 'silent' || answer.kind === 'other cluster' || damagedServers.has(serverId);
  const unheard = servers.filter(isUnheard);
  const disks = servers.flatMap((server) =>
    server.answer.kind === 'silent' || isUnheard(server) ? [] : server.answer.status,
  );
  const original = oldStores(path[0]?.index === 0 ? [path[0]] : []);
  const undated = disks.filter(({ storeId }) => !original.has(storeId));
  const answering = new Set(disks.map(({ storeId }) => storeId));
  const unchanged = undated.length === 0 ? original : findOnlyDisks(witnesses, answering);
  const newDisks = undated.filter(({ storeId }) => !unchanged.has(storeId));
  const blind = [...unheard, ...newDisks];
  const rules = new Set(loglets.map(({ descriptor }) => descriptor?.nextRules));
  // The rules of a loglet without a descriptor are unknown, and a trim may have deleted loglets with other
  // rules.
  const canHost =
    blind.length > 0 &&
    (trims.some(({ trimPoint }) => trimPoint > 0n) ||
      [...rules].some((some) => some === undefined || mayHaveHostedAnywhere(some, blind)));
  const toIds = (some: readonly { readonly serverId: ServerId }[]) => some.map(({ serverId }) => serverId);
  const isStartForgotten = newDisks.length < undated.length;
  return { unheard: toIds(unheard), newDisks: toIds(newDisks), canHost, isStartForgotten };
}

/**
 * Returns the disks that are as old as the oldest loglet that trims have left, and whose servers are not known
 * to have had another disk. It is empty if the log's first loglet was not trimmed.
 */
function findOnlyDisks(witnesses: Witnesses, answering: ReadonlySet<StoreId>): Set<StoreId> {
  const { path, loglets } = witnesses;
  // A loglet below the trim point may have been lost instead of deleted, unless one of its own disks answers.
  const oldest = path.findIndex(
    ({ nodeset }, index) =>
      !isTrimmed(index, witnesses) || !nodeset.some(({ storeId }) => answering.has(storeId)),
  );
  if ((path[oldest]?.index ?? 0) === 0) return new Set();
  const old = oldStores(path.slice(0, oldest + 1));
  const onlyDisks = [...storesByServer(loglets).values()].flatMap((own) => (own.size === 1 ? [...own] : []));
  return new Set(onlyDisks.filter((store) => old.has(store)));
}
