import { refusal } from '../../core/errors.ts';
import { isMajority } from '../../core/placement/tolerance.ts';
import { inflect, listed } from '../../core/text.ts';
import type { MemberHost, MemberStatus } from './admin.ts';
import { adviseNewPeerUrl } from './memberList/memberList.ts';
import { findDefect, type ServingCluster } from './newCluster/clusters.ts';
import type { MemberData } from './newCluster/hostStates.ts';

export interface SeenFromHosts {
  readonly members: readonly MemberStatus[];
  readonly hosts: readonly MemberHost[];
  readonly data: ReadonlyMap<string, MemberData>;
  /** The members that wrote to their data while it was copied. */
  readonly writing: readonly string[];
}

/**
 * Refuses a new cluster if the hosts show that the old one may be working, although this machine cannot use it.
 * No consent overrides this, because its other clients would lose their writes. Stopping the members does.
 */
export function assertNotStillRunning({ members, hosts, data, writing }: SeenFromHosts): void {
  const voters = members.filter(({ isVoter }) => isVoter !== false);
  // A member without usable data is no sign of a quorum, even if its service keeps restarting it.
  const hasData = (name: string): boolean => ['read', 'inaccessible'].includes(data.get(name)?.kind ?? '');
  const running = voters.filter(
    ({ name, state }) =>
      state === 'silent' && hasData(name) && hosts.some((host) => host.name === name && host.isRunning),
  );
  const isQuorum = isMajority(running.length, voters.length);
  const suspects = isQuorum ? running : members.filter(({ name }) => writing.includes(name));
  const [first] = suspects;
  if (first === undefined) return;
  const names = suspects.map(({ name }) => name);
  const sign = isQuorum
    ? `${listed(names)} ${inflect(names.length, 'is', 'are')} running with data`
    : `The data of ${listed(names)} changed while it was copied`;
  throw refusal('E_SERVER_ALIVE', {
    message:
      `${sign}, so the MetaStore may be serving other clients. ` +
      `However, this machine cannot use ${first.name}: ${first.detail ?? 'it does not answer'}.`,
    hint:
      'Check from another machine. If the MetaStore works there, remove the cause, and run `vlog-dr assess`. ' +
      `Otherwise stop ${listed(names)}, and repeat the command.`,
    context: { members: names },
  });
}

/** Refuses a plan that needs `--old-metastore-destroyed` while an old cluster visibly serves the registers. */
export function assertNoneServes({
  unkept: [cluster] = [],
  members,
}: Pick<SeenFromHosts, 'members'> & { readonly unkept?: readonly ServingCluster[] }): void {
  const [member] = cluster ?? [];
  if (cluster === undefined || member === undefined) return;
  const names = listed(cluster.map(({ name }) => name));
  const stop = `stop ${names}, and plan again. A new cluster is then built from its data.`;
  const { memberId, peers, peerUrl, clientUrl } = member;
  const isMisaddressed = member.listed !== undefined && memberId !== undefined && !peers.includes(peerUrl);
  throw refusal('E_SERVER_ALIVE', {
    message: `${names} still serves the registers, but other members cannot join, because ${findDefect(cluster, members.length)}.`,
    hint: isMisaddressed
      ? `${adviseNewPeerUrl({ memberId, clientUrl, peerUrl })}, and plan again. Otherwise ${stop}`
      : `To replace it, ${member.isStandalone ? 'make sure that its `zoo.cfg` has the `server.N` lines of all members, ' : ''}${stop}`,
    context: { members: cluster.map(({ name }) => name) },
  });
}
