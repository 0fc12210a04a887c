import { type MemberConfig, memberConfigSchema } from '../../../config/members.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { type ConsentFlag, hasConsent, type Risk } from '../../../core/consent.ts';
import { refusal } from '../../../core/errors.ts';
import { metaStoreTraits } from '../../../core/metaStoreKinds.ts';
import { isMajority } from '../../../core/placement/tolerance.ts';
import { inflect, listed, listOf, plural } from '../../../core/text.ts';
import { describeObstacles, type MemberHost, type MemberStatus, type SurvivorCopy } from '../admin.ts';
import type { MetaStoreRemains } from '../remains.ts';
import type { FoundSurvivor } from '../survivors.ts';
import { findDefect, findListing, listMembership } from './clusters.ts';
import { type Changes, converge, type Host } from './converge.ts';
import {
  classifyHost,
  findJoiningRisk,
  findRisk,
  findUnseenRisk,
  type HostObservation,
} from './hostStates.ts';
import { describeHostProblems, listUrgentTasks } from './problems.ts';
import type { NewMetaStore, Placement, PlannedHost, PlannedMember, PlannedRemains } from './schema.ts';

/** What the operator has asked for. */
export interface MembersRequest {
  readonly growTo: number;
  /** The members whose data the operator has declared lost. */
  readonly replace?: readonly string[];
  /** The members whose data may be set aside, if the plan replaces them. */
  readonly setAside?: readonly string[];
}

type PlacementInput = MetaStoreRemains<SurvivorCopy> &
  MembersRequest & { readonly engine: 'etcd' | 'zookeeper' | 'file' };

const ACCESS = { ready: 'ready', unchecked: 'unchecked', down: 'none', blocked: 'none' } as const;

/** Gives each host its state, and turns the changes that follow from these states into the fields of a plan. */
export function placeMembers(input: PlacementInput, start: NewMetaStore['start']): Placement {
  const { members, serving, chosen, engine, growTo, digests, setAside = [] } = input;
  if (engine === 'file') return { serving: [], additions: [] };
  const hosts = members.map((member) => observeHost(input, member));
  // etcd may know a member by another name than the configuration does.
  const replace = (input.replace ?? []).map(
    (word) =>
      (hosts.find(({ name }) => name === word) ?? hosts.find(({ listing }) => listing?.name === word))
        ?.name ?? word,
  );
  const unconfigured = listMembership(serving).filter(
    ({ id }) => !hosts.some(({ listing }) => listing?.id === id),
  );
  const source = members.find(({ name, dataDir }) => chosen && [name, dataDir].includes(chosen.name))?.name;
  const changes = converge({ engine, hosts, unconfigured, growTo, replace, source });
  if (changes === undefined) throw tooFewHosts(engine, input.hosts);
  const toConfigs = (names: readonly string[]) =>
    names.flatMap((name) => members.filter((member) => member.name === name)).map(toMemberConfig);
  const [first, ...cofounders] = toConfigs(changes.founders);
  const hostStates = hosts.map((host) => describeHost(host, { ...input, replace }, changes, start));
  assertDataFound(hostStates, input.hosts);
  if (start !== 'running') assertQuorum([...changes.founders, ...changes.additions], input.hosts);
  return {
    serving: serving.map(toMemberConfig),
    additions: toConfigs(changes.additions),
    hostStates,
    ...omitUndefined({
      first,
      servingClusterId: serving[0]?.clusterId,
      cofounders: unlessEmpty(cofounders),
      hosts: unlessEmpty(
        input.hosts.map(({ freeBytes: _, isRunning: __, voters: ___, assumed: ____, ...host }) => host),
      ),
      removals: unlessEmpty(changes.removals),
      unconfigured: unlessEmpty(
        unconfigured.filter((one) => one.hasStarted && !changes.removals.includes(one)),
      ),
      postponed: unlessEmpty(changes.postponed),
      unread: unlessEmpty(input.unread ?? []),
      otherVoters: unlessEmpty((input.otherVoters ?? []).map(({ name, address }) => ({ name, address }))),
      hasShrunk: input.hasShrunk || undefined,
      replace: unlessEmpty(replace),
      setAside: unlessEmpty(setAside),
      caveats: unlessEmpty(input.caveats ?? []),
      digests: unlessEmpty(digests),
    }),
  };
}

