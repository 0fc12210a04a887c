import { readFile, writeFile } from 'node:fs/promises';
import { expect, vi } from 'vitest';
import { parse, stringify } from 'yaml';
import { pollUntil } from '../../../src/system/retry.ts';
import type { CliResult } from '../cli.ts';
import { realClock } from '../realClock.ts';
import { DataFollowerProcess } from '../restate/dataFollower.ts';
import { upWithSnapshots } from '../restate/newNodes.ts';
import { eventually, type RestateSandbox } from '../restate.ts';
import { FaultProxy } from '../s3/faultProxy.ts';
import { serves } from './moves.ts';
import type { Workplace } from './operator.ts';

const SETTLING = { forMs: 20_000, everyMs: 500 };

/** The bank on one Restate cluster, with a follower, and an S3 repository behind a gate that can stall. */
export class RestateWorkplace implements Workplace {
  readonly sandbox: RestateSandbox;
  readonly gate: FaultProxy;
  #follower: DataFollowerProcess | undefined;

  private constructor(sandbox: RestateSandbox, gate: FaultProxy) {
    this.sandbox = sandbox;
    this.gate = gate;
  }

  static async up(metaStore: 'builtin' | 'etcd', nodes: number): Promise<RestateWorkplace> {
    const sandbox = await upWithSnapshots({ inBucket: true, metaStore, nodes });
    const file = sandbox.cli.file('vlog-dr.yaml');
    const config = parse(await readFile(file, 'utf8'));
    const gate = await FaultProxy.start(config.repository.endpoint, 1);
    await writeFile(
      file,
      stringify({ ...config, repository: { ...config.repository, endpoint: gate.endpoint } }),
    );
    const workplace = new RestateWorkplace(sandbox, gate);
    await workplace.#follow().until('base');
    return workplace;
  }

  get config(): string {
    return this.sandbox.cli.file('vlog-dr.yaml');
  }

  async close(): Promise<void> {
    await this.stopFollower();
    await this.sandbox.down();
    await this.gate.stop();
    vi.unstubAllEnvs();
  }

  async stopFollower(): Promise<void> {
    await this.#follower?.stop('SIGKILL');
  }

  /** Waits until everything that was acknowledged so far can be restored. */
  async awaitArchived(): Promise<void> {
    const since = Date.now();
    await eventually('the archive', () => this.#isArchived(since));
  }

  run(args: readonly string[]): Promise<CliResult> {
    return this.sandbox.cli.run(args);
  }

  /** Returns the JSON result, whatever the exit code. */
  async ask(...args: string[]) {
    return JSON.parse((await this.run([...args, '--json'])).stdout);
  }

  startService(args: readonly string[]): void {
    expect(args).toEqual(['backup', '--follow', '--config', this.config]);
    this.#follow();
  }

  async doManualWork(): Promise<void> {}

  async findDisorder(): Promise<string | undefined> {
    if (!(await serves(this.sandbox))) return 'the cluster does not serve.';
    const { runs } = await this.ask('runs', 'list');
    if (runs.at(-1)?.state !== 'done') return 'the last run is unfinished.';
    if (!this.#follower?.isRunning) return 'the cluster has no follower.';
    const since = Date.now();
    if (!(await pollUntil(realClock, SETTLING, () => this.#isArchived(since))))
      return 'the cluster is not archived.';
    const { findings } = await this.ask('assess');
    return findings.find(({ severity }: { severity: string }) => severity === 'critical')?.message;
  }

  #follow(): DataFollowerProcess {
    if (!this.#follower?.isRunning) this.#follower = new DataFollowerProcess(this.config);
    return this.#follower;
  }

  async #isArchived(since: number): Promise<boolean> {
    return (await this.ask('backups', 'list')).archive?.restorable.at(-1)?.until >= since;
  }
}
