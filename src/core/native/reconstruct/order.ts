import { ascending, grouped } from '../../compare.ts';
import type { ChainEvidence, Copy, Observation, ObservedServer } from '../../evidence.ts';
import type { LogId } from '../../ids.ts';
import { type Chain, chainDigest } from '../chain.ts';
import { compareMoments } from '../generation.ts';
import type { LogletState, LogTrim } from '../logletState.ts';

/**
 * Sorts the evidence into a canonical order, so that the same plan has the same bytes however the replies
 * arrived. The sort runs once for all logs, of which there may be thousands.
 */
export const inOrder = once(
  (observation: Observation): Observation => ({
    ...observation,
    servers: observation.servers.map(serverInOrder).sort((a, b) => ascending(a.serverId, b.serverId)),
    chains: [...observation.chains].sort(compareEvidence),
  }),
);

/** Indexes a list by log, once. Scanning the whole list for each of thousands of logs would take minutes. */
export function byLog<T extends object>(
  logOf: (one: T) => LogId,
): (all: readonly T[], logId: LogId) => readonly T[] {
  const sortedOut = once((all: readonly T[]) => grouped(all, logOf));
  return (all, logId) => sortedOut(all).get(logId) ?? [];
}

export const logletsIn = byLog((state: LogletState) => state.descriptor.logId);
const chainsIn = byLog(({ chain }: ChainEvidence) => chain.logId);
const registersIn = byLog(({ logId }: Observation['registers'][number]) => logId);
/** Returns the trims of a log that a server has recorded. */
export const trimsIn = byLog(({ logId }: LogTrim) => logId);

export function chainsOf({ chains }: Observation, logId: LogId): readonly ChainEvidence[] {
  return chainsIn(chains, logId);
}

export function registerOf({ registers }: Observation, logId: LogId): Chain | undefined {
  return registersIn(registers, logId)[0]?.chain;
}

const serverInOrder = once((server: ObservedServer): ObservedServer => {
  const { answer } = server;
  if (answer.kind !== 'answered') return server;
  const loglets = [...answer.loglets].sort((a, b) => ascending(a.descriptor.logletId, b.descriptor.logletId));
  return { ...server, answer: { ...answer, loglets } };
});

/**
 * Orders chains oldest first, so that later information about a segment (its end, its loss) takes precedence.
 */
function compareEvidence(a: ChainEvidence, b: ChainEvidence): number {
  return (
    compareMoments(a.chain, b.chain) ||
    ascending(`${a.source} ${a.name}`, `${b.source} ${b.name}`) ||
    ascending(chainDigest(a.chain), chainDigest(b.chain))
  );
}

/** Returns every copy of this log's loglets, from every server that answered. */
export function copiesOf(observation: Observation, logId: LogId): Copy[] {
  const copies: Copy[] = [];
  for (const { serverId, answer } of observation.servers) {
    if (answer.kind !== 'answered') continue;
    const { storeId, retired } = answer.status;
    for (const state of logletsIn(answer.loglets, logId)) {
      const copy = { serverId, storeId, offline: answer.offline, state };
      copies.push(retired ? { ...copy, retired } : copy);
    }
  }
  return copies;
}

/** Memoizes a function of an immutable object. The result is released together with the object. */
export function once<Key extends object, Value>(make: (key: Key) => Value): (key: Key) => Value {
  const made = new WeakMap<Key, { readonly value: Value }>();
  return (key) => {
    const before = made.get(key);
    if (before !== undefined) return before.value;
    const value = make(key);
    made.set(key, { value });
    return value;
  };
}