function unlessEmpty<T>(items: readonly T[]): readonly T[] | undefined {
  return items.length > 0 ? items : undefined;
}

function observeHost({ hosts, data, serving }: PlacementInput, member: MemberStatus): Host & HostObservation {
  const { name, location } = member;
  const host = hosts.find((one) => one.name === name);
  const observation: HostObservation = { member, host, data: data.get(name) ?? { kind: 'unknown' } };
  return {
    ...observation,
    name,
    state: classifyHost(observation, serving),
    access: ACCESS[host?.state ?? 'unchecked'],
    answers: member.state !== 'silent',
    ...omitUndefined({ location, listing: findListing(serving, member) }),
  };
}

function describeHost(
  host: Host & HostObservation,
  { engine, members, hasShrunk, replace = [], setAside = [] }: PlacementInput,
  { founders, additions, removals }: Changes,
  start: NewMetaStore['start'],
): PlannedHost {
  const { name, state, member, data, listing } = host;
  const isListed = listing !== undefined && !removals.some(({ id }) => id === listing.id);
  const isChanged = founders.includes(name) || additions.includes(name);
  // A ZooKeeper server without a quorum joins the new ensemble by itself, and drops its own data.
  const joinsByItself = engine === 'zookeeper' && start !== 'running' && member.state === 'alone';
  const losesData = isChanged || joinsByItself;
  // The host of a running survivor must still show that its data is in the expected directory.
  const isReadLive = engine === 'etcd' && member.state === 'alone' && data.kind === 'read' && !data.isUnique;
  const isGivenUp = replace.includes(name) || (setAside.includes(name) && !isReadLive);
  return {
    name,
    state,
    ...(isListed && { isListed }),
    ...(data.kind === 'read' && { otherKeys: data.otherKeys }),
    ...(isChanged && { oldData: isGivenUp ? 'expendable' : expectOldData(host) }),
    ...omitUndefined({
      risk: replace.includes(name)
        ? undefined
        : losesData
          ? (findRisk(host, start, hasShrunk) ?? (joinsByItself ? findJoiningRisk(host) : undefined))
          : findUnseenRisk(host, start),
      keyCount: state === 'own cluster' && data.kind === 'none' ? member.keyCount : undefined,
      defect: state === 'own cluster' ? findDefect([member], members.length) : undefined,
    }),
  };
}

function expectOldData({
  state,
  data,
  answers,
  host,
}: Host & HostObservation): NonNullable<PlannedHost['oldData']> {
  if (state === 'old data' && data.kind === 'read' && answers) return 'copied';
  if (state === 'learner' || data.kind === 'read' || data.kind === 'damaged') return 'expendable';
  // A member that has started has files, even if they hold no key.
  return data.kind === 'none' && (answers || host?.hasData) ? 'expendable' : 'unexpected';
}

/** The apply would notice a wrong directory only after the LogServers have been fenced. */
function assertDataFound(planned: readonly PlannedHost[], hosts: readonly MemberHost[]): void {
  const faults = hosts
    .filter(({ name }) => planned.some((one) => one.name === name && one.oldData !== undefined))
    .flatMap(({ name, assumed }) => (assumed?.fault === undefined ? [] : `${name} (${assumed.fault})`));
  if (faults.length > 0)
    throw refusal('E_NODE_CONTROL', {
      message: `The configuration has the wrong directories for ${listed(faults)}.`,
      hint: 'Correct `metaStore.members`, also for the members that have lost their data, and plan again.',
    });
  const host = hosts.find(
    ({ name, hasData }) =>
      hasData === false && planned.some((one) => one.name === name && one.oldData === 'copied'),
  );
  if (host === undefined) return;
  throw refusal('E_NODE_CONTROL', {
    message: `${host.name} keeps its data elsewhere than in ${host.dataDir}.`,
    hint: 'Set the `dataDir` of that member, and plan again.',
  });
}

