import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse } from 'yaml';
import { formatStore } from '../../../src/serve.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { CliSandbox } from '../cli.ts';
import { PowerGrid } from './grid.ts';

export const SERVERS = ['s1', 's2', 's3'];

/** A native sandbox in which each LogServer and the MetaStore have a disk of their own. */
export class PoweredSite extends PowerGrid {
  readonly sandbox: CliSandbox;
  #enabled: string[] | undefined;

  private constructor(sandbox: CliSandbox) {
    super(sandbox);
    this.sandbox = sandbox;
  }

  static async up(...flags: string[]): Promise<PoweredSite> {
    const sandbox = await CliSandbox.up('--servers', '3', '--repo', 'file:///REPO', ...flags);
    const site = new PoweredSite(sandbox);
    try {
      await sandbox.must(0, 'sandbox', 'down');
      await site.connect([...SERVERS.map((id) => join('data', id)), 'metastore']);
      await site.boot();
    } catch (error) {
      await site.down();
      throw error;
    }
    return site;
  }

  async append(entries: number): Promise<void> {
    const flags = ['--log', '1', '--entries', String(entries), '--reconfigure-every', String(entries / 2)];
    await this.sandbox.must(0, 'sandbox', 'load', ...flags);
  }

  async expectAcknowledged(): Promise<void> {
    await this.must(`verify --acked ${this.sandbox.file('acked.jsonl')}`);
  }

  /** Cuts the power. As on real hosts, the next boot starts the processes that were running. */
  override async cut(): Promise<void> {
    const running = (await this.#listProcesses()).filter(({ state }) => state === 'running');
    this.#enabled = running.map(({ id }) => id);
    await super.cut();
  }

  async boot(): Promise<void> {
    const ids = this.#enabled ?? (await this.#listProcesses()).map(({ id }) => id);
    await this.sandbox.must(0, 'sandbox', 'start', ...ids);
  }

  async cutAndBoot(): Promise<void> {
    await this.cut();
    await this.boot();
  }

  /** Cuts the power, empties these disks, and starts the processes. */
  async loseDisks(...dirs: string[]): Promise<void> {
    await this.cut();
    await this.empty(dirs);
    for (const id of SERVERS.filter((one) => dirs.includes(join('data', one)))) await this.#format(id);
    await this.boot();
  }

  async down(): Promise<void> {
    await this.remove();
    await this.sandbox.down();
  }

  async #listProcesses(): Promise<{ id: string; state: string }[]> {
    const { stdout } = await this.sandbox.run(['sandbox', 'status', '--json']);
    const { logServers, metaStore } = JSON.parse(stdout);
    return [...metaStore.members, ...logServers];
  }

  async #format(id: string): Promise<void> {
    const { cluster, logServers } = parse(await readFile(this.configFile, 'utf8'));
    const { location } = logServers.find((server) => server.id === id);
    const store = { dataDir: this.sandbox.file('data', id), serverId: id, clusterId: cluster.id, location };
    await formatStore(store, silentReporter);
  }
}
