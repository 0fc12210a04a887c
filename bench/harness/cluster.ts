import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
import { loadConfig } from '../../src/cli/configFile.ts';
import { type LogId, logId } from '../../src/core/ids.ts';
import { connect } from '../../src/engines/native/connect.ts';
import { type Connection, openLog } from '../../src/engines/native/connection.ts';
import type { VirtualLog } from '../../src/log/client/virtualLog.ts';
import { systemClock, systemRandom } from '../../src/system/machine.ts';
import { silentReporter } from '../../src/system/ports.ts';
import type { Setting } from './benchmark.ts';
import { BIN, type Ran, runProgram, vlogDr } from './programs.ts';

export const LOG = logId('1');

/**
 * A cluster of real processes, started through the CLI as a user would start it. This process is its client.
 */
export class BenchCluster {
  readonly dir: string;
  readonly connection: Connection;
  readonly logServers: readonly { readonly id: string; readonly url: string; readonly dataDir: string }[];

  private constructor(dir: string, connection: Connection, logServers: BenchCluster['logServers']) {
    this.dir = dir;
    this.connection = connection;
    this.logServers = logServers;
  }

  /** Starts a cluster in the subdirectory `name`. The cluster is stopped when the benchmark ends. */
  static async up({ dir, defer }: Setting, name: string, ...flags: string[]): Promise<BenchCluster> {
    const place = join(dir, name);
    const down = ['sandbox', 'down', '--dir', place, '--delete'];
    // The benchmark may already have deleted the cluster.
    defer(async () => existsSync(place) && (await vlogDr(down, { mayFail: true })));
    const { stdout } = await runProgram(process.execPath, [
      BIN,
      'sandbox',
      'up',
      '--dir',
      place,
      '--json',
      ...flags,
    ]);
    const { logServers } = JSON.parse(stdout) as Pick<BenchCluster, 'logServers'>;
    // A sandbox shortens the timeouts for its drills. The benchmarks use the defaults.
    const config = join(place, 'vlog-dr.yaml');
    await writeFile(config, stringify({ ...parse(await readFile(config, 'utf8')), timeouts: undefined }));
    const { connection, disconnect } = await connectTo(config);
    defer(disconnect);
    return new BenchCluster(place, connection, logServers);
  }

  get config(): string {
    return join(this.dir, 'vlog-dr.yaml');
  }

  /** Opens a separate client for the log. `difference` overrides parts of the configuration. */
  log(id: LogId = LOG, difference: Partial<Connection['cluster']> = {}): VirtualLog {
    const cluster = { ...this.connection.cluster, ...difference };
    return openLog({ ...this.connection, cluster }, id, { cached: false });
  }

  async create(id: LogId, difference: Partial<Connection['cluster']> = {}): Promise<VirtualLog> {
    const log = this.log(id, difference);
    await log.create({ clusterId: this.connection.cluster.clusterId });
    return log;
  }

  /** The processes of the LogServers. */
  async listPids(): Promise<number[]> {
    const { stdout } = await vlogDr(['sandbox', 'status', '--dir', this.dir, '--json']);
    return (JSON.parse(stdout) as { logServers: { pid: number }[] }).logServers.map(({ pid }) => pid);
  }

  /** Runs a `sandbox` subcommand. */
  async sandbox(verb: string, ...args: string[]): Promise<void> {
    await this.run('sandbox', verb, ...args, '--dir', this.dir);
  }

  /** Runs a command of the release that the servers run. */
  run(...args: string[]): Promise<Ran> {
    return runProgram(process.execPath, [BIN, ...args]);
  }
}

export async function connectTo(
  file: string,
): Promise<{ connection: Connection; disconnect: () => Promise<void> }> {
  const config = await loadConfig({ config: file }, process.env, process.cwd());
  return await connect(config, {
    clock: systemClock,
    random: systemRandom(),
    reporter: silentReporter,
    prompter: { interactive: false, typed: unasked, text: unasked, confirm: unasked, guided: unasked },
    version: 'bench',
    create: true,
  });
}

function unasked(): never {
  throw new Error('a benchmark cannot answer prompts');
}
