import { refusal } from '../../core/errors.ts';
import { assertNotAbandoned, type StoppedMember } from './abandonedData.ts';
import type { UnreadData } from './admin.ts';
import {
  describeObstacles,
  type MemberHost,
  type MemberStatus,
  type MetaStoreAdmin,
  type SurvivorCopy,
  type SurvivorSource,
} from './admin.ts';
import { byProgress, describeDifferences, hasOwnWrites, listUnreadLogs } from './compareSurvivors.ts';
import { hasLostOnlyRegisters } from './deletedRegisters.ts';
import { assertMajorityAgrees, describeDiverged } from './etcd/diverged.ts';
import type { Closable } from './etcd/options.ts';
import { digestData } from './hosts/digests.ts';
import type { Voter } from './memberList/memberList.ts';
import { findDefect, isReplica, listClusters, type ServingCluster } from './newCluster/clusters.ts';
import type { MemberData } from './newCluster/hostStates.ts';
import { assertNotStillRunning } from './stillRunning.ts';
import { type FoundSurvivor, isOwnedBy, readSurvivor } from './survivors.ts';
import {
  hasShrunk,
  type KnownMembers,
  listDroppedVoters,
  listExpectedVoters,
  listUnlistedVoters,
} from './unlistedMembers.ts';

/** Everything that survives of a MetaStore. */
export interface MetaStoreRemains<Contents> {
  readonly members: readonly MemberStatus[];
  /** The cluster that the recovery keeps. It has no members if a new one must be created. */
  readonly serving: ServingCluster;
  readonly hosts: readonly MemberHost[];
  readonly survivors: readonly FoundSurvivor<Contents>[];
  /** The survivor from which a new cluster is created. */
  readonly chosen: FoundSurvivor<Contents> | undefined;
  /** Sentences about the state that a new cluster would lose or change, apart from the registers. */
  readonly caveats?: readonly string[];
  /** The data that the recovery would go without, although it may be the newest. No member holds it. */
  readonly unread?: readonly UnreadData[];
  /** The voters of the lost cluster that any evidence names, and that the configuration lacks. */
  readonly otherVoters?: readonly Voter[];
  /** Whether the serving cluster has one member, but had several at the last backup. */
  readonly hasShrunk?: boolean;
  /** The clusters that serve registers, although they cannot be kept and no other can. */
  readonly unkept?: readonly ServingCluster[];
  /** By the name of the member. */
  readonly data: ReadonlyMap<string, MemberData>;
  /** The digests by which a host recognises that the operator has passed a copy of its data. */
  readonly digests: readonly string[];
}

/** How an engine judges its registers. */
export interface RegisterRules<Registers, Contents> {
  isFilled(registers: Registers): Promise<boolean>;
  /** Chooses among several serving clusters, all of which have registers. */
  chooseCluster(clusters: readonly ServingCluster[]): Promise<ServingCluster>;
  count(contents: Contents): number;
  /** Negative if `a` has the newer registers. */
  compare(a: Contents, b: Contents): number;
}

export interface RemainsRequest {
  /** The survivors that the operator named. */
  readonly given: readonly SurvivorSource[];
  /** The members whose data the operator has declared lost. It still counts as evidence. */
  readonly replace: readonly string[];
  readonly known?: KnownMembers;
}

interface Context<Registers, Contents> extends RemainsRequest {
  readonly admin: MetaStoreAdmin<Registers, Contents>;
  readonly rules: RegisterRules<Registers, Contents>;
  readonly members: readonly MemberStatus[];
}

