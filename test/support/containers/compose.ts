import { type ChildProcess, spawn } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { stringify } from 'yaml';

export interface ShellResult {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** A folder with a Compose project, and a shell in it. */
export class ComposeProject {
  readonly dir: string;
  readonly #env: Record<string, string>;

  constructor(dir: string, env: Record<string, string>) {
    this.dir = dir;
    this.#env = env;
  }

  /** Compose names the project after its folder. */
  static async create(name: string, env: Record<string, string> = {}): Promise<ComposeProject> {
    const dir = join(await mkdtemp(join(tmpdir(), 'vlog-dr-test-')), name);
    await mkdir(dir);
    return new ComposeProject(dir, env);
  }

  write(file: string, contents: string | object): Promise<void> {
    return writeFile(join(this.dir, file), typeof contents === 'string' ? contents : stringify(contents));
  }

  start(script: string): ChildProcess {
    const env = { ...process.env, NO_COLOR: '1', COMPOSE_PROGRESS: 'quiet', ...this.#env };
    return spawn('bash', ['-ec', script], { cwd: this.dir, env, stdio: ['ignore', 'pipe', 'pipe'] });
  }

  /** `onLine` sees the lines of the standard error while the script runs. */
  async run(script: string, onLine?: (line: string) => void): Promise<ShellResult> {
    const child = this.start(script);
    let stderr = '';
    let seen = 0;
    child.stderr?.setEncoding('utf8').on('data', (chunk) => {
      stderr += chunk;
      const lines = stderr.split('\n').slice(0, -1);
      for (const line of lines.slice(seen)) onLine?.(line);
      seen = lines.length;
    });
    const [stdout, code] = await Promise.all([
      text(child.stdout as NodeJS.ReadableStream),
      new Promise<number | null>((resolve) => child.once('close', resolve)),
    ]);
    return { code, stdout, stderr };
  }

  async must(script: string): Promise<string> {
    const { code, stdout, stderr } = await this.run(script);
    if (code !== 0) throw new Error(`${script}: exit ${code}\n${stdout}\n${stderr}`);
    return stdout;
  }

  async remove(): Promise<void> {
    await this.run('docker compose --profile "*" down --volumes --remove-orphans --timeout 0');
    await rm(join(this.dir, '..'), { recursive: true, force: true });
  }
}
