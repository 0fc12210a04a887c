import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ZooKeeperMemberConfig } from '../../../config/zookeeperMetaStore.ts';
import { shellText } from '../../../core/commandLine.ts';
import { PortError } from '../../../core/errors.ts';
import { exists, makeDirectory } from '../../../system/durableFile.ts';
import type { LocalProcesses } from '../../../system/localProcesses.ts';
import type { Reporter } from '../../../system/ports.ts';
import { clearMember, type Run } from '../workDir.ts';
import { createVersionDir, VERSION_DIR } from './dataDirectory.ts';
import { findZooKeeper, javaArguments } from './server.ts';

/** The data directory with which every member of the run's new ensemble starts. */
export function seedDir({ dir }: Run): string {
  return join(dir, 'recovered');
}

/**
 * Acts on the members' hosts. vlog-dr does so itself if all members run on this machine; otherwise the
 * operator does.
 */
export interface MemberControl {
  /** How long to wait for `replace` to take effect. */
  readonly patienceMs: number;
  /** Whether the member's process is known to have exited. */
  hasEnded(member: ZooKeeperMemberConfig): Promise<boolean>;
  /**
   * Stops the member, moves its data aside, and starts it with the run's seed. Returns the old data's new
   * location, if it is known. It is idempotent within a run.
   */
  replace(member: ZooKeeperMemberConfig, run: Run): Promise<string | undefined>;
}

export class LocalControl implements MemberControl {
  readonly patienceMs = 120_000;
  readonly #processes: LocalProcesses;
  readonly #maxBufferBytes: number | undefined;

  constructor(processes: LocalProcesses, maxBufferBytes: number | undefined) {
    this.#processes = processes;
    this.#maxBufferBytes = maxBufferBytes;
  }

  async hasEnded({ name }: ZooKeeperMemberConfig): Promise<boolean> {
    return (await this.#processes.state(name)) === 'gone';
  }

  async replace(member: ZooKeeperMemberConfig, run: Run): Promise<string | undefined> {
    const { name, dataDir, myid } = member;
    if (dataDir === undefined) throw new Error(`no data directory is configured for ${name}`);
    const current = join(dataDir, VERSION_DIR);
    const seed = seedDir(run);
    await makeDirectory(dataDir);
    const old = await clearMember(run, { name, data: current, stop: () => this.#processes.stop(name) });
    if (!(await exists(current))) {
      const names = await readdir(join(seed, VERSION_DIR));
      await createVersionDir(
        dataDir,
        names.map((file) => ({ name: file, path: join(seed, VERSION_DIR, file) })),
      );
    }
    if (!(await exists(join(dataDir, 'myid')))) await writeFile(join(dataDir, 'myid'), `${myid}\n`);
    if (await this.hasEnded(member)) await this.#start(member);
    return old;
  }

  async #start({ name, configFile = '' }: ZooKeeperMemberConfig): Promise<void> {
    const installed = await findZooKeeper();
    const args = javaArguments(installed, configFile, { maxBufferBytes: this.#maxBufferBytes });
    if (await this.#processes.start(name, installed.java, args)) return;
    throw new PortError('unavailable', {
      subject: `ZooKeeper ${name}`,
      message: `the process exited during startup. Its output is in ${this.#processes.output(name)}`,
    });
  }
}

/** Prints the commands for each host. The run continues once the members serve the new data. */
export class OperatorControl implements MemberControl {
  readonly patienceMs = 60 * 60_000;
  readonly #reporter: Reporter;
  readonly #printed = new Set<string>();

  constructor(reporter: Reporter) {
    this.#reporter = reporter;
  }

  async hasEnded(): Promise<boolean> {
    return false;
  }

  async replace(member: ZooKeeperMemberConfig, run: Run): Promise<undefined> {
    const [runId, seed] = [run.runId, seedDir(run)];
    // The default is that of the Debian package.
    const { name, address, dataDir = '/var/lib/zookeeper', location } = member;
    if (this.#printed.has(name)) return;
    this.#printed.add(name);
    const current = shellText([`${dataDir}/${VERSION_DIR}`]);
    const host = [name === address ? [] : address, location ?? []].flat().join(', ');
    this.#reporter.note(
      [
        `On the host of ${name}${host === '' ? '' : ` (${host})`}, ` +
          `unless you have already done this for run ${runId}:`,
        `# copy the directory ${join(seed, VERSION_DIR)} from this machine to that ` +
          'host as ./recovered, then run:',
        'systemctl stop zookeeper',
        `[ ! -e ${current} ] || mv -T ${current} ${current}.${runId}.old`,
        `cp -rT recovered ${current} && chown -R --reference=${shellText([dataDir])} ${current}`,
        `# if zoo.cfg sets a dataLogDir, move the ${VERSION_DIR} in it aside too; ` +
          'on a new disk, restore the myid file',
        'systemctl start zookeeper',
      ].join('\n    '),
    );
  }
}
