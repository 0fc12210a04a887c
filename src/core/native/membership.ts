import type { Observation, ObservedServer } from '../evidence.ts';
import type { ServerId, StoreId } from '../ids.ts';
import { type Generation, greatestGeneration, sameGeneration } from './generation.ts';

/** The generation of a cluster, according to the sources that answered. */
export interface GenerationsSeen {
  /**
   * The greatest generation among the registers, the newest snapshots and the servers. Absent if none reports
   * one.
   */
  readonly generation?: Generation;
  /** The sources that reported `generation`. */
  readonly toldBy: readonly string[];
  /**
   * The greatest generation among the registers alone. If it is below `generation`, a recovery raised its
   * fence but did not finish.
   */
  readonly registered?: Generation;
}

export function generationsSeen(observation: Observation): GenerationsSeen {
  const reported: { by: string; generation: Generation }[] = observation.chains.map(({ name, chain }) => ({
    by: name,
    generation: chain.generation,
  }));
  for (const { serverId, answer } of observation.servers) {
    if (answer.kind === 'answered' && !answer.offline && answer.status.generation)
      reported.push({ by: serverId, generation: answer.status.generation });
  }
  const generation = greatestGeneration(reported.map((one) => one.generation));
  const registered = greatestGeneration(observation.registers.map(({ chain }) => chain.generation));
  const tellers = reported.filter((one) => generation && sameGeneration(one.generation, generation));
  return {
    ...(generation && { generation }),
    toldBy: [...new Set(tellers.map((one) => one.by))].sort(),
    ...(registered && { registered }),
  };
}

/** Returns every store that any evidence names for a server, including its current store. */
export function storesNamed(observation: Observation, serverId: ServerId): Set<StoreId> {
  const stores = new Set<StoreId>();
  const add = (member: { readonly serverId: ServerId; readonly storeId: StoreId }): void => {
    if (member.serverId === serverId) stores.add(member.storeId);
  };
  for (const { chain } of observation.chains)
    for (const { nodeset, copies = [] } of chain.segments) [...nodeset, ...copies].forEach(add);
  for (const server of observation.servers) {
    if (server.answer.kind === 'silent') continue;
    add({ serverId: server.serverId, storeId: server.answer.status.storeId });
    for (const { descriptor } of logletsOf(server)) {
      descriptor.nodeset.forEach(add);
      descriptor.stores.forEach(add);
      for (const { nodeset } of descriptor.lineage) nodeset.forEach(add);
    }
  }
  return stores;
}

/** Returns every store that a chain or a descriptor lists as retired. */
export function storesRetired(observation: Observation): Set<StoreId> {
  const stores = new Set<StoreId>(observation.chains.flatMap(({ chain }) => chain.retired));
  for (const server of observation.servers)
    for (const { descriptor } of logletsOf(server)) for (const store of descriptor.retired) stores.add(store);
  return stores;
}

function logletsOf({ answer }: ObservedServer) {
  return answer.kind === 'answered' ? answer.loglets : [];
}
