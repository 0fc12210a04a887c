import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { onTestFinished, vi } from 'vitest';
import { parse, stringify } from 'yaml';
import { openStore } from '../../../src/engines/common/openRepository.ts';
import type { Allowance } from '../../../src/lab/sandbox/restate/bank/judge.ts';
import { nodeConfigPath } from '../../../src/lab/sandbox/restate/members.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { pollUntil } from '../../../src/system/retry.ts';
import { type CliResult, type RunningCli, startCli } from '../cli.ts';
import { realClock } from '../realClock.ts';
import { upWithSnapshots } from '../restate/newNodes.ts';
import { Site, upTwoSites } from '../restate/twoSites.ts';
import { eventually, isDone, RestateSandbox } from '../restate.ts';
import { buildShortened } from '../soak/shortenedBuild.ts';
import { followNext, type RemedyCase, type RemedyLab } from './followNext.ts';

export interface RestateCase extends RemedyCase<RestateLab> {
  /** By default, there is one node with the built-in store. */
  readonly nodes?: number;
  /** With `etcd`, that is the metadata store. With `s3`, the nodes keep partition snapshots in a bucket. */
  readonly programs?: readonly ('etcd' | 'etcdctl' | 's3')[];
  /** Runs the built-in store on three nodes of its own. */
  readonly hasMetadataNodes?: boolean;
  /** Adds a standby that has caught up, and gives the operator its configuration. It needs `s3`. */
  readonly hasStandby?: boolean;
}

const CATCHING_UP = { forMs: 90_000, everyMs: 500 };

/** The bank on a Restate cluster of real processes, with acknowledged payments and a backup of its registers. */
export class RestateLab implements RemedyLab {
  readonly sandbox: RestateSandbox;
  readonly east: Site;
  /** The standby, if the case has one. */
  readonly west: Site | undefined;
  /** The configuration file that the operator uses. */
  config: string;
  /** The loss that the accident makes unavoidable. */
  allowance: Allowance = {};
  #follower: RunningCli | undefined;
  #bin: string | undefined;

  constructor(sandbox: RestateSandbox, west?: Site) {
    this.sandbox = sandbox;
    this.east = new Site({ dir: sandbox.cli.dir, state: sandbox.state });
    this.west = west;
    this.config = this.east.config;
  }

  static async carryOut(remedy: RestateCase): Promise<void> {
    const { sandbox, west } = await startSites(remedy);
    const lab = new RestateLab(sandbox, west);
    onTestFinished(() => lab.killFollower());
    await lab.pay();
    await lab.must('backup');
    if (west !== undefined) {
      await lab.follow();
      await west.follow().until('following');
      await west.caughtUp();
      lab.config = west.config;
    }
    await followNext(lab, remedy);
  }

  get repository(): string {
    return `${this.sandbox.cli.dir}.repo`;
  }

