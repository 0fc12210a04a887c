import { type MemberConfig, memberConfigSchema } from '../../../config/members.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { type ConsentFlag, hasConsent } from '../../../core/consent.ts';
import { refusal } from '../../../core/errors.ts';
import { metaStoreTraits } from '../../../core/metaStoreKinds.ts';
import type { PlacedMember } from '../../../core/placement/members.ts';
import { chooseMembers, isMajority } from '../../../core/placement/tolerance.ts';
import { inflect, listOf, plural } from '../../../core/text.ts';
import { describeObstacles, type MemberHost, type MemberStatus, type SurvivorSource } from '../admin.ts';
import type { FoundSet, FoundSurvivor } from '../survivors.ts';
import type { NewMetaStore, Placement, PlannedMember, PlannedRemains } from './schema.ts';

/**
 * The existing members, the survivor from which the new cluster is created, and the target number of members.
 */
interface Standing {
  readonly engine: 'etcd' | 'zookeeper' | 'file';
  readonly members: readonly MemberStatus[];
  readonly serving: readonly MemberStatus[];
  readonly hosts: readonly MemberHost[];
  readonly chosen: SurvivorSource | undefined;
  readonly growTo: number;
}

/**
 * The new cluster starts on the chosen survivor's own member, if it has one. `additionsTo` chooses the other
 * members.
 *
 * etcd members whose hosts are known to be ready start together, which takes a single election. Every other
 * member is added afterwards, so that a missing host or a wrong address cannot cost the majority.
 */
export function placeMembers(standing: Standing, start: NewMetaStore['start']): Placement {
  const { members, serving, chosen, engine, growTo, hosts } = standing;
  if (engine === 'file') return { serving: [], additions: [] };
  const hasState =
    (...states: MemberHost['state'][]) =>
    (member: MemberConfig) =>
      hosts.some(({ name, state }) => name === member.name && states.includes(state));
  const isUsable = (member: MemberConfig) => !hasState('down', 'blocked')(member);
  const configs = members.map(toMemberConfig);
  const extend = (present: readonly MemberConfig[], count: number) => {
    const others = configs.filter((one) => !present.includes(one));
    const usable = additionsTo(present, others.filter(isUsable), count);
    const unusable = others.filter((one) => !isUsable(one));
    return [...usable, ...additionsTo([...present, ...usable], unusable, count - usable.length)];
  };
  const inspected = hosts.length > 0 && { hosts };
  if (start === 'running') {
    const unstarted = listUnstarted(standing);
    const peers = new Set(serving.flatMap((one) => one.peers).filter((url) => !unstarted.includes(url)));
    return {
      serving: serving.map(toMemberConfig),
      ...omitUndefined({ servingClusterId: serving[0]?.clusterId }),
      additions: extend(
        configs.filter(({ peerUrl }) => peers.has(peerUrl)),
        Math.max(0, growTo - peers.size),
      ),
      ...inspected,
    };
  }
  const usable = configs.filter(isUsable);
  const own = chosen?.origin === 'member' ? usable.find(({ name }) => name === chosen.name) : undefined;
  const byData = usable.find(({ dataDir }) => dataDir !== undefined && dataDir === chosen?.name);
  const first = own ?? byData ?? usable[0];
  const { hasFixedSize, fullNoun } = metaStoreTraits(engine);
  if (first === undefined || (hasFixedSize && !isMajority(usable.length, configs.length)))
    throw refusal('E_NODE_CONTROL', {
      message: `Too few hosts are ready for a new ${fullNoun}: ${describeObstacles(hosts.filter(({ obstacle }) => obstacle))}.`,
      hint: 'Fix the cause and repeat the command, or set `metaStore.processControl.automatic: false` to run the commands yourself.',
    });
  const others = extend([first], growTo - 1);
  const cofounders = engine === 'etcd' ? others.filter(hasState('ready')) : [];
  return {
    first,
    ...(cofounders.length > 0 && { cofounders }),
    serving: [],
    additions: others.filter((one) => !cofounders.includes(one)),
    ...inspected,
  };
}

/**
 * Returns the peer URLs of the voters that an interrupted run did not start. etcd lists them itself. In an
 * ensemble, they are the stopped members that have no data.
 */
function listUnstarted({ engine, members, serving, hosts }: Standing): string[] {
  if (engine === 'etcd') return serving.flatMap((one) => one.unstarted ?? []);
  const empty = hosts.filter(({ hasData }) => hasData === false).map(({ name }) => name);
  return members
    .filter(({ name, state }) => state === 'silent' && empty.includes(name))
    .map(({ peerUrl }) => peerUrl);
}