/** A new ensemble keeps the `server.N` lines of its hosts, so those decide how many servers it needs. */
function assertQuorum(placed: readonly string[], hosts: readonly MemberHost[]): void {
  const host = hosts.find(
    ({ name, voters = [] }) => placed.includes(name) && !isMajority(placed.length, voters.length),
  );
  if (host?.voters === undefined) return;
  throw refusal('E_NODE_CONTROL', {
    message:
      `The settings of ${host.name} list ${plural(host.voters.length, 'voter')}, ` +
      `so ${listed(placed)} would have no quorum.`,
    hint: 'Add the other servers to `metaStore`, or remove their `server.N` lines on every host. Then plan again.',
  });
}

function tooFewHosts(engine: string, hosts: readonly MemberHost[]): Error {
  const obstacles = describeObstacles(hosts.filter(({ obstacle }) => obstacle));
  return refusal('E_NODE_CONTROL', {
    message: `Too few hosts are ready for a new ${metaStoreTraits(engine).fullNoun}: ${obstacles}.`,
    hint: 'Fix the cause and repeat the command, or set `metaStore.processControl.automatic: false` to run the commands yourself.',
  });
}

/** The consents that replacing the members needs. */
export function listHostRisks({
  hostStates = [],
  unread = [],
}: Placement): (Risk & { readonly subject: string })[] {
  return [...hostStates.filter(({ risk }) => risk !== undefined), ...unread].map(({ name }) => ({
    kind: 'set-aside',
    subject: name,
  }));
}

export function changesMembers({ first, additions, removals = [] }: Placement): boolean {
  return first !== undefined || additions.length + removals.length > 0;
}

/**
 * Whether the plan leaves out a wanted member or data that the operator passed, or leaves a second cluster, or a
 * member that may not survive a restart.
 */
export function leavesWork(made: NewMetaStore): boolean {
  const { postponed = [], hostStates = [], survivors, start } = made;
  const isUnused = ({ isNotRestored, origin, engine }: PlannedRemains) =>
    isNotRestored || (start !== 'survivor' && origin === 'snapshot' && engine === undefined);
  return (
    postponed.length > 0 ||
    listUrgentTasks(made).length > 0 ||
    survivors.some(isUnused) ||
    hostStates.some(({ state, oldData }) => state === 'own cluster' && oldData === undefined)
  );
}

/** All members of the MetaStore once the plan has been applied, apart from unreachable ones. */
export function listPlaced({ first, cofounders = [], serving, additions }: Placement): MemberConfig[] {
  return [...(first === undefined ? [] : [first]), ...cofounders, ...serving, ...additions];
}

function toMemberConfig({ name, clientUrl, peerUrl, dataDir, location, tls }: MemberStatus): MemberConfig {
  return memberConfigSchema.parse({ name, clientUrl, peerUrl, ...omitUndefined({ dataDir, location, tls }) });
}

export function describeMember(member: MemberStatus, serving: readonly MemberStatus[]): PlannedMember {
  const { state, clusterId, memberId, revision, detail, ended, peers, isVoter } = member;
  const current = serving[0]?.clusterId;
  return {
    ...toMemberConfig(member),
    state,
    old:
      current !== undefined &&
      (state === 'serves' ? !serving.includes(member) : (clusterId ?? current) !== current),
    ...omitUndefined({ clusterId, memberId, revision, ended, isVoter, detail }),
    ...(member.differsFrom && { isDiverged: true }),
    ...(peers.length > 0 && { peers }),
  };
}

export function describeSurvivor<Registers>(
  { origin, name, contents, problem, isNotRestored }: FoundSurvivor<SurvivorCopy>,
  registers: Registers,
  chosen: boolean,
): PlannedRemains & { readonly registers: Registers } {
  const unreadable = problem === undefined ? [] : [problem.endsWith('.') ? problem : `${problem}.`];
  return {
    origin,
    name,
    ...omitUndefined({ engine: contents?.engine, revision: contents?.revision, isNotRestored }),
    otherKeys: contents?.otherKeys ?? 0,
    registers,
    chosen,
    problems: [...unreadable, ...(contents?.problems ?? [])],
  };
}

