import type { SuccessorRule } from '../durability.ts';
import type { ObservedServer } from '../evidence.ts';
import type { ServerId, StoreId } from '../ids.ts';
import { mayHaveHosted, type RecordedLocations } from './pastLocations.ts';

/**
 * The coverage proof (protocol §5, where the chain ends) decides whether loglet L could have a successor that
 * we have not seen. A successor is provisioned on *every* store of its nodeset before it can be installed. A
 * store that is proven to be as old as L and does not hold the successor is therefore not in that nodeset.
 * All other stores are non-witnesses. If they cannot host an admissible successor, none exists.
 */
export interface Coverage {
  readonly nonWitnesses: readonly NonWitness[];
  /** Whether the non-witnesses could be, or contain, the nodeset of an admissible successor. */
  readonly canHost: boolean;
}

export interface NonWitness {
  readonly server: ObservedServer;
  readonly why: 'silent' | 'new store' | 'store of unknown age' | 'damaged records' | 'other cluster';
}

interface CoverageInput {
  readonly servers: readonly ObservedServer[];
  /**
   * Stores that are proven to be at least as old as L, because L or an installed loglet of lower or equal
   * index names them.
   */
  readonly oldStores: Pick<ReadonlySet<StoreId>, 'has'>;
  readonly locations: RecordedLocations;
  /** The stores that L's `retired` lists. */
  readonly retired: ReadonlySet<StoreId>;
  /**
   * Every store ever named for each server. It shows whether all stores of an unreachable server are retired.
   */
  readonly storesOf: ReadonlyMap<ServerId, ReadonlySet<StoreId>>;
  /** Servers that hold records that could not be read or verified. */
  readonly damagedServers: ReadonlySet<ServerId>;
  /** L's successor rules. If they are unknown (`undefined`), any non-witness could host a successor. */
  readonly rules: readonly SuccessorRule[] | undefined;
}

export function coverage(input: CoverageInput): Coverage {
  const nonWitnesses = input.servers.flatMap((server) => {
    const why = whyNoWitness(server, input);
    return why === undefined ? [] : [{ server, why }];
  });
  const servers = nonWitnesses.map((one) => one.server);
  const canHost = input.rules === undefined ? servers.length > 0 : mayHaveHosted(input.rules, servers, input);
  return { nonWitnesses, canHost };
}

function whyNoWitness(server: ObservedServer, input: CoverageInput): NonWitness['why'] | undefined {
  const { answer, serverId } = server;
  switch (answer.kind) {
    case 'answered':
      if (input.damagedServers.has(serverId)) return 'damaged records';
      // A server may come back with a new, empty disk, so only a store that is old enough is a witness.
      return isAsOld(answer.status.storeId, input) ? undefined : 'store of unknown age';
    case 'unadmitted':
      return isRetired(serverId, input) ? undefined : 'new store';
    case 'other cluster':
      return 'other cluster';
    case 'silent':
      return isRetired(serverId, input) ? undefined : 'silent';
  }
}

/** A store that L lists as retired existed before L, and has refused all provisioning since. */
function isAsOld(store: StoreId, { oldStores, retired }: CoverageInput): boolean {
  return oldStores.has(store) || retired.has(store);
}

/** `admit` never readmits a retired server, so a server whose stores are all retired is permanently gone. */
export function isRetired(
  serverId: ServerId,
  { storesOf, retired }: Pick<CoverageInput, 'storesOf' | 'retired'>,
): boolean {
  const stores = storesOf.get(serverId);
  return stores !== undefined && stores.size > 0 && [...stores].every((store) => retired.has(store));
}