/** All members of the MetaStore once the plan has been applied, apart from unreachable ones. */
export function listPlaced({ first, cofounders = [], serving, additions }: Placement): MemberConfig[] {
  return [...(first === undefined ? [] : [first]), ...cofounders, ...serving, ...additions];
}

/** Spreads the new members over regions and zones. Ties are broken by the order in the configuration. */
function additionsTo(
  members: readonly MemberConfig[],
  candidates: readonly MemberConfig[],
  count: number,
): MemberConfig[] {
  const placed = new Map([...members, ...candidates].map((place) => [place.name, place]));
  const byName = (configs: readonly MemberConfig[]) => configs.map(placedMember);
  const chosen = chooseMembers(byName(candidates), members.length + count, byName(members));
  return chosen.slice(members.length).flatMap(({ id }) => placed.get(id) ?? []);
}

export function placedMember({ name: id, location }: MemberConfig): PlacedMember {
  return { id, exists: true, ...(location !== undefined && { location }) };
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
    old: current !== undefined && clusterId !== undefined && clusterId !== current,
    ...omitUndefined({ clusterId, memberId, revision, ended, isVoter, detail }),
    ...(peers.length > 0 && { peers }),
  };
}

export function describeSurvivor<Registers>(
  { origin, name, contents, problem }: FoundSurvivor | FoundSet,
  registers: Registers,
  chosen: boolean,
): PlannedRemains & { readonly registers: Registers } {
  const unreadable = problem === undefined ? [] : [problem.endsWith('.') ? problem : `${problem}.`];
  return {
    origin,
    name,
    ...omitUndefined({ engine: contents?.engine, revision: contents?.revision }),
    otherKeys: contents?.otherKeys ?? 0,
    registers,
    chosen,
    problems: [...unreadable, ...(contents?.problems ?? [])],
  };
}

/** Returns the problems that the operator should know about before confirming. */
export function problemsOfMaking(made: NewMetaStore, given: readonly ConsentFlag[]): string[] {
  const chosen = made.survivors.find((one) => one.chosen && one.otherKeys > 0);
  return listOf(
    !hasConsent(given, 'old-metastore-destroyed') && describeLivingMajority(made),
    // An unusable survivor may hold data that exists nowhere else.
    ...made.survivors.flatMap(({ name, engine, problems }) =>
      engine === undefined ? [`${name} survived, but is not used: ${problems.join(' ')}`] : [],
    ),
    ...(made.hosts ?? []).flatMap((host) => describeUnusableHost(made, host) ?? []),
    chosen &&
      `${plural(chosen.otherKeys, 'key')} of other applications in this ` +
        `${metaStoreTraits(made.engine).noun} ${inflect(chosen.otherKeys, 'is', 'are')} restored as ${chosen.name} had ${inflect(chosen.otherKeys, 'it', 'them')}. ` +
        'Later writes to these keys through the lost members cannot be recovered.',
  );
}

function describeUnusableHost(
  made: NewMetaStore,
  { name, through, obstacle }: MemberHost,
): string | undefined {
  const isAdded = made.additions.some((member) => member.name === name);
  if (obstacle === undefined || (made.start === 'running' && !isAdded)) return undefined;
  return listOf(
    `Cannot control ${name} through ${through}: ${obstacle}.`,
    made.start !== 'running' && 'Any data on its host is not used.',
    isAdded &&
      'It is added last. If that fails, the other members serve without it, and you can resume the run later.',
  ).join(' ');
}

/**
 * Returns the members that form a majority and could still serve. They are either unreachable, perhaps only
 * from this machine, or reachable without a leader and able to elect one. A reachable minority proves
 * nothing, because it may be the side that is cut off.
 */
export function mayServeElsewhere({ members, start }: Pick<NewMetaStore, 'members' | 'start'>): Voter[] {
  if (start === 'running') return [];
  const voters = listVoters(members.filter(({ isVoter }) => isVoter !== false));
  const silent = voters.filter(({ state, ended }) => state === 'silent' && ended !== true);
  const leaderless = voters.filter(({ state }) => state === 'alone');
  return [silent, leaderless].find((some) => isMajority(some.length, voters.length)) ?? [];
}

type Voter = Pick<PlannedMember, 'name' | 'state' | 'ended'>;

/**
 * The voting members according to etcd's own member list. The configuration may name more or fewer, and is
 * used only if no member answers, or if its peer URLs are not the ones that etcd knows.
 */
function listVoters(members: readonly PlannedMember[]): readonly Voter[] {
  const answering = members.filter(({ peers }) => peers !== undefined);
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
    `${names} are unreachable from this machine, and form a majority. ` +
    'They may still be running and serving other clients, which would continue to use the old registers. ' +
    'Check from another machine, stop or isolate their processes, ' +
    'and then confirm that with --old-metastore-destroyed; --yes is not enough.'
  );
}
