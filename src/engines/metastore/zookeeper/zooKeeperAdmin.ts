import { readdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { ZooKeeperMetaStoreConfig } from '../../../config/config.ts';
import type { MemberConfig } from '../../../config/members.ts';
import { listZooKeeperMembers, type ZooKeeperMemberConfig } from '../../../config/zookeeperMetaStore.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { PortError } from '../../../core/errors.ts';
import { isMajority } from '../../../core/placement/tolerance.ts';
import { listOf } from '../../../core/text.ts';
import type { MetaStore } from '../../../log/metaStore.ts';
import {
  ZooKeeperMetaStore,
  type ZooKeeperMetaStoreOptions,
} from '../../../log/metastore/zookeeper/zooKeeperMetaStore.ts';
import { parseZooKeeperUrl } from '../../../log/zookeeper/address.ts';
import { exists } from '../../../system/durableFile.ts';
import { LocalProcesses } from '../../../system/localProcesses.ts';
import type { Runtime } from '../../../system/ports.ts';
import { pollUntil } from '../../../system/retry.ts';
import { waitFor } from '../../hosts/wait.ts';
import type {
  Isolated,
  Joined,
  MemberHost,
  MemberStatus,
  MetaStoreAdmin,
  NewCluster,
  NonVoter,
  StartedMember,
  SurvivorContents,
  SurvivorSource,
} from '../admin.ts';
import {
  findMember,
  listMembersWithData,
  type MemberHosts,
  type MemberHostsOptions,
} from '../hosts/memberHosts.ts';
import { assertSound, type RehearsedRestore } from '../privateRestore.ts';
import { markOpened, WorkDir } from '../workDir.ts';
import { listStateFiles, removeUnlessWritten, VERSION_DIR } from './dataDirectory.ts';
import {
  findLocalLogDir,
  LocalControl,
  type MemberControl,
  RemoteControl,
  seedDir,
} from './memberControl.ts';
import { createEnsemble, verifySeed, type WithServer } from './newEnsemble.ts';
import type { ObservedMember } from './observeMember.ts';
import { assertNoHiddenQuorum, observeMember } from './observeMember.ts';
import { readLocalFile, readObservers, readRecordedMembers, toNonVoter } from './observers.ts';
import type { DigestAlgorithm } from './privateServer.ts';
import { DIGEST_ALGORITHMS, withPrivateServer } from './privateServer.ts';
import { checkZooKeeper } from './server.ts';
import {
  assertHasLog,
  copyDataDirectory,
  copySnapshot,
  holdsLoglets,
  optionsForCopy,
  readContents,
  rejectsPassword,
  revertUnconfirmed,
  unreadableMember,
} from './survivors.ts';
import { readChecksums } from './znodeTree.ts';

export interface ZooKeeperAdminOptions extends Runtime {
  readonly config: ZooKeeperMetaStoreConfig;
  /** Used without `localRunDir`. */
  readonly openHosts: (answers: MemberHostsOptions['answers']) => MemberHosts;
  readonly driver: ZooKeeperMetaStoreOptions;
  /** The URL of the ensemble for ZooKeeper loglets, which may be the same ensemble. */
  readonly logletUrl?: string | undefined;
  /** The directory for the copies and seeds of all runs. */
  readonly workDir: string;
}

const ELECTION = { forMs: 10_000, everyMs: 200 };
/** A private server that has just started may need longer than a production ensemble. */
const COPY_TIMEOUT_MS = 30_000;
const WITHOUT_LOG =
  'It has no transaction log, so it lacks every later write, also those of other applications.';
const OTHER_CLIENTS =
  'Other applications keep the sessions that the survivor knew, and their watches report all new writes. ' +
  'A watch does not report that a write was lost, so restart any application that caches its znodes.';
const HOLDS_LOGLETS =
  'It also holds ZooKeeper loglets, and may lack their latest entries and seals. ' +
  'Its chains are used as evidence, but it is not restored.';

/**
 * Replaces a ZooKeeper ensemble that has lost its quorum. The registers are rebuilt in a private standalone
 * server, on a copy of a survivor's data. Its state becomes a seed (see `createSeed`) with which each member
 * is restarted. The members keep their addresses and configuration files.
 */
export class ZooKeeperAdmin implements MetaStoreAdmin {
  readonly kind = 'zookeeper';
  readonly controlledBy: 'tool' | 'operator';
  readonly members: readonly MemberConfig[];
  readonly #options: ZooKeeperAdminOptions;
  readonly #configs: readonly ZooKeeperMemberConfig[];
  readonly #hosts: MemberHosts | undefined;
  readonly #control: MemberControl;
  readonly #closing = new AbortController();
  readonly #work: WorkDir;
  #digestAlgorithm: DigestAlgorithm | undefined;

  constructor(options: ZooKeeperAdminOptions) {
    const { config, clock, openHosts } = options;
    const { localRunDir, maxBufferBytes } = config;
    const scheme = parseZooKeeperUrl(config.url).usesTls ? 'zks' : 'zk';
    this.#options = options;
    this.#configs = listZooKeeperMembers(config);
    if (localRunDir === undefined) {
      this.#hosts = openHosts(
        async (name) => (await this.#observe(findMember(this.members, name))).state !== 'silent',
      );
      this.#control = new RemoteControl(this.#hosts);
    } else this.#control = new LocalControl(new LocalProcesses(localRunDir, clock), maxBufferBytes);
    this.controlledBy = this.#hosts?.controlledBy ?? 'tool';
    this.#work = new WorkDir(options);
    // The membership never changes, so the peer ports are not needed. The client address identifies a member.
    this.members = this.#configs.map(({ name, address, dataDir, location }) => ({
      name,
      clientUrl: `${scheme}://${address}`,
      peerUrl: address,
      ...omitUndefined({ dataDir, location }),
    }));
  }

  /**
   * If a majority runs but does not serve, it is probably electing a leader, so this waits for the election.
   */
  async observe(): Promise<readonly MemberStatus[]> {
    const observeAll = () => Promise.all(this.members.map((member) => this.#observe(member)));
    const observed = await pollUntil(this.#options.clock, ELECTION, observeAll, (members) => {
      const running = members.filter(({ state }) => state !== 'silent');
      return !isMajority(running.length, members.length) || running.every(({ state }) => state === 'serves');
    });
    assertNoHiddenQuorum(observed);
    return observed.map(({ obstacle: _, ...member }) => member);
  }

  async inspectHosts(): Promise<readonly MemberHost[]> {
    return (await this.#hosts?.inspect()) ?? [];
  }

  async listObservers(): Promise<readonly NonVoter[]> {
    const local =
      this.#hosts === undefined ? this.#configs.flatMap(({ configFile }) => configFile ?? []) : [];
    const ofFiles = local.map(async (file) =>
      readObservers((await readLocalFile(file)) ?? '', readLocalFile),
    );
    const ofHosts = (await this.inspectHosts()).flatMap(({ observers = [] }) => observers);
    return [...(await Promise.all(ofFiles)).flat(), ...ofHosts].map(toNonVoter);
  }

  async findUnnamed(silent: readonly MemberConfig[]): Promise<readonly SurvivorSource[]> {
    const dirs = this.#hosts === undefined ? silent.flatMap(({ dataDir }) => dataDir ?? []) : [];
    const found = listMembersWithData(await this.inspectHosts(), silent);
    for (const name of dirs)
      if ((await listStateFiles(name)).some(({ kind }) => kind === 'snapshot'))
        found.push({ origin: 'data directory', name });
    return [...found, ...(await this.#unfinished())];
  }

  async #unfinished(): Promise<SurvivorSource[]> {
    for await (const run of this.#work.unfinished()) {
      if (!(await exists(seedDir(run)))) continue;
      const seed = basename(seedDir(run));
      const copies = await readdir(join(run.dir, 'copies')).catch(() => []);
      // A copy is named after its source, which may be the seed of a still earlier run.
      return [seed, ...copies.map((one) => join('copies', one))].map((path) => ({
        origin: 'data directory',
        name: join(run.dir, path),
        ...(path.endsWith(seed) && { isRebuilt: true }),
      }));
    }
    return [];
  }

  async read(source: SurvivorSource, keep?: { readonly runId: string }): Promise<SurvivorContents> {
    const member =
      source.origin === 'member' ? this.members.find(({ name }) => name === source.name) : undefined;
    // Such a member belongs to a second ensemble that serves at the configured addresses.
    const status = member && (await this.#observe(member));
    if (status?.state === 'serves')
      return await readContents(this.#optionsFor([status]), BigInt(status.revision ?? 0));
    return await this.#readCopy(source, keep);
  }

  async #readCopy(source: SurvivorSource, keep?: { readonly runId: string }): Promise<SurvivorContents> {
    const saved = keep && this.#copyDir(keep.runId, source);
    if (saved !== undefined) await this.#copy(source, saved);
    return await this.#work.withScratch('copy', async (scratch) => {
      await (saved === undefined ? this.#copy(source, scratch) : copyDataDirectory(saved, scratch));
      return await this.#withServer(scratch, async (options, { zxid }) => {
        const reverted = await revertUnconfirmed(options);
        const contents = {
          ...(await readContents(options, zxid)),
          checksums: await readChecksums(options),
          ...(await readRecordedMembers(options)),
        };
        const problems = listOf(
          source.origin === 'snapshot' && WITHOUT_LOG,
          ...reverted,
          ...contents.problems,
        );
        if (!(await holdsLoglets(options, this.#options.logletUrl))) return { ...contents, problems };
        return { ...contents, sound: false, problems: [...problems, HOLDS_LOGLETS] };
      });
    });
  }

  /** A member without a quorum writes nothing, so its directory can be copied while it runs. */
  async #copy({ origin, name }: SurvivorSource, to: string): Promise<void> {
    if (await exists(join(to, VERSION_DIR))) return;
    if (origin === 'snapshot') return await copySnapshot(name, to);
    const hosts = this.#hosts;
    if (origin === 'member' && hosts !== undefined) {
      if (hosts.fetch === undefined) throw unreadableMember(name);
      return await hosts.fetch(name, to);
    }
    const local = this.#configs.find(
      (one) => !hosts && name === (origin === 'member' ? one.name : one.dataDir),
    );
    if (local !== undefined)
      return await copyDataDirectory(local.dataDir ?? '', to, await findLocalLogDir(local));
    // A seed has no log.
    if (!this.#work.contains(name)) await assertHasLog(name);
    await copyDataDirectory(name, to);
  }

  async isolated<T>(
    { runId, token, from }: NewCluster,
    use: (registers: MetaStore) => Promise<T>,
  ): Promise<Isolated<T>> {
    await this.#work.sweepOnce();
    const run = this.#work.run(runId);
    const [dataDir, seed] = [join(run.dir, 'isolated'), seedDir(run)];
    const copy = from && this.#copyDir(runId, from);
    await removeUnlessWritten(dataDir, copy);
    if (copy !== undefined) await copyDataDirectory(copy, dataDir);
    const value = await createEnsemble(
      this.#withServer,
      { dataDir, seed, token, clock: this.#options.clock },
      use,
    );
    return { value, clusterId: token, savedAs: seed };
  }

  async checkPrograms(): Promise<string> {
    return `ZooKeeper with ${(await checkZooKeeper()).java}`;
  }

  async checkRestore(chosen: SurvivorContents | undefined): Promise<string[]> {
    await checkZooKeeper();
    return listOf(chosen !== undefined && chosen.otherKeys > 0 && OTHER_CLIENTS);
  }

  rehearse(name: string, use: (registers: MetaStore) => Promise<void>): Promise<RehearsedRestore> {
    return this.#work.withTrialRun(async ({ runId }) => {
      const from = { origin: 'member', name } as const;
      const first = findMember(this.members, name);
      const before = BigInt((await this.#observe(first)).revision ?? 0);
      const copy = await this.#readCopy(from, { runId });
      assertSound(name, copy);
      const { savedAs } = await this.isolated({ runId, token: runId, first, cofounders: [], from }, use);
      // A copy that lacks the end of the log must fail the comparison, so its own zxid is not enough.
      const copied = BigInt(copy.revision ?? 0);
      return await verifySeed(
        this.#withServer,
        savedAs,
        this.#optionsFor([first]),
        copied > before ? copied : before,
      );
    });
  }

  open(cluster: NewCluster & { readonly clusterId: string }): Promise<StartedMember> {
    return this.add(cluster.first, { ...cluster, through: [] });
  }

  /** No member serves until a majority has been replaced, so this waits only from then on. */
  async add(member: MemberConfig, to: Joined): Promise<StartedMember> {
    const run = { ...this.#work.run(to.runId), expected: to.expected };
    const replaced = [...to.through, member];
    const observed = await Promise.all(replaced.map((one) => this.#observe(one)));
    const waiting = observed.filter(({ clusterId }) => clusterId !== to.clusterId);
    const majorityServes = isMajority(observed.length - waiting.length, this.members.length);
    let movedTo: string | undefined;
    // The earlier members are included in case the run was interrupted before they started.
    for (const { name } of waiting) {
      const moved = await this.#control.replace(this.#configOf(name), run, majorityServes);
      if (name === member.name) movedTo = moved;
    }
    if (isMajority(replaced.length, this.members.length) && to.mayLackQuorum !== true) {
      await Promise.all(replaced.map((one) => this.#untilServing(one, to.clusterId)));
      await markOpened(run);
    }
    return { name: member.name, ...omitUndefined({ movedTo }) };
  }

  async #untilServing(member: MemberConfig, clusterId: string): Promise<void> {
    const goal = `${member.name} to serve the new data at ${member.clientUrl}`;
    const reason = await waitFor(this.#options, {
      ...this.#control.patience(this.#configOf(member.name)),
      goal,
      everyMs: 200,
      signal: this.#closing.signal,
      attempt: async () => {
        const status = await this.#observe(member);
        if (status.clusterId !== clusterId) throw new Error(status.detail || 'it serves other data');
      },
    });
    if (reason !== undefined)
      throw new PortError('unavailable', { subject: `Waiting for ${goal}`, message: reason });
  }

  registers(members: readonly MemberConfig[]): MetaStore {
    return new ZooKeeperMetaStore(this.#optionsFor(members));
  }

  describeCopies(): Promise<string | undefined> {
    return this.#work.describeCopies();
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#work.close();
  }

  #observe(member: MemberConfig): Promise<ObservedMember> {
    const hasEnded = () => this.#control.hasEnded(this.#configOf(member.name));
    return observeMember(member, { options: this.#optionsFor([member]), members: this.members, hasEnded });
  }

  #optionsFor(members: readonly MemberConfig[]): ZooKeeperMetaStoreOptions {
    const { driver } = this.#options;
    const { root, usesTls } = parseZooKeeperUrl(driver.url);
    return {
      ...driver,
      url: `${usesTls ? 'zks' : 'zk'}://${members.map(({ peerUrl }) => peerUrl).join(',')}${root}`,
    };
  }

  #configOf(name: string): ZooKeeperMemberConfig {
    return findMember(this.#configs, name);
  }

  /** The private server must hash passwords as the site does, both to accept ours and to write its ACLs. */
  readonly #withServer: WithServer = async (dataDir, use) => {
    const { clock, driver, config } = this.#options;
    const options = { clock, maxBufferBytes: driver.maxBufferBytes, signal: this.#closing.signal };
    const patient = { ...driver, timeoutMs: Math.max(driver.timeoutMs, COPY_TIMEOUT_MS) };
    const known = config.digestAlgorithm ?? this.#digestAlgorithm;
    for (const digestAlgorithm of known === undefined ? DIGEST_ALGORITHMS : []) {
      const used = await withPrivateServer({ ...options, digestAlgorithm }, dataDir, async (server) => {
        const ofCopy = optionsForCopy(patient, server);
        return (await rejectsPassword(ofCopy)) ? undefined : { value: await use(ofCopy, server) };
      });
      if (used === undefined) continue;
      // Data without our ACLs accepts the first algorithm, which proves nothing.
      if (digestAlgorithm !== DIGEST_ALGORITHMS[0]) this.#digestAlgorithm = digestAlgorithm;
      return used.value;
    }
    return withPrivateServer({ ...options, ...(known && { digestAlgorithm: known }) }, dataDir, (server) =>
      use(optionsForCopy(patient, server), server),
    );
  };

  #copyDir(runId: string, { origin, name }: SurvivorSource): string {
    return join(
      this.#work.run(runId).dir,
      'copies',
      `${origin}-${name}`.replace(/[^A-Za-z0-9.-]+/g, '_').slice(-200),
    );
  }
}