/** Returns the problems that the operator should know about before confirming. */
export function problemsOfMaking(made: NewMetaStore, given: readonly ConsentFlag[]): string[] {
  return listOf(
    !hasConsent(given, 'old-metastore-destroyed') && describeLivingMajority(made),
    // An unusable survivor may hold data that exists nowhere else.
    ...made.survivors.flatMap(({ name, engine, problems }) =>
      engine === undefined ? [`${name} survived, but is not used: ${problems.join(' ')}`] : [],
    ),
    ...describeHostProblems(made),
    ...describeOtherApplications(made),
  );
}

/** Says what a new MetaStore changes for the other users of the old one. */
export function describeOtherApplications(made: NewMetaStore): string[] {
  const chosen = made.survivors.find((one) => one.chosen && one.otherKeys > 0);
  return listOf(
    chosen &&
      `${plural(chosen.otherKeys, 'key')} of other applications ${inflect(chosen.otherKeys, 'is', 'are')} restored as ` +
        `${chosen.name} had ${inflect(chosen.otherKeys, 'it', 'them')}, and any later writes are lost.`,
    ...(made.caveats ?? []),
  );
}

/**
 * Returns the members that form a majority and could still serve. They are either unreachable, perhaps only
 * from this machine, or reachable without a leader and able to elect one. A reachable minority proves
 * nothing, because it may be the side that is cut off.
 */
export function mayServeElsewhere({
  members,
  start,
  otherVoters = [],
}: Pick<NewMetaStore, 'members' | 'start' | 'otherVoters'>): Voter[] {
  if (start === 'running') return [];
  const configured = members.filter(({ isVoter }) => isVoter !== false);
  const listed = listVoters(configured);
  const others = otherVoters
    .filter(({ address }) => listed.every(({ name }) => name !== address))
    .map(({ name }): Voter => ({ name: name.replace(/^member\./, ''), state: 'silent' }));
  // Any member list may be out of date, so a majority of all the voters that were ever named counts too.
  return findMajority(listed) ?? findMajority([...new Set([...configured, ...listed, ...others])]) ?? [];
}

function findMajority(voters: readonly Voter[]): Voter[] | undefined {
  const silent = voters.filter(({ state, ended }) => state === 'silent' && ended !== true);
  const leaderless = voters.filter(({ state }) => state === 'alone');
  return [silent, leaderless].find((some) => isMajority(some.length, voters.length));
}

type Voter = Pick<PlannedMember, 'name' | 'state' | 'ended'>;

/**
 * The voting members according to etcd's own member list. The configuration may name more or fewer, and is
 * used only if no member answers, or if its peer URLs are not the ones that etcd knows.
 */
function listVoters(members: readonly PlannedMember[]): readonly Voter[] {
  // A member that serves while a new cluster is needed has the member list of another cluster.
  const answering = members.filter(({ peers, state }) => peers !== undefined && state !== 'serves');
  const peerUrls = new Set(answering.flatMap(({ peers = [] }) => peers));
  if (answering.length === 0 || answering.some(({ peerUrl }) => !peerUrls.has(peerUrl))) return members;
  const unconfigured = [...peerUrls].filter((url) => !members.some(({ peerUrl }) => peerUrl === url));
  return [
    ...members.filter(({ peerUrl }) => peerUrls.has(peerUrl)),
    ...unconfigured.map((url): Voter => ({ name: url, state: 'silent' })),
  ];
}

function describeLivingMajority(made: NewMetaStore): string | undefined {
  const living = mayServeElsewhere(made);
  if (living.length === 0) return undefined;
  const names = living.map(({ name }) => name).join(', ');
  if (living.every(({ state }) => state === 'alone'))
    return (
      `${names} are reachable and form a majority, but have no leader. ` +
      'They may elect one at any moment, in which case nothing is lost. ' +
      'Check whether they can reach each other. Only if they cannot be repaired, stop their processes, ' +
      'and confirm that with --old-metastore-destroyed; --yes is not enough.'
    );
  return (
    `${names} ${living.length === 1 ? 'is' : 'are'} unreachable from this machine, and ${inflect(living.length, 'forms', 'form')} a majority. ` +
    'They may still serve other clients. Check from another machine, stop or isolate them, ' +
    'and confirm that with --old-metastore-destroyed.'
  );
}
