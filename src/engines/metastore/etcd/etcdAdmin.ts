import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { MemberConfig } from '../../../config/members.ts';
import { DrError, isPortError, PortError } from '../../../core/errors.ts';
import { listOf } from '../../../core/text.ts';
import { VERSION_SUFFIX } from '../../../log/metastore/etcd/etcdRegisterStore.ts';
import { throwIfUnparsed } from '../../../log/metastore/etcd/unparsedReply.ts';
import { pollUntil } from '../../../system/retry.ts';
import type {
  Isolated,
  Joined,
  Listing,
  MemberHost,
  MemberStatus,
  MetaStoreAdmin,
  NewCluster,
  OpenedCluster,
  StartedMember,
  SurvivorSource,
} from '../admin.ts';
import { ChangingData } from '../hosts/fetch.ts';
import { findMember, listMembersWithData, type MemberHosts } from '../hosts/memberHosts.ts';
import { assertSound, type RehearsedRestore } from '../privateRestore.ts';
import { markOpened, WorkDir } from '../workDir.ts';
import { EtcdCalls, isElecting } from './cluster.ts';
import { markDiverged } from './diverged.ts';
import { computeClusterId } from './identity.ts';
import { LocalControl } from './localControl.ts';
import { Membership } from './membership.ts';
import type { Closable, Engine, EtcdAdminOptions, MemberControl } from './options.ts';
import { describeClients, describeLosses, type SurvivorState } from './private/carryOver.ts';
import { summarizeDatabase } from './private/database.ts';
import { createCluster, SAVED } from './private/newCluster.ts';
import {
  checkRestoreProgram,
  chooseInstallation,
  findOldest,
  findUnusableEtcd,
  type Installation,
  listInstallations,
  type MemberVersion,
  PROGRAMS,
} from './private/programs.ts';
import type { PrivateContext } from './private/server.ts';
import { RemoteControl } from './remoteControl.ts';
import {
  type CopyContext,
  copyDirectory,
  copySurvivor,
  type EtcdCopy,
  identifyCopy,
  kindOfCopy,
  readCopy,
} from './survivors.ts';

const ASK_AGAIN_MS = 100;
/** Allows for several elections at etcd's default timeout (1 s), as happens when votes are split. */
const ELECTION_MS = 10_000;

/**
 * Manages etcd members after the loss of their majority. A new cluster is always created by restoring a
 * snapshot under a new token, never by running `--force-new-cluster` on the member itself. That flag keeps
 * the cluster id, so old members can rejoin and revisions repeat with different values (see
 * docs/native/lost-etcd-majority.md).
 */
