import type { ChildProcess } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, rmdir, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { scriptText } from '../../../src/core/commandLine.ts';
import { eventually } from '../restate.ts';
import { freePort, hasExited, output, REMOTE_BIN, startServer, stopServer, succeeds } from './processes.ts';

/** The only host that the generated ssh configuration knows, besides `LOST_HOST`. */
export const HOST = 'test-host';
/** A host on whose port nothing listens. */
export const LOST_HOST = 'lost-host';

/**
 * A machine that is reached over ssh: a real sshd on loopback with its own keys, and a real `systemd --user`.
 * They share a private mount namespace with their own /run and /mnt, so the paths below /mnt do not exist for
 * the code under test.
 */
export class SshHost {
  readonly dir: string;
  readonly configFile: string;
  readonly #servers: ChildProcess[] = [];
  #cgroup: string | undefined;

  private constructor(dir: string) {
    this.dir = dir;
    this.configFile = join(dir, 'ssh_config');
  }

  static async start(): Promise<SshHost> {
    const host = new SshHost(await mkdtemp(join(tmpdir(), 'vlog-dr-ssh-')));
    try {
      await host.#startSshd(await host.#startSystemd());
    } catch (error) {
      const log = await readFile(join(host.dir, 'log'), 'utf8').catch(() => '');
      await host.stop();
      throw new Error(`The host did not start:\n${log}`, { cause: error });
    }
    return host;
  }

  run(...words: string[]): Promise<string> {
    return output(join(REMOTE_BIN, 'ssh'), ['-F', this.configFile, HOST, scriptText(words)]);
  }

  /** Installs a unit that is restarted whenever it exits, as production units are. */
  async addUnit(name: string, command: readonly string[]): Promise<void> {
    const unit =
      '[Unit]\nDefaultDependencies=no\n[Service]\nExecStart=' +
      `${scriptText(command)}\nRestart=always\nRestartSec=100ms\nTimeoutStopSec=20\nStandardOutput=append:` +
      `${join(this.dir, 'log')}\n`;
    await writeFile(join(this.dir, 'units', `${name}.service`), unit);
  }

  systemctl(...args: string[]): Promise<string> {
    return this.run('systemctl', '--user', ...args);
  }

  async stop(): Promise<void> {
    for (const server of this.#servers) await stopServer(server);
    if (this.#cgroup !== undefined) await removeCgroup(this.#cgroup);
    await rm(this.dir, { recursive: true, force: true });
  }

  /** systemd takes over the cgroup that it starts in, so it gets a new one, and sees no other. */
  async #startSystemd(): Promise<ChildProcess> {
    const root = /^\S+ (\S+) cgroup2 /m.exec(await readFile('/proc/mounts', 'utf8'))?.[1];
    if (root === undefined) throw new Error('systemd needs a mounted cgroup2 file system');
    this.#cgroup = join(root, basename(this.dir));
    await mkdir(this.#cgroup);
    await mkdir(join(this.dir, 'units'));
    await writeFile(join(this.dir, 'units/default.target'), '[Unit]\nDefaultDependencies=no\n');
    // sshd needs an unprivileged user and /var/empty, which this machine may not have.
    const users = `root:x:0:0::${this.dir}:/bin/bash\nsshd:x:65534:65534::/var/empty:/bin/false\n`;
    await writeFile(join(this.dir, 'passwd'), users);
    // The checkout has the programs that the units run, and is mounted again in case it is below /var or /mnt.
    const inside = `mount -t tmpfs none /run; mount -t tmpfs none /mnt; mount -t cgroup2 none /sys/fs/cgroup
      mount --bind "$HOME/passwd" /etc/passwd; mount -t tmpfs -o mode=755 none /var
      mkdir -p "$PWD"; mount --no-canonicalize --rbind . "$PWD"
      mkdir -p /var/empty /run/systemd/system /run/user/0; exec /lib/systemd/systemd --user`;
    const outside = 'echo $$ > "$1/cgroup.procs"; exec unshare --cgroup --mount sh -ec "$2"';
    const env = {
      ...process.env,
      HOME: this.dir,
      XDG_RUNTIME_DIR: '/run/user/0',
      SYSTEMD_UNIT_PATH: join(this.dir, 'units'),
      SYSTEMD_LOG_TARGET: 'console',
    };
    const systemd = startServer(
      ['sh', '-ec', outside, 'sh', this.#cgroup, inside],
      join(this.dir, 'log'),
      env,
    );
    this.#servers.push(systemd);
    await eventually('systemd', () => {
      if (hasExited(systemd)) throw new Error('systemd has exited');
      return existsSync(`/proc/${systemd.pid}/root/run/user/0/systemd/private`);
    });
    return systemd;
  }

  async #startSshd(systemd: ChildProcess): Promise<void> {
    const file = (name: string) => join(this.dir, name);
    const [port, closedPort] = [await freePort(), await freePort()];
    for (const key of ['host_key', 'user_key', 'unknown_key'])
      await output(join(REMOTE_BIN, 'ssh-keygen'), ['-q', '-t', 'ed25519', '-N', '', '-f', file(key)]);
    await writeFile(
      file('known_hosts'),
      `[127.0.0.1]:${port} ${await readFile(file('host_key.pub'), 'utf8')}`,
    );
    await writeFile(
      file('sshd_config'),
      `ListenAddress 127.0.0.1:${port}
HostKey ${file('host_key')}
AuthorizedKeysFile ${file('user_key.pub')}
AuthenticationMethods publickey
StrictModes no
PidFile none
PerSourcePenalties no
SetEnv XDG_RUNTIME_DIR=/run/user/0
`,
    );
    await writeFile(
      this.configFile,
      `Host ${LOST_HOST}
  Port ${closedPort}
Host ${HOST}
  IdentityFile ${file('user_key')}
Host *
  HostName 127.0.0.1
  Port ${port}
  IdentityFile ${file('unknown_key')}
  IdentitiesOnly yes
  IdentityAgent none
  UserKnownHostsFile ${file('known_hosts')}
  GlobalKnownHostsFile /dev/null
`,
    );
    // Start-up files that print something are common, and must not confuse the driver.
    await writeFile(
      file('.bashrc'),
      '[ "$BASH_EXECUTION_STRING" != sh ] || echo "Welcome. ActiveState=inactive"\n',
    );
    const sshd = [join(REMOTE_BIN, 'sshd'), '-D', '-e', '-f', file('sshd_config')];
    const server = startServer(['nsenter', '--mount', `--target=${systemd.pid}`, ...sshd], file('log'));
    this.#servers.unshift(server);
    await eventually('sshd', () => {
      if (hasExited(server)) throw new Error('sshd has exited');
      return succeeds(this.run('true'));
    });
  }
}

/** Kills the processes of the units that are still in the test's cgroup, and removes it. */
async function removeCgroup(directory: string): Promise<void> {
  for (const entry of await readdir(directory, { withFileTypes: true }))
    if (entry.isDirectory()) await removeCgroup(join(directory, entry.name));
  const pids = (await readFile(join(directory, 'cgroup.procs'), 'utf8')).match(/^[1-9]\d*$/gm) ?? [];
  for (const pid of pids) await succeeds((async () => process.kill(Number(pid), 'SIGKILL'))());
  await eventually(`the removal of ${directory}`, () => succeeds(rmdir(directory)));
}
