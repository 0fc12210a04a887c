import { readdir, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { MemberConfig } from '../../../config/members.ts';
import { messageOf, PortError } from '../../../core/errors.ts';
import { makeDirectory } from '../../../system/durableFile.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import type {
  MemberStatus,
  MetaStoreAdmin,
  NewCluster,
  StartedMember,
  SurvivorCopy,
  SurvivorSource,
} from '../admin.ts';
import { EtcdCalls, isElecting } from './cluster.ts';
import { type NewMember, startIsolated, sweep } from './isolated.ts';
import type { Closable, Engine, EtcdAdminOptions, MemberControl, RunPaths } from './options.ts';
import { LocalControl, OperatorControl } from './processControl.ts';
import { copySurvivor, kindOfCopy, readCopy, restore, saveFrom } from './survivors.ts';

const ASK_AGAIN_MS = 100;
/** Allows for several elections at etcd's default timeout (1 s), as happens when votes are split. */
const ELECTION_MS = 10_000;
const SAVED = 'recovered.db';
/**
 * A marker file that shows that the run opened its cluster. From then on, the members' own data is newer than the run's
 * copies.
 */
const OPENED = 'opened';

/**
 * Manages etcd members after the loss of their majority. A new cluster is always created by restoring a snapshot under
 * a new token, never by running `--force-new-cluster` on the member itself. That flag keeps the cluster id, so old
 * members can rejoin and revisions repeat with different values (see docs/operations/lost-etcd-majority.md).
 */
