import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmdirSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasExited, startServer } from '../remote/processes.ts';

export interface ShellResult {
  readonly code: number | null;
  readonly output: string;
}

/** Polls until `check` returns something truthy. A check that throws is repeated. */
export async function until<T>(what: string, check: () => T | Promise<T>, forMs = 180_000): Promise<T> {
  const deadline = Date.now() + forMs;
  for (let cause: unknown; ; await sleep(200)) {
    try {
      const found = await check();
      if (found) return found;
    } catch (error) {
      cause = error;
    }
    if (Date.now() > deadline) throw new Error(`timed out waiting for ${what}`, { cause });
  }
}

/**
 * A machine with systemd as PID 1, in a container of systemd-nspawn. It shares this machine's /usr and
 * network, and has its own loopback address, /etc, /var and process table.
 */
export class Host {
  readonly name: string;
  readonly address: string;
  readonly #dir: string;
  readonly #shared: readonly string[];
  readonly #install: (host: Host) => Promise<void>;
  /** The mount points of the host's own disks. */
  readonly #disks: string[] = [];
  #nspawn: ChildProcess | undefined;

  /** `shared` are read-only bind mounts, and `install` writes the base system into an empty root. */
  constructor(
    dir: string,
    address: string,
    shared: readonly string[],
    install: (host: Host) => Promise<void>,
  ) {
    this.name = basename(dir);
    this.address = address;
    this.#dir = dir;
    this.#shared = shared;
    this.#install = install;
  }

  /** Translates a path on the host into a path on this machine. */
  path(path: string): string {
    const disk = this.#disks.findIndex((point) => `${path}/`.startsWith(`${point}/`));
    if (disk < 0) return join(this.#dir, 'root', path);
    return join(this.#dir, `disk${disk}`, path.slice(this.#disks[disk].length));
  }

  /** If this directory exists at boot, it receives the host's changes to /usr, so packages can be installed. */
  get ownUsr(): string {
    return join(this.#dir, 'usr');
  }

  async write(path: string, content: string | Buffer, mode = 0o644): Promise<void> {
    await mkdir(dirname(this.path(path)), { recursive: true });
    await writeFile(this.path(path), content, { mode });
  }

  /** Adds a new disk, which belongs to root and has a lost+found. It is mounted from the next boot on. */
  async addDisk(mountPoint: string): Promise<void> {
    this.#disks.push(mountPoint);
    await mkdir(this.path(`${mountPoint}/lost+found`), { recursive: true });
  }

  /** Destroys the machine and its disks, and puts a new one with only the base system in its place. */
  async replace(): Promise<void> {
    await this.crash();
    await rm(this.#dir, { recursive: true, force: true });
    this.#disks.length = 0;
    await this.#install(this);
  }

  async boot(): Promise<void> {
    const share = (path: string) =>
      path === '/usr' && existsSync(this.ownUsr) ? `--overlay=/usr:${this.ownUsr}:/usr` : `--bind-ro=${path}`;
    const mounts = [
      ...this.#shared.map(share),
      ...this.#disks.map((point) => `--bind=${this.path(point)}:${point}`),
    ];
    // The console must be read, or systemd blocks as soon as its buffer is full.
    const nspawn = [
      ...[
        'systemd-nspawn',
        '--quiet',
        '--register=no',
        '--keep-unit',
        '--console=read-only',
        '--resolv-conf=off',
      ],
      ...[
        '--timezone=off',
        '--link-journal=no',
        `--machine=${this.#machine}`,
        `--directory=${this.path('/')}`,
      ],
      ...[...mounts, '--boot', 'systemd.unit=multi-user.target'],
    ];
    // systemd-nspawn takes over the control group that it starts in, and keeps state in /run.
    const enter = this.#cgroups().map((group) => `mkdir -p ${group}; echo $$ >${group}/cgroup.procs`);
    const script = [...enter, 'mount -t tmpfs none /run', 'exec "$@"'].join('; ');
    const log = join(this.#dir, 'console.log');
    const started = startServer(['unshare', '--mount', 'sh', '-ec', script, 'sh', ...nspawn], log);
    this.#nspawn = started;
    await until(`${this.name} to boot`, async () => hasExited(started) || (await this.#isUp()));
    if (hasExited(started)) throw new Error(`${this.name} did not boot: ${readFileSync(log, 'utf8')}`);
  }

  /** Kills every process at once. Unlike a power failure, this keeps the writes that were not synced. */
  async crash(): Promise<void> {
    await this.#end(() => process.kill(this.#init(), 'SIGKILL'));
  }

  async reboot(): Promise<void> {
    await this.#end((nspawn) => nspawn.kill('SIGTERM'));
    await this.boot();
  }

  /** Runs a script as root, as a shell on the host's console would. */
  async shell(script: string, shell = 'sh'): Promise<ShellResult> {
    const command = ['-t', String(this.#init()), '-a', shell, '-c', `cd /root; exec 2>&1\n${script}`];
    const env = { PATH: '/usr/local/bin:/usr/sbin:/usr/bin', HOME: '/root' };
    const child = spawn('nsenter', command, { env, stdio: ['ignore', 'pipe', 'ignore'] });
    const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'exit')]);
    return { code, output };
  }

  /** Like `shell`, but it throws if a command fails. */
  async run(script: string): Promise<string> {
    const { code, output } = await this.shell(`set -e\n${script}`);
    if (code !== 0) throw new Error(`${this.name}: ${script}\n${output}`);
    return output.trim();
  }

  async #isUp(): Promise<boolean> {
    // Until the container has its own root, a command would run on this machine.
    if (readFileSync(`/proc/${this.#init()}/comm`, 'utf8') !== 'systemd\n') return false;
    return (await this.shell('systemctl is-active --quiet ssh')).code === 0;
  }

  get #machine(): string {
    return `${basename(dirname(this.#dir))}-${this.name}`;
  }

  #init(): number {
    const pid = this.#nspawn?.pid;
    const init = Number(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'));
    if (!(init > 0)) throw new Error(`${this.name} is not running`);
    return init;
  }

  async #end(signal: (nspawn: ChildProcess) => void): Promise<void> {
    const nspawn = this.#nspawn;
    if (nspawn !== undefined && !hasExited(nspawn)) {
      signal(nspawn);
      await once(nspawn, 'exit');
    }
    for (const group of this.#cgroups()) await until(`the removal of ${group}`, () => removeGroup(group));
  }

  /** systemd uses the unified hierarchy, and on a hybrid system also one with its own name. */
  #cgroups(): string[] {
    const unified = /^\S+ (\S+) cgroup2 /m.exec(readFileSync('/proc/mounts', 'utf8'))?.[1];
    const roots = { '0:': unified, 'name=systemd': '/sys/fs/cgroup/systemd' };
    const own = readFileSync('/proc/self/cgroup', 'utf8').matchAll(/(^0:|name=systemd):(.*)$/gm);
    return [...own].map(([, hierarchy, path]) => join(roots[hierarchy], path, this.#machine));
  }
}

function removeGroup(directory: string): true {
  if (!existsSync(directory)) return true;
  for (const entry of readdirSync(directory, { withFileTypes: true }))
    if (entry.isDirectory()) removeGroup(join(directory, entry.name));
  rmdirSync(directory);
  return true;
}
