import { readdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ZooKeeperMemberConfig } from '../../../config/zookeeperMetaStore.ts';
import { shellText } from '../../../core/commandLine.ts';
import { PortError } from '../../../core/errors.ts';
import { exists, makeDirectory, syncDirectory } from '../../../system/durableFile.ts';
import { replaceFile } from '../../../system/files.ts';
import type { Clock, Reporter } from '../../../system/ports.ts';
import { endProcess, processIn, processState, startInBackground } from '../../../system/processes.ts';
import { createVersionDir, VERSION_DIR } from './dataDirectory.ts';
import { findZooKeeper, javaArguments } from './server.ts';

export interface Run {
  readonly runId: string;
  readonly dir: string;
  /** The data directory with which every member of the new ensemble starts. */
  readonly seed: string;
}

/** Acts on the members' hosts. vlog-dr does so itself if all members run on this machine; otherwise the operator does. */
export interface MemberControl {
  readonly whose: 'tool' | 'operator';
  /** How long to wait for `replace` to take effect. */
  readonly patienceMs: number;
  /** Whether the member's process is known to have exited. */
  hasEnded(member: ZooKeeperMemberConfig): Promise<boolean>;
  /**
   * Stops the member, moves its data aside, and starts it with the run's seed. Returns the old data's new location, if
   * it is known. It is idempotent within a run.
   */
  replace(member: ZooKeeperMemberConfig, run: Run): Promise<string | undefined>;
}

export interface LocalOptions {
  readonly localRunDir: string;
  readonly maxBufferBytes?: number | undefined;
  readonly clock: Clock;
}

export class LocalControl implements MemberControl {
  readonly whose = 'tool';
  readonly patienceMs = 120_000;
  readonly #options: LocalOptions;

  constructor(options: LocalOptions) {
    this.#options = options;
  }

  async hasEnded(member: ZooKeeperMemberConfig): Promise<boolean> {
    return (await processState(await processIn(this.#processFile(member)))) === 'gone';
  }

  async replace(member: ZooKeeperMemberConfig, { runId, dir, seed }: Run): Promise<string | undefined> {
    const { name, dataDir, myid } = member;
    if (dataDir === undefined) throw new Error(`no data directory is configured for ${name}`);
    const current = join(dataDir, VERSION_DIR);
    const old = `${current}.${runId}.old`;
    // This marker keeps a resumed run from mistaking the new data for the old.
    const cleared = join(dir, `${name}.cleared`);
    await makeDirectory(dataDir);
    if (!(await exists(cleared))) {
      await this.#stop(member);
      if ((await exists(current)) && !(await exists(old))) await rename(current, old);
      await syncDirectory(dataDir);
      await replaceFile(cleared, '');
    }
    if (!(await exists(current))) {
      const names = await readdir(join(seed, VERSION_DIR));
      await createVersionDir(
        dataDir,
        names.map((file) => ({ name: file, path: join(seed, VERSION_DIR, file) })),
      );
    }
    if (!(await exists(join(dataDir, 'myid')))) await writeFile(join(dataDir, 'myid'), `${myid}\n`);
    if (await this.hasEnded(member)) await this.#start(member);
    return (await exists(old)) ? old : undefined;
  }

  #processFile({ name }: ZooKeeperMemberConfig): string {
    return join(this.#options.localRunDir, `${name}.json`);
  }

  async #stop(member: ZooKeeperMemberConfig): Promise<void> {
    const identity = await processIn(this.#processFile(member));
    if (identity !== undefined) await endProcess(identity, this.#options.clock);
    await rm(this.#processFile(member), { force: true });
  }

  async #start(member: ZooKeeperMemberConfig): Promise<void> {
    const { localRunDir, maxBufferBytes } = this.#options;
    const installed = await findZooKeeper();
    const args = javaArguments(installed, member.configFile ?? '', { maxBufferBytes });
    const output = join(localRunDir, `${member.name}.output.txt`);
    await makeDirectory(localRunDir);
    if (await startInBackground(installed.java, args, { file: this.#processFile(member), output })) return;
    throw new PortError('unavailable', {
      subject: `ZooKeeper ${member.name}`,
      message: `the process exited during startup. Its output is in ${output}`,
    });
  }
}

/** Prints the commands for each host. The run continues once the members serve the new data. */
export class OperatorControl implements MemberControl {
  readonly whose = 'operator';
  readonly patienceMs = 60 * 60_000;
  readonly #reporter: Reporter;
  readonly #printed = new Set<string>();

  constructor(reporter: Reporter) {
    this.#reporter = reporter;
  }

  async hasEnded(): Promise<boolean> {
    return false;
  }

  async replace(member: ZooKeeperMemberConfig, { runId, seed }: Run): Promise<undefined> {
    // The default is that of the Debian package.
    const { name, address, dataDir = '/var/lib/zookeeper', location } = member;
    if (this.#printed.has(name)) return;
    this.#printed.add(name);
    const current = shellText([`${dataDir}/${VERSION_DIR}`]);
    const host = [name === address ? [] : address, location ?? []].flat().join(', ');
    this.#reporter.note(
      [
        `On the host of ${name}${host === '' ? '' : ` (${host})`}, unless you have already done this for run ${runId}:`,
        `# copy the directory ${join(seed, VERSION_DIR)} from this machine to that host as ./recovered, then run:`,
        'systemctl stop zookeeper',
        `[ ! -e ${current} ] || mv -T ${current} ${current}.${runId}.old`,
        `cp -rT recovered ${current} && chown -R --reference=${shellText([dataDir])} ${current}`,
        `# if zoo.cfg sets a dataLogDir, move the ${VERSION_DIR} in it aside too; on a new disk, restore the myid file`,
        'systemctl start zookeeper',
      ].join('\n    '),
    );
  }
}
