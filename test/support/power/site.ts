import { execFileSync } from 'node:child_process';
import { mkdir, readdir, readFile, rename, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import { parse } from 'yaml';
import { formatStore } from '../../../src/serve.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { type CliOptions, CliSandbox, type RunningCli, startCli } from '../cli.ts';
import { Disk } from './disk.ts';

export const SERVERS = ['s1', 's2', 's3'];

/**
 * A sandbox in which each LogServer, the MetaStore, the repository, the state directory and the configuration
 * have a disk of their own. The list of acknowledged entries keeps its power.
 */
export class PoweredSite {
  readonly sandbox: CliSandbox;
  readonly #disks: Disk[] = [];

  private constructor(sandbox: CliSandbox) {
    this.sandbox = sandbox;
  }

  static async up(...flags: string[]): Promise<PoweredSite> {
    const sandbox = await CliSandbox.up('--servers', '3', '--repo', 'file:///REPO', ...flags);
    const site = new PoweredSite(sandbox);
    try {
      await site.#moveOntoDisks();
    } catch (error) {
      await site.down();
      throw error;
    }
    return site;
  }

  get configFile(): string {
    return this.sandbox.file('etc', 'vlog-dr.yaml');
  }

  /** Starts a command in a process of its own, which a cut can end. */
  start(line: string, options: CliOptions = {}): RunningCli {
    return startCli([...line.split(' '), '--config', this.sandbox.file('vlog-dr.yaml')], options);
  }

  async must(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.start(line).ended;
    expect(code, `${line}\n${stdout}${stderr}`).toBe(0);
    return stdout;
  }

  async append(entries: number): Promise<void> {
    const flags = ['--log', '1', '--entries', String(entries), '--reconfigure-every', String(entries / 2)];
    await this.sandbox.must(0, 'sandbox', 'load', ...flags);
  }

  async expectAcknowledged(): Promise<void> {
    await this.must(`verify --acked ${this.sandbox.file('acked.jsonl')}`);
  }

  /** Cuts the power of every process and disk at once. */
  async cut(): Promise<void> {
    const frozen = new Set<number>();
    for (let size = -1; size !== frozen.size; ) {
      size = frozen.size;
      for (const pid of await this.#listProcesses()) {
        frozen.add(pid);
        signal(pid, 'SIGSTOP');
      }
    }
    for (const disk of this.#disks) await disk.photograph();
    for (const pid of frozen) signal(pid, 'SIGKILL');
    for (const disk of this.#disks) await disk.revert();
  }

  /** Cuts the power, and starts the named processes, or all of them. */
  async cutAndBoot(...ids: string[]): Promise<void> {
    await this.cut();
    await this.#boot(ids);
  }

  /** Cuts the power, empties these disks, and starts the processes. */
  async loseDisks(...dirs: string[]): Promise<void> {
    await this.cut();
    for (const dir of dirs)
      for (const name of await readdir(this.sandbox.file(dir)))
        await rm(this.sandbox.file(dir, name), { recursive: true });
    await this.settle();
    for (const id of SERVERS.filter((one) => dirs.includes(join('data', one)))) await this.#format(id);
    await this.#boot();
  }

  /** Makes the test's own changes durable. */
  async settle(): Promise<void> {
    for (const disk of this.#disks) await disk.settle();
  }

  async down(): Promise<void> {
    for (const pid of await this.#listProcesses()) signal(pid, 'SIGKILL');
    for (const disk of this.#disks.splice(0)) await disk.remove();
    await this.sandbox.down();
  }

  async #format(id: string): Promise<void> {
    const { cluster, logServers } = parse(await readFile(this.configFile, 'utf8'));
    const { location } = logServers.find((server) => server.id === id);
    const store = { dataDir: this.sandbox.file('data', id), serverId: id, clusterId: cluster.id, location };
    await formatStore(store, silentReporter);
  }

  async #boot(ids: readonly string[] = []): Promise<void> {
    const { logServers, metaStore } = JSON.parse(
      (await this.sandbox.run(['sandbox', 'status', '--json'])).stdout,
    );
    const members = [...metaStore.members, ...logServers];
    await this.sandbox.must(0, 'sandbox', 'start', ...(ids.length > 0 ? ids : members.map(({ id }) => id)));
  }

  async #moveOntoDisks(): Promise<void> {
    const { sandbox } = this;
    await sandbox.must(0, 'sandbox', 'down');
    await mkdir(sandbox.file('etc'));
    await rename(sandbox.file('vlog-dr.yaml'), this.configFile);
    await symlink(this.configFile, sandbox.file('vlog-dr.yaml'));
    const own = [...SERVERS.map((id) => join('data', id)), 'metastore', 'state', 'etc'];
    for (const [index, dir] of [...own.map((one) => sandbox.file(one)), `${sandbox.dir}.repo`].entries()) {
      const before = sandbox.file('before');
      await rename(dir, before);
      await mkdir(dir);
      this.#disks.push(await Disk.create(sandbox.file(`disk-${index}.img`), dir));
      execFileSync('cp', ['-aT', before, dir]);
      await rm(before, { recursive: true });
    }
    await this.settle();
    await this.#boot();
  }

  /** Every process of the site names the sandbox's directory in its arguments. */
  async #listProcesses(): Promise<number[]> {
    const pids = (await readdir('/proc')).map(Number).filter((pid) => pid > 0);
    const commands = await Promise.all(
      pids.map((pid) => readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')),
    );
    return pids.filter((_, index) => commands[index]?.includes(this.sandbox.dir));
  }
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch (error) {
    if (error.code !== 'ESRCH') throw error;
  }
}