export class EtcdAdmin<Registers extends Closable, Held extends object>
  implements MetaStoreAdmin<Registers, SurvivorCopy & Held>
{
  readonly kind;
  readonly #options: EtcdAdminOptions;
  readonly #engine: Engine<Registers, Held>;
  readonly #calls: EtcdCalls;
  readonly #control: MemberControl;
  #swept: Promise<void> | undefined;

  /** The kind `file` is a MetaStore without members. For it, this class only copies and reads survivors. */
  constructor(options: EtcdAdminOptions, engine: Engine<Registers, Held>, kind: 'etcd' | 'file') {
    this.kind = kind;
    this.#options = options;
    this.#engine = engine;
    this.#calls = new EtcdCalls((endpoint) => options.openGateway(endpoint));
    this.#control =
      options.localRunDir === undefined
        ? new OperatorControl(options.reporter)
        : new LocalControl(options, options.localRunDir);
  }

  get controlledBy(): 'tool' | 'operator' {
    return this.#control.whose;
  }

  get members(): readonly MemberConfig[] {
    return this.#options.members;
  }

  /** If a majority answers but has no leader, it is not lost, so this waits for the election to finish. */
  async observe(): Promise<readonly MemberStatus[]> {
    const { clock } = this.#options;
    const schedule = { forMs: ELECTION_MS, everyMs: ASK_AGAIN_MS };
    return await pollUntil(
      clock,
      schedule,
      () => this.#observeOnce(),
      (observed) => !isElecting(observed),
    );
  }

  #observeOnce(): Promise<readonly MemberStatus[]> {
    return Promise.all(
      this.members.map(async (member) => {
        const observed = await this.#calls.observe(member);
        const hasEnded = observed.state === 'silent' && (await this.#control.hasEnded(member));
        return hasEnded ? { ...observed, ended: true as const } : observed;
      }),
    );
  }

  async read(source: SurvivorSource, keep?: { readonly runId: string }): Promise<SurvivorCopy & Held> {
    await this.#sweepOnce();
    const dir =
      keep === undefined
        ? join(this.#options.workDir, `look-${process.pid}-${directoryName(source)}`)
        : this.#copyDir(keep.runId, source);
    // A killed process may have left this directory behind, and in a container every process gets the same pid.
    if (keep === undefined) await rm(dir, { recursive: true, force: true });
    try {
      const mayBeFile = this.#engine.openFile !== undefined;
      await copySurvivor(this.#options, this.#calls, { ...source, mayBeFile }, dir);
      return await readCopy(this.#options, this.#calls, this.#engine, dir);
    } finally {
      if (keep === undefined) await rm(dir, { recursive: true, force: true });
    }
  }

  async leftHere(silent: readonly MemberConfig[]): Promise<readonly SurvivorSource[]> {
    const dirs = this.#control.whose === 'tool' ? silent.flatMap(({ dataDir }) => dataDir ?? []) : [];
    const stopped = await Promise.all(
      dirs.map(async (dir) => ((await isFile(join(dir, 'member', 'snap', 'db'))) ? [dir] : [])),
    );
    const found = stopped.flat().map((name): SurvivorSource => ({ origin: 'data directory', name }));
    return [...found, ...(await this.#unfinished())];
  }

  async #unfinished(): Promise<readonly SurvivorSource[]> {
    const runs = (await namesIn(this.#options.workDir)).filter((name) => !name.startsWith('look-'));
    for (const runId of runs.sort().reverse()) {
      const { dir } = this.#run(runId);
      const names = await namesIn(dir);
      if (names.includes(OPENED)) return [];
      const copies = (await namesIn(join(dir, 'copies'))).map((name) =>
        join(dir, 'copies', name, 'survivor.db'),
      );
      const saved = names.includes(SAVED) ? [join(dir, SAVED)] : [];
      const whole = await Promise.all(
        [...saved, ...copies].map(async (path) => ((await isFile(path)) ? [path] : [])),
      );
      const found = whole.flat().map((name): SurvivorSource => ({ origin: 'snapshot', name }));
      if (found.length > 0) return found;
    }
    return [];
  }

  async isolated<T>(
    cluster: NewCluster,
    use: (registers: Registers) => Promise<T>,
  ): Promise<{ readonly value: T; readonly clusterId: string; readonly savedAs: string }> {
    await this.#sweepOnce();
    const { dir } = this.#run(cluster.runId);
    const { name, peerUrl } = cluster.first;
    const place = { dataDir: join(dir, 'isolated'), name, peerUrl, token: cluster.token };
    await this.#prepare(cluster, place, join(dir, 'isolated.made'));
    const etcd = await startIsolated(this.#options, this.#calls, place);
    const registers = this.#engine.openRegisters([etcd.clientUrl]);
    try {
      const value = await use(registers);
      await saveFrom(etcd.clientUrl, dir, this.#options.credentials, SAVED);
      const { clusterId } = await this.#calls.status(etcd);
      return { value, clusterId, savedAs: join(dir, SAVED) };
    } finally {
      await registers.close();
      await etcd.stop();
    }
  }

  /**
   * Restores the data directory once. The marker file `made` protects the run's later writes from a second restore.
   * Without the marker, the restore may be incomplete and is repeated.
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
    const run = this.#run(cluster.runId);
    const isOpen = await this.#serves(member, clusterId);
    const movedTo = isOpen ? undefined : await this.#control.clear(member, run);
    if (!isOpen) await this.#control.startFirst(member, run, { file: join(run.dir, SAVED), token });
    await this.#untilServing(member, clusterId);
    await writeFile(join(run.dir, OPENED), '');
    // Delete the isolated member's directory, which is large because etcd preallocates its log. The saved file has the
    // same data.
    await rm(join(run.dir, 'isolated'), { recursive: true, force: true });
    return { name: member.name, ...(movedTo !== undefined && { movedTo }) };
  }

  async add(
    member: MemberConfig,
    to: { readonly runId: string; readonly clusterId: string; readonly through: readonly MemberConfig[] },
  ): Promise<StartedMember> {
    // An earlier attempt may have added the member. The operator must not be told again to start it empty.
    if (await this.#serves(member, to.clusterId)) return { name: member.name };
    const run = this.#run(to.runId);
    const [through] = to.through;
    if (through === undefined) throw new Error('no running member is available to add a new member');
    const listed = await this.#listed(through, member);
    // A member is cleared before it is added, so a listed member's data already belongs to the new cluster.
    const movedTo = listed === undefined ? await this.#control.clear(member, run) : undefined;
    // After each membership change, etcd refuses to add a member ("unhealthy cluster") for a few seconds, until all
    // members have reconnected.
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

  #run(runId: string): RunPaths {
    return { runId, dir: join(this.#options.workDir, runId) };
  }

  #copyDir(runId: string, source: SurvivorSource): string {
    return join(this.#run(runId).dir, 'copies', directoryName(source));
  }

  #sweepOnce(): Promise<void> {
    this.#swept ??= sweep(this.#options, this.#options.workDir);
    return this.#swept;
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

async function namesIn(dir: string): Promise<string[]> {
  return await readdir(dir).catch(() => []);
}

async function isFile(path: string): Promise<boolean> {
  return await stat(path).then(
    (found) => found.isFile(),
    () => false,
  );
}
