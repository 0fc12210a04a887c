import { readdir, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { MemberConfig } from '../../../config/members.ts';
import { PortError } from '../../../core/errors.ts';
import { makeDirectory } from '../../../system/durableFile.ts';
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
  SurvivorCopy,
  SurvivorSource,
} from '../admin.ts';
import { findMember, listMembersWithData, type MemberHosts } from '../hosts/memberHosts.ts';
import { markOpened, WorkDir } from '../workDir.ts';
import { EtcdCalls, isElecting } from './cluster.ts';
import { computeClusterId } from './identity.ts';
import { type NewMember, withIsolated } from './isolated.ts';
import { LocalControl } from './localControl.ts';
import { Membership } from './membership.ts';
import type { Closable, Engine, EtcdAdminOptions, MemberControl } from './options.ts';
import { RemoteControl } from './remoteControl.ts';
import { copySurvivor, digestCopy, kindOfCopy, readCopy, restore, saveFrom } from './survivors.ts';

const ASK_AGAIN_MS = 100;
/** Allows for several elections at etcd's default timeout (1 s), as happens when votes are split. */
const ELECTION_MS = 10_000;
const SAVED = 'recovered.db';

/**
 * Manages etcd members after the loss of their majority. A new cluster is always created by restoring a
 * snapshot under a new token, never by running `--force-new-cluster` on the member itself. That flag keeps
 * the cluster id, so old members can rejoin and revisions repeat with different values (see
 * docs/native/lost-etcd-majority.md).
 */
export class EtcdAdmin<Registers extends Closable, Held extends object>
  implements MetaStoreAdmin<Registers, SurvivorCopy & Held>
{
  readonly kind;
  readonly controlledBy: 'tool' | 'operator';
  readonly members;
  readonly #options: EtcdAdminOptions;
  readonly #engine: Engine<Registers, Held>;
  readonly #calls: EtcdCalls;
  readonly #control: MemberControl;
  readonly #hosts: MemberHosts | undefined;
  readonly #membership: Membership;
  /** A run copies each survivor again, but need not start an etcd on a copy that has not changed. */
  readonly #contents = new Map<string, SurvivorCopy & Held>();
  readonly #work: WorkDir;

  /** The kind `file` is a MetaStore without members. For it, this class only copies and reads survivors. */
  constructor(options: EtcdAdminOptions, engine: Engine<Registers, Held>, kind: 'etcd' | 'file') {
    this.kind = kind;
    this.members = options.members;
    this.#options = options;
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
    return await pollUntil(clock, schedule, observeAll, (observed) => !isElecting(observed));
  }

  async #observe(member: MemberConfig): Promise<MemberStatus> {
    const observed = await this.#calls.observe(member);
    const hasEnded = observed.state === 'silent' && (await this.#control.hasEnded(member));
    return hasEnded ? { ...observed, ended: true } : observed;
  }

  async read(source: SurvivorSource, keep?: { readonly runId: string }): Promise<SurvivorCopy & Held> {
    const read = async (dir: string): Promise<SurvivorCopy & Held> => {
      const mayBeFile = this.#engine.openFile !== undefined;
      const fetch = await this.#chooseFetch(source);
      await copySurvivor(this.#options, this.#calls, { ...source, mayBeFile, fetch }, dir);
      const digest = await digestCopy(dir);
      const known = digest === undefined ? undefined : this.#contents.get(digest);
      const contents = known ?? (await readCopy(this.#options, this.#calls, this.#engine, dir));
      if (digest !== undefined) this.#contents.set(digest, contents);
      return contents;
    };
    if (keep === undefined) return await this.#work.withScratch(directoryName(source), read);
    await this.#work.sweepOnce();
    return await read(this.#copyDir(keep.runId, source));
  }

  /** A member answers no request if it was restarted without a majority, or if it must check a password. */
  async #chooseFetch({ origin, name }: SurvivorSource): Promise<((to: string) => Promise<void>) | undefined> {
    const fetch = this.#hosts?.fetch?.bind(this.#hosts, name);
    if (origin !== 'member' || fetch === undefined) return undefined;
    const { state } = await this.#calls.observe(findMember(this.members, name));
    return state === 'silent' ? fetch : undefined;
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
      for (const name of [join(dir, SAVED), ...copies.map((one) => join(dir, 'copies', one, 'survivor.db'))])
        if (await isFile(name)) found.push({ origin: 'snapshot', name });
      if (found.length > 0) break;
    }
    return found;
  }

  async isolated<T>(cluster: NewCluster, use: (registers: Registers) => Promise<T>): Promise<Isolated<T>> {
    await this.#work.sweepOnce();
    const { dir } = this.#work.run(cluster.runId);
    const { name, peerUrl } = cluster.first;
    const place = { dataDir: join(dir, 'isolated'), name, peerUrl, token: cluster.token };
    await this.#prepare(cluster, place, join(dir, 'isolated.made'));
    return await withIsolated(this.#options, this.#calls, place, async (etcd) => {
      const registers = this.#engine.openRegisters([etcd.clientUrl]);
      const value = await use(registers).finally(() => registers.close());
      await saveFrom(etcd.clientUrl, dir, this.#options.credentials, SAVED);
      const { clusterId } = await this.#calls.status(etcd);
      return { value, clusterId: predictClusterId(cluster, clusterId), savedAs: join(dir, SAVED) };
    });
  }

  /**
   * Restores the data directory once. The marker file `made` protects the run's later writes from a second
   * restore. Without the marker, the restore may be incomplete and is repeated.
   */
  async #prepare({ runId, from }: NewCluster, member: NewMember, made: string): Promise<void> {
    if (await isFile(made)) return;
    await rm(member.dataDir, { recursive: true, force: true });
    await makeDirectory(join(made, '..'));
    if (from !== undefined) {
      const copy = this.#copyDir(runId, from);
      if ((await kindOfCopy(copy)) !== 'etcd')
        throw new PortError('notFound', { subject: `copy of ${from.name}`, message: `not found in ${copy}` });
      await restore(join(copy, 'survivor.db'), member);
    }
    await writeFile(made, '');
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

  async close(): Promise<void> {
    await this.#calls.close();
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
