import { readdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { MemberConfig } from '../../../config/members.ts';
import { DrError, PortError } from '../../../core/errors.ts';
import { exists, makeDirectory, move, syncDirectory } from '../../../system/durableFile.ts';
import { replaceFileAt } from '../../../system/files.ts';
import { LocalProcesses } from '../../../system/localProcesses.ts';
import { pollUntil } from '../../../system/retry.ts';
import { clearMember, type Run } from '../workDir.ts';
import {
  type EtcdAdminOptions,
  initialCluster,
  type Joining,
  type MemberControl,
  memberFlags,
  type SavedCluster,
} from './options.ts';
import { DEFAULT_QUOTA_BYTES } from './private/carryOver.ts';
import { databaseFile } from './private/database.ts';
import {
  chooseInstallation,
  cleanEnvironment,
  listInstallations,
  programFailed,
} from './private/programs.ts';
import { restoreSnapshot } from './private/snapshots.ts';

/** Shorter than the seven seconds that etcd itself would wait; see `startJoining`. */
const SNAPSHOT_MS = 5_000;
const POLL_MS = 20;

/**
 * Controls members that run on this machine. A member is replaced in the following order, and every step
 * leaves a trace on disk that shows a later run that it was done:
 *
 *   1. Stop the old process, so that nothing writes to the directory that is moved.
 *   2. Move the old directory aside, once (see `clearMember`).
 *   3. Restore into `<data>.<run>.new`, then write the marker `<name>.restored`, so that a partly restored
 *      directory is never started.
 *   4. Move the new directory into place, and start the member.
 */
export class LocalControl implements MemberControl {
  readonly #options: EtcdAdminOptions;
  readonly #processes: LocalProcesses;

  constructor(options: EtcdAdminOptions, runDir: string) {
    this.#options = options;
    this.#processes = new LocalProcesses(runDir, options.clock);
  }

  patience({ name }: MemberConfig): ReturnType<MemberControl['patience']> {
    return { forMs: 60_000, advice: `Its output is in ${this.#processes.output(name)}.` };
  }

  async hasEnded(member: MemberConfig): Promise<boolean> {
    return (await this.#processes.state(member.name)) === 'gone';
  }

  async clear(member: MemberConfig, run: Run): Promise<string | undefined> {
    const { name } = member;
    return await clearMember(run, { name, data: dataDirOf(member), stop: () => this.#processes.stop(name) });
  }

  async startRestored(member: MemberConfig, run: Run, saved: SavedCluster): Promise<string | undefined> {
    const movedTo = await this.clear(member, run);
    await this.#startFirst(member, run, saved);
    return movedTo;
  }

  async #startFirst(member: MemberConfig, run: Run, { file, token }: SavedCluster): Promise<void> {
    if ((await this.#processes.state(member.name)) === 'running') return;
    const dataDir = dataDirOf(member);
    const fresh = `${dataDir}.${run.runId}.new`;
    const mark = join(run.dir, `${member.name}.restored`);
    if (!(await exists(mark))) {
      await makeDirectory(dirname(dataDir));
      // The members run the first etcd in PATH.
      const installation = chooseInstallation((await listInstallations()).slice(0, 1));
      await restoreSnapshot({ installation }, file, {
        dataDir: fresh,
        name: member.name,
        peerUrl: member.peerUrl,
        token,
      });
      await replaceFileAt(mark, '');
    }
    if (await exists(fresh)) await move(fresh, dataDir);
    await syncDirectory(dirname(dataDir));
    const flags = ['--initial-cluster', initialCluster([member]), '--initial-cluster-token', token];
    await this.#start(member, flags);
  }

  async startJoining(member: MemberConfig, _: Run, { members }: Joining): Promise<undefined> {
    if ((await this.#processes.state(member.name)) === 'running') return;
    await makeDirectory(dirname(dataDirOf(member)));
    const flags = ['--initial-cluster', initialCluster(members), '--initial-cluster-state', 'existing'];
    await this.#start(member, flags);
    // The member's first request to the leader is lost when a snapshot arrives. A restart avoids the seven
    // seconds that it would wait before retrying.
    if (!(await this.#hasSnapshot(member))) return;
    await this.#processes.stop(member.name, SNAPSHOT_MS);
    await this.#start(member, flags);
  }

  async #hasSnapshot(member: MemberConfig): Promise<boolean> {
    const { clock } = this.#options;
    const dir = join(dataDirOf(member), 'member', 'snap');
    return await pollUntil(clock, { forMs: SNAPSHOT_MS, everyMs: POLL_MS }, async () =>
      (await readdir(dir).catch(() => [])).some((name) => name.endsWith('.snap')),
    );
  }

  /** Leaves room for the largest database to double, because these members have no settings of their own. */
  async #chooseQuota(): Promise<number> {
    const files = this.#options.members.flatMap(({ dataDir }) => (dataDir ? [databaseFile(dataDir)] : []));
    const found = await Promise.all(files.map((file) => stat(file).catch(() => ({ size: 0 }))));
    return Math.max(DEFAULT_QUOTA_BYTES, ...found.map(({ size }) => 2 * size));
  }

  async #start(member: MemberConfig, flags: readonly string[]): Promise<void> {
    const { maxRequestBytes } = this.#options;
    const limit = maxRequestBytes === undefined ? [] : ['--max-request-bytes', String(maxRequestBytes)];
    const quota = `--quota-backend-bytes=${await this.#chooseQuota()}`;
    const all = [...memberFlags(member, dataDirOf(member)), ...flags, ...limit, quota, ...LOGGING];
    const started = this.#processes.start(member.name, 'etcd', all, cleanEnvironment());
    const lives = await started.catch((error: unknown) => Promise.reject(programFailed('etcd', error)));
    if (!lives)
      throw new PortError('unavailable', {
        subject: `etcd ${member.name}`,
        message: 'the process exited during startup',
      });
  }
}

const LOGGING = ['--logger', 'zap', '--log-outputs', 'stderr', '--log-level', 'warn'];

function dataDirOf({ name, dataDir }: MemberConfig): string {
  if (dataDir !== undefined) return dataDir;
  throw new DrError('E_CONFIG', {
    message: `No data directory is configured for etcd member ${name}. The member was not changed.`,
    hint: 'Add `dataDir` to its entry in `metaStore.members`.',
    context: { member: name },
  });
}