/** Finds the cluster to keep, inspects the hosts, and reads copies of all other data. It changes nothing. */
export async function inspectRemains<Registers extends Closable, Contents extends SurvivorCopy>(
  context: Context<Registers, Contents>,
): Promise<MetaStoreRemains<Contents>> {
  const { admin, rules, members, replace } = context;
  assertMajorityAgrees(members);
  const clusters = listClusters(members);
  const eligible = clusters.filter((cluster) => findDefect(cluster, members.length) === undefined);
  const filled = await findFilled(context, eligible);
  const candidate = filled ?? eligible[0] ?? [];
  const inventory = new Inventory(context);
  const isWhole = candidate.length === members.length;
  const hasAllData = isWhole || (filled === undefined && (await hasLostOnlyRegisters(context, candidate)));
  await Promise.all([
    isWhole || inventory.inspectHosts(),
    inventory.readIdleMembers(filled ?? (hasAllData ? candidate : [])),
  ]);
  for (const cluster of clusters) if (cluster !== candidate) await inventory.readCluster(cluster);

  // A cluster without registers has started empty. It may have the id of the lost cluster, so an old member
  // that returned would join it and overwrite or crash it. It is kept only if no old data can exist.
  const isHarmless = (member: MemberStatus) =>
    hasAllData || candidate.includes(member) || replace.includes(member.name) || inventory.isEmpty(member);
  const isKept = filled !== undefined || (members.every(isHarmless) && inventory.choose() === undefined);
  if (!isKept) await Promise.all([inventory.inspectHosts(), inventory.readCluster(candidate)]);
  const serving = isKept ? candidate : [];
  const chosen = serving.length > 0 || admin.kind === 'file' ? undefined : inventory.choose();
  const { hosts, survivors } = inventory;
  assertNotAbandoned(inventory.listStopped(), context.known?.record);
  const hasData = serving.length > 0 || chosen !== undefined;
  if (!hasData) assertSearched(hosts.filter(({ name }) => !replace.includes(name)));

  const future = chosen?.contents ?? (await inventory.readForComparison(serving));
  const isUnique = ({ contents }: FoundSurvivor<Contents>): boolean => {
    if (contents === undefined || contents === future || contents.otherKeys === 0) return false;
    // Data without registers is not an earlier state of the MetaStore, but that of another cluster.
    if (rules.count(contents) === 0) return true;
    if (future !== undefined && hasOwnWrites(contents, future)) return true;
    if (future === undefined || future.otherKeys === 0) return true;
    return (
      serving.length > 0 && (contents.otherKeys > future.otherKeys || rules.compare(contents, future) < 0)
    );
  };
  const isLeftOut = (one: FoundSurvivor<Contents>) =>
    hasData && context.given.some(({ name }) => name === one.name) && isUnique(one);
  const data = new Map(members.map((member) => [member.name, inventory.describe(member, isUnique)]));
  const writing = survivors.filter(({ isChanging }) => isChanging).map(({ name }) => name);
  if (serving.length === 0) assertNotStillRunning({ members, hosts, data, writing });
  return {
    members,
    serving,
    hosts,
    survivors: survivors.map((one) => (isLeftOut(one) ? { ...one, isNotRestored: true } : one)),
    chosen,
    caveats:
      serving.length > 0 || admin.kind === 'file'
        ? describeDiverged(members, replace)
        : [
            ...(await admin.checkRestore(chosen?.contents)),
            ...(chosen ? describeDifferences(survivors, chosen) : []),
          ],
    unkept:
      serving.length > 0
        ? []
        : await listFilled(
            context,
            clusters.filter((one) => !eligible.includes(one) && !one[0]?.lacksLogin),
          ),
    ...(serving.length > 0 || admin.kind === 'file'
      ? { unread: listDroppedVoters(context.known, serving), hasShrunk: hasShrunk(context.known, serving) }
      : await listUnread(context, { survivors, chosen, hosts })),
    data,
    digests: await inventory.digest((one) => (one.contents === undefined ? hasData : !isUnique(one))),
  };
}

/** A copy of a member without a vote may be outdated, so only the operator can say that nothing is left on it. */
async function listUnread<Registers, Contents extends SurvivorCopy>(
  { admin, rules, given, members, known, replace }: Context<Registers, Contents>,
  { survivors, chosen, hosts }: Pick<MetaStoreRemains<Contents>, 'survivors' | 'chosen' | 'hosts'>,
): Promise<Pick<MetaStoreRemains<Contents>, 'unread' | 'otherVoters'>> {
  const copies = survivors
    .filter(({ name, contents }) => contents === undefined && given.some((one) => one.name === name))
    .map(({ name }) => ({
      name,
      problem: `${name} could not be opened, and may hold data that exists nowhere else.`,
    }));
  const nonVoters = [...(chosen?.contents?.nonVoters ?? []), ...((await admin.listObservers?.()) ?? [])];
  const unconfigured = [...new Map(nonVoters.map((one) => [one.name, one])).values()]
    .filter(({ address }) => members.every(({ peerUrl }) => peerUrl !== address))
    .map(({ name, address }) => ({
      name,
      problem:
        `${admin.kind === 'etcd' ? 'The member' : 'The observer'} ${name} at ${address} has no vote, but may have the latest data` +
        `${admin.kind === 'etcd' ? '' : ', which it drops when it joins the new ensemble'}. ` +
        'To use that data, stop it, and pass a copy of its data directory with --data-dir.',
    }));
  // Data without registers is that of another cluster.
  const lists = survivors.flatMap(({ contents }) =>
    contents && rules.count(contents) > 0 ? [contents.voters ?? []] : [],
  );
  // ZooKeeper saves its member list only with a snapshot, so the settings may be newer.
  const inSettings = hosts.map(({ voters = [] }) => voters);
  const all = [...lists, ...inSettings];
  const logs = listUnreadLogs(survivors, members).filter(({ name }) => !replace.includes(name));
  return {
    unread: [...copies, ...logs, ...unconfigured, ...(known ? listUnlistedVoters(known, all) : [])],
    otherVoters: known ? listExpectedVoters(known, all) : [],
  };
}

