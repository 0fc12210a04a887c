import type { Config } from '../../../config/config.ts';
import { listZooKeeperMembers } from '../../../config/zookeeperMetaStore.ts';
import { attempt, ignorePortError, isPortError } from '../../../core/errors.ts';
import { incarnation, storeId } from '../../../core/ids.ts';
import { metaStoreTraits } from '../../../core/metaStoreKinds.ts';
import type { Chain } from '../../../core/native/chain.ts';
import type { PlacedMember } from '../../../core/placement/members.ts';
import type { KnownChain } from '../../../core/placement/report.ts';
import type { PlacedLoglet, PlacedServer } from '../../../core/placement/tolerance.ts';
import { listed, listOf } from '../../../core/text.ts';
import { listVoters } from '../../../core/voters.ts';
import { askStatus } from '../../../log/askAll.ts';
import type { LogletPolicy } from '../../../log/client/context.ts';
import { chooseNodeset } from '../../../log/loglets/nodeset.ts';
import type { MetaStore } from '../../../log/metaStore.ts';
import { type Cluster, readRegisters } from '../cluster.ts';

interface ConfiguredMember extends PlacedMember {
  readonly endpoint: string;
}

interface Voters {
  readonly configured: readonly PlacedMember[];
  readonly voters: readonly PlacedMember[];
  /** Full sentences about the configured members that are not counted. */
  readonly problems: readonly string[];
}

/**
 * Asks the MetaStore which members vote, because the configuration may name learners and removed members, and
 * may lack members. If the MetaStore does not answer, the configuration is all that is known.
 */
export async function findVoters(config: Config, metaStore: Pick<MetaStore, 'health'>): Promise<Voters> {
  const configured = listConfigured(config);
  const { isReplicated } = metaStoreTraits(config.metaStore.kind);
  const reported = (isReplicated && (await ignorePortError(() => metaStore.health()))) || { members: [] };
  const reportedAs = ({ id, endpoint }: ConfiguredMember) =>
    reported.members.find((one) => one.endpoint === endpoint) ??
    reported.members.find((one) => one.id === id);
  const voting = listVoters(reported.members);
  const uncounted = configured.filter((member) => {
    const found = reportedAs(member);
    return found !== undefined && !voting.includes(found);
  });
  // If a configured member was not recognized, an unconfigured one may be the same member under another name.
  const unconfigured = configured.every(reportedAs)
    ? voting.filter((one) => !configured.some((member) => reportedAs(member) === one))
    : [];
  const names = listed(uncounted.map(({ id }) => id));
  return {
    configured,
    voters: [
      ...configured.filter((member) => !uncounted.includes(member)),
      ...unconfigured.map(({ id }) => ({ id, exists: true })),
    ],
    problems: listOf(
      uncounted.length > 0 &&
        `The MetaStore's majority is counted without ${names}, which cannot vote. ` +
          '`vlog-dr assess` says why.',
    ),
  };
}

/** If the configuration has no member list, each address of the MetaStore counts as one member. */
function listConfigured({ metaStore }: Config): ConfiguredMember[] {
  const byAddress = (id: string) => ({ id, endpoint: id, exists: true });
  const byName = ({ name, location }: { name: string; location?: string }, endpoint: string) => ({
    id: name,
    endpoint,
    exists: true,
    ...(location && { location }),
  });
  switch (metaStore.kind) {
    case 'file':
      return [byAddress(metaStore.dir)];
    case 'file-http':
      return [byAddress(metaStore.url)];
    case 'zookeeper':
      return listZooKeeperMembers(metaStore).map((member) => byName(member, member.address));
    case 'etcd':
      return (
        metaStore.members?.map((member) => byName(member, member.clientUrl)) ??
        metaStore.endpoints.map(byAddress)
      );
  }
}

/**
 * Reads the current chains, and changes nothing. If the MetaStore cannot supply them, they are taken from the
 * repository.
 */
export async function readChains(
  cluster: Cluster,
): Promise<{ readonly chains: readonly KnownChain[]; readonly problems: readonly string[] }> {
  const registers = await readAllRegisters(cluster);
  if (typeof registers !== 'string')
    return { chains: registers.map((chain) => ({ chain, from: 'register' })), problems: [] };
  const chains = await fromSnapshots(cluster);
  const instead =
    chains.length === 0 ? 'No log was checked' : 'The chains are taken from the newest snapshots';
  return {
    chains,
    problems: [`Cannot read the placement of the logs from the MetaStore: ${registers}. ${instead}.`],
  };
}

/**
 * Returns the chains, or the reason why they are unavailable. An empty MetaStore is either new or has lost
 * its data. The servers distinguish the two, because they remember whether they were ever given loglets.
 */
async function readAllRegisters({ metaStore, logServers }: Cluster): Promise<readonly Chain[] | string> {
  const chains = await attempt(() => readRegisters(metaStore));
  if (isPortError(chains)) return chains.message;
  if (chains.length > 0) return chains;
  const replies = await askStatus(logServers);
  const isUsed = replies.some((reply) => reply.kind === 'yes' && reply.value.pledged > 0);
  return isUsed ? 'it holds no logs, although the servers have been given loglets' : chains;
}

async function fromSnapshots({ snapshots }: Cluster): Promise<KnownChain[]> {
  const known: KnownChain[] = [];
  await ignorePortError(async () => {
    for await (const logId of snapshots?.listLogs() ?? []) {
      const newest = await snapshots?.newest(logId);
      if (newest !== undefined && 'document' in newest)
        known.push({ chain: newest.document.chain, from: 'snapshot' });
    }
  });
  return known;
}

export function newLoglet(policy: LogletPolicy, universe: readonly PlacedServer[]): PlacedLoglet | undefined {
  const candidates = universe.map(({ id, location }) => ({
    serverId: id,
    location,
    storeId: storeId(`a store of ${id}`),
    incarnation: incarnation(id),
  }));
  const { durability, nodesetSize: size, nextRules } = policy;
  const choice = chooseNodeset({ candidates, durability, firm: true, size, turn: 0 });
  if (choice.choice === 'none') return undefined;
  const { nodeset, sequencer } = choice;
  return { nodeset, durability, nextRules, universe, sequencer: sequencer.serverId };
}