export class EtcdAdmin<Registers extends Closable, Held extends object>
  implements MetaStoreAdmin<Registers, EtcdCopy & Held>
{
  readonly kind;
  readonly controlledBy: 'tool' | 'operator';
  readonly members;
  readonly #options: CopyContext;
  readonly #engine: Engine<Registers, Held>;
  readonly #calls: EtcdCalls;
  readonly #control: MemberControl;
  readonly #hosts: MemberHosts | undefined;
  readonly #membership: Membership;
  /** A run copies each survivor again, but need not start an etcd on a copy that has not changed. */
  readonly #contents = new Map<string, EtcdCopy & Held>();
  readonly #work: WorkDir;
  readonly #closing = new AbortController();
  /** The release that each member reported when it last answered. */
  readonly #versions = new Map<string, string>();
  #installed: Promise<Installation[]> | undefined;
  #fetched: Promise<Installation[]> | undefined;

  /** The kind `file` is a MetaStore without members. For it, this class only copies and reads survivors. */
  constructor(options: EtcdAdminOptions, engine: Engine<Registers, Held>, kind: 'etcd' | 'file') {
    this.kind = kind;
    this.members = options.members;
    const isRegisterKey = (key: string): boolean =>
      engine.prefix === undefined ? key.endsWith(VERSION_SUFFIX) : key.startsWith(`${engine.prefix}/`);
    this.#options = { ...options, isRegisterKey, chooseEtcd: (version) => this.#chooseEtcd(version) };
    this.#engine = engine;
    this.#work = new WorkDir(options);
    this.#calls = new EtcdCalls((endpoint) => options.openGateway(endpoint));
    const answers = async (name: string) =>
      (await this.#calls.observe(findMember(this.members, name))).state !== 'silent';
    const { localRunDir, openHosts } = options;
    this.#hosts = localRunDir === undefined ? openHosts?.(answers) : undefined;
    this.controlledBy = this.#hosts?.controlledBy ?? (localRunDir === undefined ? 'operator' : 'tool');
    this.#control = this.#hosts
      ? new RemoteControl(this.#hosts)
      : new LocalControl(options, localRunDir ?? '');
    this.#membership = new Membership(options, this.#calls, this.#control);
  }

  /** If a majority answers but has no leader, it is not lost, so this waits for the election to finish. */
  async observe(): Promise<readonly MemberStatus[]> {
    const { clock } = this.#options;
    const schedule = { forMs: ELECTION_MS, everyMs: ASK_AGAIN_MS };
    const observeAll = () => Promise.all(this.members.map((member) => this.#observe(member)));
    const members = await pollUntil(clock, schedule, observeAll, (observed) => !isElecting(observed));
    return await markDiverged(members, (cluster) => this.#calls.compare(cluster, this.#engine.prefix));
  }

  async #observe(member: MemberConfig): Promise<MemberStatus> {
    const observed = await this.#calls.observe(member);
    if (observed.version !== undefined) this.#versions.set(member.name, observed.version);
    const hasEnded = observed.state === 'silent' && (await this.#control.hasEnded(member));
    return hasEnded ? { ...observed, ended: true } : observed;
  }

  async read(source: SurvivorSource, keep?: { readonly runId: string }): Promise<EtcdCopy & Held> {
    const read = async (dir: string): Promise<EtcdCopy & Held> => {
      const checksum = await this.#copy(source, dir);
      const digest = checksum && (await identifyCopy(dir, checksum));
      const known = digest === undefined ? undefined : this.#contents.get(digest);
      const contents = known ?? (await readCopy(this.#options, this.#engine, dir));
      if (digest !== undefined) this.#contents.set(digest, contents);
      return contents;
    };
    try {
      if (keep === undefined) return await this.#work.withScratch(directoryName(source), read);
      await this.#work.sweepOnce();
      return await read(this.#copyDir(keep.runId, source));
    } catch (error) {
      throwIfUnparsed(error);
      throw error;
    }
  }

  /**
   * A member without a majority is copied from its host, because its snapshot lacks the last writes in its log. It
   * serves no snapshot at all if it was restarted, or if it must check a password.
   */
  async #copy(source: SurvivorSource, dir: string): Promise<string | undefined> {
    const mayBeFile = this.#engine.openFile !== undefined;
    const copy = (fetch?: (to: string) => Promise<void>) =>
      copySurvivor(this.#options, this.#calls, { ...source, mayBeFile, fetch }, dir);
    if (source.origin !== 'member') return await copy();
    const member = findMember(this.members, source.name);
    const { state } = await this.#calls.observe(member);
    const fromHost = this.#hosts?.fetch?.bind(this.#hosts, member.name);
    if (state !== 'alone') return await copy(state === 'silent' ? fromHost : undefined);
    const localDir = this.#options.localRunDir && member.dataDir;
    const fetch = localDir ? (to: string) => copyDirectory(localDir, to) : fromHost;
    if (fetch === undefined) return await copy();
    return await copy(fetch).catch((error: unknown) => {
      if (!isPortError(error)) throw error;
      return copy();
    });
  }

  async inspectHosts(): Promise<readonly MemberHost[]> {
    return (await this.#hosts?.inspect()) ?? [];
  }

  async findUnnamed(silent: readonly MemberConfig[]): Promise<readonly SurvivorSource[]> {
    const dirs = this.#hosts === undefined ? silent.flatMap(({ dataDir }) => dataDir ?? []) : [];
    const found = listMembersWithData(await this.inspectHosts(), silent);
    for (const name of dirs)
      if (await isFile(join(name, 'member', 'snap', 'db'))) found.push({ origin: 'data directory', name });
    return [...found, ...(await this.#unfinished())];
  }

  async #unfinished(): Promise<readonly SurvivorSource[]> {
    const found: SurvivorSource[] = [];
    for await (const { dir } of this.#work.unfinished()) {
      const copies = await readdir(join(dir, 'copies')).catch(() => []);
      for (const path of [SAVED, ...copies.map((one) => join('copies', one, 'survivor.db'))]) {
        const name = join(dir, path);
        // A copy is named after its source, which may be the result of a still earlier run.
        if (await isFile(name))
          found.push({ origin: 'snapshot', name, ...(path.includes(SAVED) && { isRebuilt: true }) });
      }
      if (found.some(({ isRebuilt }) => !isRebuilt)) break;
    }
    return found;
  }

  async isolated<T>(
    cluster: NewCluster,
    use: (registers: Registers) => Promise<T>,
  ): Promise<Isolated<T> & { readonly keys: number }> {
    await this.#work.sweepOnce();
    const { runId, from, first, token, removedKeys = [] } = cluster;
    const snapshot = from && (await this.#findSnapshot(runId, from));
    const summary = snapshot === undefined ? undefined : await summarizeDatabase(snapshot);
    const context = await this.#chooseEtcd(summary?.version, await this.#listVersions());
    const { dir } = this.#work.run(runId);
    const request = { dir, snapshot, name: first.name, peerUrl: first.peerUrl, token, removedKeys };
    const created = await createCluster(context, request, (clientUrl) => {
      const registers = this.#engine.openRegisters([clientUrl]);
      return use(registers).finally(() => registers.close());
    });
    return { ...created, clusterId: predictClusterId(cluster, created.clusterId) };
  }

  async #findSnapshot(runId: string, from: SurvivorSource): Promise<string> {
    const copy = this.#copyDir(runId, from);
    if ((await kindOfCopy(copy)) === 'etcd') return join(copy, 'survivor.db');
    throw new PortError('notFound', { subject: `copy of ${from.name}`, message: `not found in ${copy}` });
  }

  async checkPrograms(): Promise<string> {
    if (this.#versions.size === 0) await Promise.all(this.members.map((member) => this.#observe(member)));
    // A cluster keeps its data in the format of its oldest running member.
    const oldest = findOldest([...this.#versions.values()].map((version) => ({ version })));
    const { installation } = await this.#chooseEtcd(oldest?.version, await this.#listVersions());
    const place = this.#work.contains(installation.dir)
      ? "from the members' image"
      : `in ${installation.dir}`;
    return `etcd ${installation.version} ${place}`;
  }

  async checkRestore(chosen: EtcdCopy | undefined): Promise<string[]> {
    const losses = await this.#describeLosses(chosen?.state);
    return listOf(...losses, chosen?.state && chosen.otherKeys > 0 && describeClients(chosen.state));
  }

  async #describeLosses(survivor: SurvivorState | undefined): Promise<string[]> {
    const versions = await this.#listVersions();
    const { installation, user } = await this.#chooseEtcd(survivor?.version, versions);
    const hosts = await this.inspectHosts();
    return describeLosses(survivor, {
      user: user?.name,
      localVersion: installation.version,
      versions,
      hosts,
    });
  }

  rehearse(name: string, use: (registers: Registers) => Promise<void>): Promise<RehearsedRestore> {
    return this.#work.withTrialRun(async ({ runId }) => {
      const from = { origin: 'member', name } as const;
      const copy = await this.read(from, { runId });
      assertSound(name, copy);
      const warnings = [
        ...(await this.#describeLosses(copy.state)),
        ...(await this.#rehearseDirectory(name)),
      ];
      const first = findMember(this.members, name);
      const cofounders = this.members.filter((member) => member !== first);
      const { keys, savedAs } = await this.isolated({ runId, token: runId, first, cofounders, from }, use);
      assertSound(name, await this.read({ origin: 'snapshot', name: savedAs }, { runId }));
      return { keys, sizeBytes: (await stat(savedAs)).size, warnings };
    });
  }

  /**
   * A member that has restarted without a majority serves no snapshot, so a recovery opens a copy of its directory.
   * That can fail although its snapshot can be restored. Returns a warning if it could not be tried.
   */
  async #rehearseDirectory(name: string): Promise<string[]> {
    const fetch = this.#hosts?.fetch?.bind(this.#hosts, name);
    const host = (await this.inspectHosts()).find((one) => one.name === name);
    if (fetch === undefined || host?.hasData !== true) return [];
    try {
      const source = { origin: 'member', name, mayBeFile: false, fetch } as const;
      await this.#work.withScratch('directory', (dir) =>
        copySurvivor(this.#options, this.#calls, source, dir),
      );
      return [];
    } catch (error) {
      if (!(error instanceof ChangingData)) throw error;
      return [
        `A copy of the data directory of ${name} was not opened, because the member wrote to it during the copy.`,
      ];
    }
  }

  /** The releases that the new members would run, as far as they are known. */
  async #listVersions(): Promise<MemberVersion[]> {
    const hosts = await this.inspectHosts();
    const [local] = this.#hosts === undefined ? await this.#listInstalled() : [];
    return this.members.flatMap(({ name }) => {
      const version =
        (local ?? hosts.find((host) => host.name === name))?.version ?? this.#versions.get(name);
      return version === undefined ? [] : [{ name, version }];
    });
  }

  #listInstalled(): Promise<Installation[]> {
    this.#installed ??= listInstallations();
    return this.#installed;
  }

  async #chooseEtcd(dataVersion?: string, members?: readonly MemberVersion[]): Promise<PrivateContext> {
    const choose = async (installed: readonly Installation[]): Promise<PrivateContext> => {
      const installation = chooseInstallation(installed, dataVersion, members);
      await checkRestoreProgram(installation);
      return { ...this.#options, installation, signal: this.#closing.signal };
    };
    try {
      return await choose(await this.#listInstalled());
    } catch (error) {
      if (!(error instanceof DrError) || error.code !== 'E_PROGRAM_MISSING') throw error;
      this.#fetched ??= this.#fetchInstallation();
      const fetched = await this.#fetched;
      if (fetched.length > 0) return await choose(fetched);
      throw (error.context.program === 'etcd' && (await findUnusableEtcd())) || error;
    }
  }

  /** If the members run in containers, usually no machine has etcd installed. */
  async #fetchInstallation(): Promise<Installation[]> {
    const dir = await this.#work.reserve('programs');
    if (!(await this.#hosts?.fetchPrograms?.(PROGRAMS, dir))) return [];
    const fetched = await listInstallations(dir);
    const failure = fetched.length === 0 ? await findUnusableEtcd(dir) : undefined;
    if (failure !== undefined) throw failure;
    return fetched;
  }

  async open(cluster: NewCluster & { readonly clusterId: string }): Promise<OpenedCluster> {
    const { first, cofounders, clusterId, token } = cluster;
    const run = { ...this.#work.run(cluster.runId), expected: cluster.expected };
    const saved = { file: join(run.dir, SAVED), token, founders: [first, ...cofounders] };
    const [opened = { name: first.name }, ...others] = await this.#membership.found(saved, run, clusterId);
    await markOpened(run);
    return others.length === 0 ? opened : { ...opened, cofounders: others };
  }

  add(member: MemberConfig, to: Joined): Promise<StartedMember> {
    return this.#membership.add(member, { ...this.#work.run(to.runId), expected: to.expected }, to);
  }

  remove(listing: Listing, through: readonly MemberConfig[]): Promise<void> {
    return this.#membership.remove(listing, through);
  }

  registers(members: readonly MemberConfig[]): Registers {
    return this.#engine.openRegisters(members.map(({ clientUrl }) => clientUrl));
  }

  describeCopies(): Promise<string | undefined> {
    return this.#work.describeCopies();
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.all([this.#calls.close(), this.#work.close()]);
  }

  #copyDir(runId: string, source: SurvivorSource): string {
    return join(this.#work.run(runId).dir, 'copies', directoryName(source));
  }
}

/**
 * A cluster's id depends on its founders. The isolated cluster has only the first of them, and its id shows
 * whether this etcd computes ids as we expect.
 */
function predictClusterId({ first, cofounders, token }: NewCluster, isolatedId: string): string {
  if (cofounders.length === 0) return isolatedId;
  if (computeClusterId([first.peerUrl], token) === isolatedId)
    return computeClusterId(
      [first, ...cofounders].map(({ peerUrl }) => peerUrl),
      token,
    );
  throw new PortError('unavailable', {
    subject: 'etcd on a copy',
    message:
      'it has an unexpected cluster id. No member was changed. Use `--grow-to 1`, and then add the others',
    isTransient: false,
  });
}

function directoryName({ origin, name }: SurvivorSource): string {
  return `${origin.replace(' ', '-')}-${name.replace(/[^A-Za-z0-9.-]+/g, '_')}`.slice(0, 200);
}

async function isFile(path: string): Promise<boolean> {
  return (await stat(path).catch(() => undefined))?.isFile() === true;
}
