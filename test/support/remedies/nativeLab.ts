import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import type { Assessment } from '../../../src/core/findings/assessment.ts';
import { openSandbox } from '../../../src/lab/sandbox/layout.ts';
import { readState, startProcess } from '../../../src/lab/sandbox/processes.ts';
import { type CliResult, CliSandbox } from '../cli.ts';
import { describeWith } from '../programs.ts';
import { realClock } from '../realClock.ts';
import { followNext, type RemedyCase, type RemedyLab } from './followNext.ts';

export interface NativeCase extends RemedyCase<NativeLab> {
  /** The options of `sandbox up`. By default, there are three servers and a repository in a directory. */
  readonly cluster?: readonly string[];
  /** The external programs that it needs, as `describeWith` names them. */
  readonly programs?: readonly string[];
}

/** A native cluster of real processes, with one log that has entries and a backup. */
export class NativeLab implements RemedyLab {
  readonly sandbox: CliSandbox;

  constructor(sandbox: CliSandbox) {
    this.sandbox = sandbox;
  }

  static async carryOut(remedy: NativeCase): Promise<void> {
    const { cluster = [] } = remedy;
    const servers = cluster.includes('--servers') ? [] : ['--servers', '3'];
    const lab = new NativeLab(await CliSandbox.up(...servers, '--repo', 'file:///REPO', ...cluster));
    onTestFinished(() => lab.sandbox.down());
    await lab.append();
    await lab.must('backup --no-data');
    await followNext(lab, remedy);
  }

  get repository(): string {
    return `${this.sandbox.dir}.repo`;
  }

  /** Files that a command writes go to the sandbox. */
  run(args: readonly string[]): Promise<CliResult> {
    return this.sandbox.run(
      args.map((arg, index) => (args[index - 1] === '--out' ? resolve(this.sandbox.dir, arg) : arg)),
    );
  }

  file(...path: string[]): string {
    return this.sandbox.file(...path);
  }

  /** Runs a command line without quoted words. It may exit with 3. */
  async must(line: string): Promise<CliResult> {
    const result = await this.sandbox.run([
      ...line.split(' '),
      ...(line.includes('--apply') ? ['--yes'] : []),
    ]);
    if (result.code === 0 || result.code === 3) return result;
    throw new Error(`${line}: exit ${result.code}\n${result.stdout}${result.stderr}`);
  }

  append(entries = 10, log = '1'): Promise<CliResult> {
    return this.must(`sandbox load --log ${log} --entries ${entries}`);
  }

  /**
   * Applies a plan, and kills the command when it begins this step. It runs as if on another machine, because
   * `assess` would otherwise propose resuming the run instead of the finding's remedy.
   */
  async killAt(step: string, line: string): Promise<void> {
    const record = `"begin","step":"${step}"`;
    const args = [...line.split(' '), '--apply', '--yes', '--state-dir', this.file('elsewhere')];
    const options = { killAtRecord: 1, env: { TEST_AT_RECORD_LIKE: record } };
    const { signal, stdout, stderr } = await this.sandbox.run(args, options);
    if (signal !== 'SIGKILL') throw new Error(`${line} did not reach ${record}\n${stdout}${stderr}`);
  }

  async assess(): Promise<Assessment> {
    return JSON.parse((await this.run(['assess', '--json'])).stdout);
  }

  async listProblems(): Promise<string[]> {
    const { findings } = await this.assess();
    return findings.filter(({ severity }) => severity !== 'info').map(({ code }) => code);
  }

  /** Waits for a process that acts by itself, such as a follower or a member that rejoins. */
  untilHealthy(): Promise<void> {
    return expect.poll(() => this.listProblems(), { interval: 200 }).toEqual([]);
  }

  untilReported(code: string): Promise<void> {
    return expect.poll(() => this.listProblems(), { interval: 200 }).toContain(code);
  }

  async listObjects(pattern: RegExp): Promise<string[]> {
    const keys = await readdir(this.repository, { recursive: true });
    return keys
      .filter((key) => pattern.test(key))
      .sort()
      .map((key) => resolve(this.repository, key));
  }

  /** Kills a process. The result starts it in the sandbox again, with an edited command line. */
  async stopForEdit(name: string): Promise<(edit?: (args: string[]) => string[]) => Promise<unknown>> {
    const sandbox = await openSandbox(this.sandbox.dir);
    const { pid } = await readState(sandbox, name);
    const [path, ...args] = (await readFile(`/proc/${pid}/cmdline`, 'utf8')).split('\0').slice(0, -1);
    await this.must(`sandbox kill ${name}`);
    return (edit = (same) => same) =>
      startProcess({ sandbox, clock: realClock }, name, {
        args: edit(args),
        program: { path, env: process.env },
        ready: async () => true,
      });
  }

  async replaceDisks(servers: string): Promise<void> {
    await this.must(`sandbox wipe ${servers}`);
    await this.must(`sandbox start ${servers}`);
  }

  /** Copies the disks of these servers. The result puts the copies back. */
  async snapshotDisks(servers: string): Promise<() => Promise<void>> {
    const listPaths = (dir: string) => servers.split(' ').map((id) => this.file(dir, id));
    const [disks, copies] = [listPaths('data'), listPaths('copy')];
    await this.must(`sandbox pause ${servers}`);
    for (const [index, disk] of disks.entries()) await cp(disk, copies[index], { recursive: true });
    await this.must(`sandbox resume ${servers}`);
    return async () => {
      await this.must(`sandbox kill ${servers}`);
      for (const [index, disk] of disks.entries()) {
        await rm(disk, { recursive: true });
        await cp(copies[index], disk, { recursive: true });
      }
      await this.must(`sandbox start ${servers}`);
    };
  }

  /** Edits the configuration. The result undoes the edit. */
  async configure(edit: (config) => unknown): Promise<() => Promise<void>> {
    const before = await this.sandbox.text('vlog-dr.yaml');
    const config = parse(before);
    await edit(config);
    await writeFile(this.file('vlog-dr.yaml'), stringify(config));
    return () => writeFile(this.file('vlog-dr.yaml'), before);
  }

  async assertNothingLost(commands: readonly string[]): Promise<void> {
    const { stdout } = await this.sandbox.run(['verify', '--acked', this.file('acked.jsonl'), '--json']);
    const files = commands.flatMap((command) => /log export .*--out (\S+)/.exec(command)?.[1] ?? []);
    const exported = await Promise.all(
      files.map((file) => readFile(resolve(this.sandbox.dir, file), 'utf8')),
    );
    const isAccepted = (logId: string) => commands.some((one) => one.includes(`--accept-loss ${logId}`));
    const lost = JSON.parse(stdout).lost.filter(
      ({ logId, expected }) => !isAccepted(logId) && !exported.some((text) => text.includes(expected)),
    );
    if (lost.length > 0) throw new Error(`${lost.length} acknowledged entries are missing.`);
  }
}

/** Defines a test for each case. */
export function carryOutAll(cases: readonly NativeCase[]): void {
  for (const remedy of cases)
    describeWith(remedy.programs ?? [], remedy.codes.join(', '), () => {
      test(`the advice ends the problem if ${remedy.accident}`, () => NativeLab.carryOut(remedy));
    });
}
