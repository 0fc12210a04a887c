import type { Config } from '../../config/config.ts';
import { listZooKeeperMembers } from '../../config/zookeeperMetaStore.ts';
import { ignorePortError } from '../../core/errors.ts';
import { listed } from '../../core/logNames.ts';
import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import type { PlacedMember } from '../../core/placement/members.ts';
import { listOf } from '../../core/text.ts';
import { listVoters } from '../../core/voters.ts';
import type { MetaStore } from '../../log/metaStore.ts';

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
