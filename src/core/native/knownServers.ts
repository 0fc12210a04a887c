import type { Location, NodesetMember, SuccessorRule } from '../durability.ts';
import type { ChainEvidence, ObservedServer, ServerAnswer } from '../evidence.ts';
import type { ServerId } from '../ids.ts';
import { listed } from '../text.ts';
import type { Chain } from './chain.ts';
import type { Descriptor } from './descriptor.ts';
import { isEnsemble, isHosted } from './logletKinds.ts';

/** The servers of a cluster, as its configuration describes them today. */
export interface ConfiguredServers {
  readonly servers: ReadonlySet<ServerId>;
  readonly locations: ReadonlyMap<ServerId, Location>;
  readonly ensemble?: ServerId | undefined;
}

/**
 * The servers that every proof must account for: the configured ones, and all that any evidence names. A
 * server that the operator has removed or renamed therefore stays in the list, as an unreachable one.
 */
export function listServers(
  configured: ConfiguredServers,
  answers: ReadonlyMap<ServerId, ServerAnswer>,
  chains: readonly ChainEvidence[],
): ObservedServer[] {
  const named = new NamedServers();
  for (const { chain } of chains) named.addChain(chain);
  // Copies of one loglet share their descriptor.
  const descriptors = new Set<Descriptor>();
  for (const answer of answers.values()) {
    if (answer.kind !== 'silent' && isEnsemble(answer.status)) named.ensembles.add(answer.status.serverId);
    for (const { descriptor, close } of answer.kind === 'answered' ? answer.loglets : []) {
      descriptors.add(descriptor);
      if (close !== undefined) named.addNodeset(close.successor.nodeset);
    }
  }
  for (const descriptor of descriptors) named.addDescriptor(descriptor);
  const locations = new Map([...named.locate(), ...configured.locations]);
  return [...locations.keys()].sort().map((serverId) => ({
    serverId,
    location: locations.get(serverId) ?? '',
    configured: configured.servers.has(serverId),
    ...((serverId === configured.ensemble || named.ensembles.has(serverId)) && {
      kind: 'zookeeper' as const,
    }),
    answer: answers.get(serverId) ?? {
      kind: 'silent',
      detail: 'it is not in the configuration, so it has no address',
    },
  }));
}

/** Whether a LogServer was never asked, because the configuration has no address for it. */
export function isUnconfigured(server: ObservedServer): boolean {
  return !server.configured && server.answer.kind === 'silent' && !isEnsemble(server);
}

/** The step that lets the wanted servers answer. One that the configuration lacks may be running already. */
export function adviseReaching(
  servers: readonly { readonly id: ServerId; readonly isUnconfigured?: true }[],
  wouldSettle: readonly (readonly ServerId[])[],
  wanted: string,
): string {
  const needed = servers.filter(({ id }) => wouldSettle.length === 0 || wouldSettle.flat().includes(id));
  const lacking = needed.flatMap(({ id, isUnconfigured }) => (isUnconfigured ? [id] : []));
  return lacking.length > 0
    ? `add ${listed(lacking)} to \`logServers\` in the configuration`
    : `bring back ${wanted} (with the original disks)`;
}

/** Collects the lists of servers in the evidence. Decoded values share a few lists, so each is read once. */
class NamedServers {
  readonly ensembles = new Set<ServerId>();
  readonly #stores = new Set<Descriptor['stores']>();
  readonly #rules = new Set<readonly SuccessorRule[]>();
  readonly #lastUse = new Map<readonly NodesetMember[], number>();
  #uses = 0;

  addNodeset(nodeset: readonly NodesetMember[]): void {
    this.#lastUse.set(nodeset, this.#uses++);
  }

  addChain({ segments, nextRules }: Chain): void {
    this.#rules.add(nextRules);
    for (const { kind, nodeset, copies } of segments) {
      if (kind !== 'archive' && isHosted({ kind }))
        for (const { serverId } of nodeset) this.ensembles.add(serverId);
      this.addNodeset(nodeset);
      if (copies !== undefined) this.addNodeset(copies);
    }
  }

  addDescriptor({ kind, sequencer, nodeset, lineage, stores, nextRules }: Descriptor): void {
    if (isHosted({ kind })) this.ensembles.add(sequencer.serverId);
    this.#stores.add(stores);
    this.#rules.add(nextRules);
    this.addNodeset(nodeset);
    for (const entry of lineage) this.addNodeset(entry.nodeset);
  }

  /** Returns every named server. Its location is empty unless a nodeset includes it. */
  locate(): Map<ServerId, Location> {
    const locations = new Map<ServerId, Location>();
    for (const { durability } of [...this.#rules].flat())
      if (durability.kind === 'any-of') for (const id of durability.quorums.flat()) locations.set(id, '');
    for (const stores of this.#stores) for (const { serverId } of stores) locations.set(serverId, '');
    for (const [nodeset] of [...this.#lastUse].sort(([, a], [, b]) => a - b))
      for (const member of nodeset) locations.set(member.serverId, member.location);
    return locations;
  }
}
