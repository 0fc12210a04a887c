import { cp, readFile, rm, writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { onTestFinished } from 'vitest';
import { parse, stringify } from 'yaml';
import { type CliResult, CliSandbox } from '../cli.ts';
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
    await lab.must('backup');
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