async function findFilled<Registers extends Closable, Contents>(
  context: Context<Registers, Contents>,
  clusters: readonly ServingCluster[],
): Promise<ServingCluster | undefined> {
  const filled = await listFilled(context, clusters);
  return filled.length > 1 ? await context.rules.chooseCluster(filled) : filled[0];
}

async function listFilled<Registers extends Closable, Contents>(
  { admin, rules }: Context<Registers, Contents>,
  clusters: readonly ServingCluster[],
): Promise<ServingCluster[]> {
  const filled: ServingCluster[] = [];
  for (const cluster of clusters) {
    const registers = admin.registers(cluster);
    if (await rules.isFilled(registers).finally(() => registers.close())) filled.push(cluster);
  }
  return filled;
}

/** A wrong key or a broken connection must fail the command, not lead to a recovery from nothing. */
function assertSearched(hosts: readonly MemberHost[]): void {
  const blocked = hosts.filter(({ state }) => state === 'blocked');
  if (blocked.length === 0) return;
  throw refusal('E_NODE_CONTROL', {
    message: `No surviving data could be read, but some may be on ${describeObstacles(blocked)}.`,
    hint: 'Fix the cause and repeat the command, or pass a copy of the data with --data-dir.',
  });
}

/** Collects the surviving data, and remembers which member holds it. */
class Inventory<Registers, Contents extends SurvivorCopy> {
  hosts: readonly MemberHost[] = [];
  readonly #context: Context<Registers, Contents>;
  readonly #found: FoundSurvivor<Contents>[] = [];
  readonly #byMember = new Map<MemberStatus, FoundSurvivor<Contents>>();
  /** The data that the admin has found by itself, whether or not it was read. */
  #unnamed: readonly SurvivorSource[] = [];

  constructor(context: Context<Registers, Contents>) {
    this.#context = context;
  }

  /** Leaves out the members that have started, but were never written to. */
  get survivors(): FoundSurvivor<Contents>[] {
    return this.#found.filter((one) => !this.#isBlank(one) || this.#listOwners(one).length === 0);
  }

  async inspectHosts(): Promise<void> {
    if (this.hosts.length === 0) this.hosts = await this.#context.admin.inspectHosts();
  }

  /**
   * Reads the given sources, and the members that serve nothing and are not replicas of `serving`. They are
   * read one at a time, because each read runs an engine on a copy.
   */
  async readIdleMembers(serving: ServingCluster): Promise<void> {
    const { admin, members, given } = this.#context;
    const outside = members.filter((member) => !isReplica(serving, member));
    for (const { name, state } of outside)
      if (state === 'alone') await this.#read({ origin: 'member', name });
    for (const source of given) await this.#read(source);
    const silent = members.filter(({ state }) => state === 'silent');
    if (serving.length > 0 && silent.length === 0) return;
    this.#unnamed = await admin.findUnnamed(silent);
    for (const source of this.#unnamed) {
      const isNeeded = serving.length === 0 || outside.some((member) => isOwnedBy(source, member));
      if (isNeeded && !given.some(({ name }) => name === source.name)) await this.#read(source, true);
    }
  }

  async readCluster(cluster: ServingCluster): Promise<void> {
    const [first] = cluster;
    if (first === undefined || first.keyCount === 0) return;
    const found = await this.#read({ origin: 'member', name: first.name });
    for (const member of cluster) this.#byMember.set(member, found);
  }

