import { readdir, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { MemberConfig } from '../../../config/members.ts';
import { messageOf, PortError } from '../../../core/errors.ts';
import { makeDirectory } from '../../../system/durableFile.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import type {
  Isolated,
  Joined,
  MemberStatus,
  MetaStoreAdmin,
  NewCluster,
  StartedMember,
  SurvivorCopy,
  SurvivorSource,
} from '../admin.ts';
import { markOpened, WorkDir } from '../workDir.ts';
import { EtcdCalls, isElecting } from './cluster.ts';
import { type NewMember, withIsolated } from './isolated.ts';
import type { Closable, Engine, EtcdAdminOptions, MemberControl } from './options.ts';
import { LocalControl, OperatorControl } from './processControl.ts';
import { copySurvivor, kindOfCopy, readCopy, restore, saveFrom } from './survivors.ts';

const ASK_AGAIN_MS = 100;
/** Allows for several elections at etcd's default timeout (1 s), as happens when votes are split. */
const ELECTION_MS = 10_000;
const SAVED = 'recovered.db';

/**
 * Manages etcd members after the loss of their majority. A new cluster is always created by restoring a
 * snapshot under a new token, never by running `--force-new-cluster` on the member itself. That flag keeps
 * the cluster id, so old members can rejoin and revisions repeat with different values (see
 * docs/operations/lost-etcd-majority.md).
 */
export class EtcdAdmin<Registers extends Closable, Held extends object>
  implements MetaStoreAdmin<Registers, SurvivorCopy & Held>
{
  readonly kind;
  readonly controlledBy;
  readonly members;
  readonly #options: EtcdAdminOptions;
  readonly #engine: Engine<Registers, Held>;
  readonly #calls: EtcdCalls;
  readonly #control: MemberControl;
  readonly #work: WorkDir;

  /** The kind `file` is a MetaStore without members. For it, this class only copies and reads survivors. */
  constructor(options: EtcdAdminOptions, engine: Engine<Registers, Held>, kind: 'etcd' | 'file') {
    this.kind = kind;
    this.controlledBy = options.localRunDir === undefined ? ('operator' as const) : ('tool' as const);
    this.members = options.members;
    this.#options = options;
    this.#engine = engine;
    this.#work = new WorkDir(options);
    this.#calls = new EtcdCalls((endpoint) => options.openGateway(endpoint));
    this.#control =
      options.localRunDir === undefined
        ? new OperatorControl(options.reporter)
        : new LocalControl(options, options.localRunDir);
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
      await copySurvivor(this.#options, this.#calls, { ...source, mayBeFile }, dir);
      return await readCopy(this.#options, this.#calls, this.#engine, dir);
    };
    if (keep === undefined) return await this.#work.withScratch(directoryName(source), read);
    await this.#work.sweepOnce();
    return await read(this.#copyDir(keep.runId, source));
  }

  async leftHere(silent: readonly MemberConfig[]): Promise<readonly SurvivorSource[]> {
    const dirs = this.controlledBy === 'tool' ? silent.flatMap(({ dataDir }) => dataDir ?? []) : [];
    const found: SurvivorSource[] = [];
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
      return { value, clusterId, savedAs: join(dir, SAVED) };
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

  async open(cluster: NewCluster & { readonly clusterId: string }): Promise<StartedMember> {
    const { first: member, clusterId, token } = cluster;
    const run = this.#work.run(cluster.runId);
    const isOpen = await this.#serves(member, clusterId);
    const movedTo = isOpen ? undefined : await this.#control.clear(member, run);
    if (!isOpen) await this.#control.startFirst(member, run, { file: join(run.dir, SAVED), token });
    await this.#untilServing(member, clusterId);
    await markOpened(run);
    return { name: member.name, ...(movedTo !== undefined && { movedTo }) };
  }

  async add(member: MemberConfig, to: Joined): Promise<StartedMember> {
    // An earlier attempt may have added the member. The operator must not be told again to start it empty.
    if (await this.#serves(member, to.clusterId)) return { name: member.name };
    const run = this.#work.run(to.runId);
    const [through] = to.through;
    if (through === undefined) throw new Error('no running member is available to add a new member');
    const listed = await this.#listed(through, member);
    // A member is cleared before it is added, so a listed member's data already belongs to the new cluster.
    const movedTo = listed === undefined ? await this.#control.clear(member, run) : undefined;
    // After each membership change, etcd refuses to add a member ("unhealthy cluster") for a few seconds,
    // until all members have reconnected.
    if (listed === undefined)
      await this.#until(`add ${member.name}`, async () => {
        if ((await this.#listed(through, member)) === undefined)
          await this.#calls.addLearner(through, member.peerUrl);
      });
    await this.#control.startJoining(member, run, [...to.through, member]);
    await this.#until(`start ${member.name}`, async () => {
      const { clusterId } = await this.#calls.status(member);
      assertSameId(to.clusterId, clusterId);
    });
    // etcd refuses the promotion until the learner has caught up with the leader.
    await this.#until(`promote ${member.name} to a voting member`, async () => {
      const now = await this.#listed(through, member);
      if (now?.isLearner === true) await this.#calls.promote(through, now.ID);
    });
    await this.#untilServing(member, to.clusterId);
    return { name: member.name, ...(movedTo !== undefined && { movedTo }) };
  }

  registers(members: readonly MemberConfig[]): Registers {
    return this.#engine.openRegisters(members.map(({ clientUrl }) => clientUrl));
  }

  async close(): Promise<void> {
    await this.#calls.close();
  }

  async #listed(through: MemberConfig, { peerUrl }: MemberConfig) {
    return (await this.#calls.list(through)).find(({ peerURLs }) => peerURLs.includes(peerUrl));
  }

  async #serves(member: MemberConfig, clusterId: string): Promise<boolean> {
    const observed = await this.#calls.observe(member);
    return observed.state === 'serves' && observed.clusterId === clusterId;
  }

  #untilServing(member: MemberConfig, clusterId: string): Promise<void> {
    return this.#until(`serve at ${member.clientUrl}`, async () => {
      assertSameId(clusterId, (await this.#calls.status(member)).clusterId);
      await this.#calls.countAll(member);
    });
  }

  /** Retries until `act` succeeds. On timeout it throws with the last error. */
  async #until(what: string, act: () => Promise<void>): Promise<void> {
    const schedule = { forMs: this.#control.patienceMs, everyMs: ASK_AGAIN_MS };
    await retry(this.#options.clock, schedule, act, () => true).catch((cause: unknown) => {
      throw new PortError('unavailable', { subject: `etcd ${what}`, message: messageOf(cause), cause });
    });
  }

  #copyDir(runId: string, source: SurvivorSource): string {
    return join(this.#work.run(runId).dir, 'copies', directoryName(source));
  }
}

/** Detects an old member that has returned to the address of the newly started one. */
function assertSameId(expected: string, found: string): void {
  if (found === expected) return;
  throw new Error(
    `the member at this address belongs to another cluster (${found}, expected ${expected}): stop it`,
  );
}

function directoryName({ origin, name }: SurvivorSource): string {
  return `${origin.replace(' ', '-')}-${name.replace(/[^A-Za-z0-9.-]+/g, '_')}`.slice(0, 200);
}

async function isFile(path: string): Promise<boolean> {
  return (await stat(path).catch(() => undefined))?.isFile() === true;
}