  /**
   * A follower keeps running in the background, and files that a command writes go to the sandbox. After `init`,
   * the operator uses the new configuration.
   */
  run(args: readonly string[]): Promise<CliResult> {
    if (args.includes('--follow')) return this.follow(args);
    const { cli } = this.sandbox;
    const placed = args.map((arg, index) => (args[index - 1] === '--out' ? resolve(cli.dir, arg) : arg));
    const complete = args[0] === 'sandbox' ? args : this.#withConfig(placed);
    if (args[0] === 'init') this.config = placed[args.indexOf('--out') + 1];
    return cli.run(complete, this.#bin ? { bin: this.#bin } : {});
  }

  /** Some findings end only with time. Later commands use a build in which that time is zero. */
  async skipWaitingPeriods(): Promise<void> {
    this.#bin = await buildShortened({
      'core/findings/restate/checks/backups.ts': { GAP_CRITICAL_MS: 0 },
      'engines/assess/restate/clusterLost.ts': { ACTIVE_MINUTES: 0 },
    });
  }

  #withConfig(args: readonly string[]): readonly string[] {
    return args.includes('--config') ? args : [...args, '--config', this.config];
  }

  file(...path: string[]): string {
    return this.sandbox.cli.file(...path);
  }

  /** Runs a command line without quoted words. It may exit with 3. */
  async must(line: string): Promise<CliResult> {
    const result = await this.run([...line.split(' '), ...(line.includes('--apply') ? ['--yes'] : [])]);
    if (result.code === 0 || result.code === 3) return result;
    throw new Error(`${line}: exit ${result.code}\n${result.stdout}${result.stderr}`);
  }

  /** Starts the follower, and gives it time to clear the findings about backups. */
  async follow(args: readonly string[] = ['backup', '--follow']): Promise<CliResult> {
    await this.killFollower();
    this.#follower = startCli(this.#withConfig(args), { env: { XDG_STATE_HOME: this.file('home') } });
    const startedAt = Date.now();
    const hasCaughtUp = async () =>
      (await this.listProblems()).every(
        (code) => !/^(BACKUP_|ARCHIVE_(?!GAP)|RESTORE_TOO_SLOW)/.test(code),
      ) &&
      (args.includes('--no-data') || (await this.#isRestorable(startedAt)));
    const running = { code: 0, signal: null, stdout: '', stderr: '' };
    await pollUntil(realClock, CATCHING_UP, hasCaughtUp);
    return await Promise.race([this.#follower.ended, running]);
  }

  /** Waits until the present moment can be restored. */
  awaitRestorable(): Promise<void> {
    const now = Date.now();
    return eventually('a restorable moment', () => this.#isRestorable(now));
  }

  async #isRestorable(moment: number): Promise<boolean> {
    const { archive } = JSON.parse((await this.run(['backups', 'list', '--json'])).stdout);
    return archive?.restorable.at(-1)?.until >= moment;
  }

  async killFollower(): Promise<void> {
    this.#follower?.kill('SIGKILL');
    await this.#follower?.ended;
  }

  /** The codes of the warnings and critical findings. */
  async listProblems(): Promise<string[]> {
    const { findings = [] } = JSON.parse((await this.run(['assess', '--json'])).stdout);
    return findings.filter(({ severity }) => severity !== 'info').map(({ code }) => code);
  }

  /** Waits until the cluster has noticed an accident. */
  awaitProblem(code: string): Promise<void> {
    return eventually(code, async () => (await this.listProblems()).includes(code));
  }

  async pay(): Promise<void> {
    await this.sandbox.until(this.sandbox.startLoad({ isPaced: false }), 5);
    await this.sandbox.applied();
  }

  /** Starts nodes with their data, and waits until the cluster serves. */
  async start(names: string): Promise<void> {
    await this.must(`sandbox start ${names}`);
    await this.awaitServing();
  }

  async awaitServing(): Promise<void> {
    await this.sandbox.answers(this.sandbox.names.length);
    await this.pay();
  }

  /** Archives every record, and then destroys all disks. Only work after the backup may be missing later. */
  async loseAllDisks(): Promise<void> {
    const at = Date.now();
    await this.must('backup');
    await this.must(`sandbox wipe ${this.sandbox.names.join(' ')}`);
    this.allowance = { restorePoint: { at, until: Date.now() } };
  }

  /** Gives the only node an empty volume, and runs the restore that a finding on the screen names. */
  async restoreNamedMoment(screen: string): Promise<void> {
    const [command] = /restore --to [\w:.-]+/.exec(screen.replaceAll(/\s+/g, ' '));
    await this.killFollower();
    await this.must('sandbox wipe n1');
    await this.must(`${command} --apply`);
  }

  /** Trims the records that log 0 has so far, as Restate does after a snapshot. */
  async trimLog(): Promise<void> {
    const { sandbox } = this;
    await this.must('reconfigure 0 --apply');
    const { base } = (await sandbox.chains()).logs.get(0).at(-1);
    await sandbox.cluster.answers(0);
    await this.pay();
    await sandbox.cluster.snapshotPartition(0);
    await sandbox.trim(0, base);
  }

  async deleteSnapshots(): Promise<void> {
    const { partitionSnapshots } = parse(await readFile(this.config, 'utf8'));
    const bucket = await openStore(partitionSnapshots, false);
    for await (const key of bucket.list('')) await bucket.delete(key);
  }

  /** Edits the configuration of vlog-dr. The result undoes the edit. */
  configure(edit: (config) => unknown): Promise<() => Promise<void>> {
    return editFile(this.config, (text) => {
      const config = parse(text);
      edit(config);
      return stringify(config);
    });
  }

  /** Edits the settings of a node, which reads them at its next start. The result undoes the edit. */
  configureNode(name: string, edit: (settings: string) => string): Promise<() => Promise<void>> {
    return editFile(nodeConfigPath(this.sandbox.cli.dir, name), edit);
  }

  /** Lists the matching files of the repository in the order of their keys. Throws if there is none. */
  async listObjects(pattern: RegExp): Promise<string[]> {
    const keys = await readdir(this.repository, { recursive: true });
    const found = keys.filter((key) => pattern.test(key)).sort();
    if (found.length === 0) throw new Error(`No object matches ${pattern} among ${keys.join(' ')}.`);
    return found.map((key) => join(this.repository, key));
  }

  /** Opens a repository in a directory, and returns it with the fingerprint under which it holds the cluster. */
  async openRepository(): Promise<{ repository: Repository; fingerprint: bigint }> {
    const { cluster } = parse(await readFile(this.config, 'utf8'));
    const repository = await openFileRepository(`file://${this.repository}`);
    return { repository, fingerprint: BigInt(cluster.fingerprint) };
  }

  /** Starts the empty node as Restate's defaults would, so that it forms a new cluster. */
  async provisionItself(): Promise<void> {
    const undo = await this.configureNode('n1', (settings) =>
      settings.replace('auto-provision = false', 'auto-provision = true'),
    );
    await this.must('sandbox start n1');
    await eventually('the new cluster', () => isDone(this.sandbox.cluster.registers.proveWritable()));
    await undo();
  }

  async assertNothingLost(): Promise<void> {
    await this.sandbox.check(this.allowance);
  }
}

async function startSites({
  nodes = 1,
  programs = [],
  hasStandby,
  hasMetadataNodes,
}: RestateCase): Promise<{ sandbox: RestateSandbox; west?: Site }> {
  if (hasStandby) {
    const sites = await upTwoSites(nodes);
    sites.gate.isReadOnly = false;
    await sites.east.configure({ standby: sites.west.config });
    return sites;
  }
  onTestFinished(() => void vi.unstubAllEnvs());
  const metaStore = programs.includes('etcd') ? 'etcd' : 'builtin';
  const flags = hasMetadataNodes ? ['--metadata-nodes', '3'] : [];
  const sandbox = programs.includes('s3')
    ? await upWithSnapshots({ inBucket: false, metaStore, nodes })
    : await RestateSandbox.up(
        metaStore,
        '--servers',
        String(nodes),
        '--logs',
        '1',
        '--repo',
        'file:///REPO',
        ...flags,
      );
  onTestFinished(() => sandbox.down());
  return { sandbox };
}

async function editFile(file: string, edit: (text: string) => string): Promise<() => Promise<void>> {
  const before = await readFile(file, 'utf8');
  await writeFile(file, edit(before));
  return () => writeFile(file, before);
}