  /** Reads the cluster that is kept, if other applications' keys in a survivor must be compared with it. */
  async readForComparison([member]: ServingCluster): Promise<Contents | undefined> {
    if (member === undefined || !this.#found.some(({ contents }) => contents?.otherKeys)) return undefined;
    return (await readSurvivor(this.#context.admin, { origin: 'member', name: member.name })).contents;
  }

  /**
   * Chooses the survivor with the newest registers, and then the one with the highest revision. Whatever its
   * registers lack comes from other evidence, so the choice affects only the keys of other applications.
   */
  choose(): FoundSurvivor<Contents> | undefined {
    const { admin, rules, replace } = this.#context;
    // ZooKeeper has no snapshot request, and the files of a serving member keep changing.
    const isExcluded = ({ name, state }: MemberStatus) =>
      replace.includes(name) || (admin.kind === 'zookeeper' && state === 'serves');
    const usable = this.survivors.flatMap((survivor) => {
      const { contents } = survivor;
      if (!contents?.sound || contents.engine === 'file') return [];
      if (this.#unnamed.some(({ name, isRebuilt }) => isRebuilt && name === survivor.name)) return [];
      return this.#listOwners(survivor).some(isExcluded) ? [] : { survivor, contents };
    });
    return usable.sort(
      (a, b) =>
        rules.compare(a.contents, b.contents) ||
        byProgress(a.contents, b.contents) ||
        // An unfinished run may have left a copy of the same data.
        this.#listOwners(b.survivor).length - this.#listOwners(a.survivor).length ||
        // A bare database file has no checksum, and does not show the keys of etcd's v2 API.
        a.contents.problems.length - b.contents.problems.length ||
        // Break ties by name, so that the same evidence always gives the same choice.
        (a.survivor.name < b.survivor.name ? -1 : 1),
    )[0]?.survivor;
  }

  /** Lists the members that do not serve and whose data was read, unless the operator has declared it lost. */
  listStopped(): StoppedMember[] {
    const { rules, replace } = this.#context;
    return [...this.#byMember].flatMap(([member, { contents }]) => {
      if (member.state === 'serves' || replace.includes(member.name) || contents === undefined) return [];
      const host = this.hosts.find(({ name }) => name === member.name);
      return { member, host, revision: rules.count(contents) > 0 ? contents.revision : undefined };
    });
  }

  isEmpty(member: MemberStatus): boolean {
    const found = this.#byMember.get(member);
    if (found?.contents !== undefined) return this.#isBlank(found);
    if (member.state === 'serves') return member.keyCount === 0;
    const host = this.hosts.find(({ name }) => name === member.name);
    if (host !== undefined) return host.hasData === false;
    return member.ended === true && !this.#unnamed.some((source) => isOwnedBy(source, member));
  }

  describe(member: MemberStatus, isUnique: (survivor: FoundSurvivor<Contents>) => boolean): MemberData {
    if (this.isEmpty(member)) return { kind: 'none' };
    const found = this.#byMember.get(member);
    if (found === undefined) return { kind: 'unknown' };
    if (found.contents === undefined) return { kind: found.isDamaged ? 'damaged' : 'inaccessible' };
    return { kind: 'read', otherKeys: found.contents.otherKeys, isUnique: isUnique(found) };
  }

  async digest(isExpendable: (survivor: FoundSurvivor<Contents>) => boolean): Promise<string[]> {
    if (!this.hosts.some(({ state }) => state === 'unchecked')) return [];
    const copies = this.#found.filter((one) => one.origin !== 'member' && isExpendable(one));
    return [...new Set((await Promise.all(copies.map(digestData))).flat())];
  }

  async #read(source: SurvivorSource, isUnnamed = false): Promise<FoundSurvivor<Contents>> {
    const { admin, members } = this.#context;
    const found = await readSurvivor(admin, source, isUnnamed);
    this.#found.push(found);
    // A path on this machine is a member's own directory only if the member runs here.
    const owner = members.find(
      (member) => isOwnedBy(source, member) && (source.origin === 'member' || isUnnamed || member.ended),
    );
    if (owner !== undefined) this.#byMember.set(owner, found);
    return found;
  }

  #listOwners(survivor: FoundSurvivor<Contents>): MemberStatus[] {
    return this.#context.members.filter((member) => this.#byMember.get(member) === survivor);
  }

  #isBlank({ contents }: FoundSurvivor<Contents>): boolean {
    return contents?.sound === true && contents.otherKeys === 0 && this.#context.rules.count(contents) === 0;
  }
}
