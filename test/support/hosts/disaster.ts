import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdir, readdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../src/connect.ts';
import { BIN } from '../../../src/system/machine.ts';
import { type CliOptions, type CliResult, runCli } from '../cli.ts';
import { type Host, until } from './host.ts';
import type { NativeCluster } from './nativeCluster.ts';

export const FORCE = ['force-new-cluster', '--old-metastore-destroyed', '--apply', '--yes', '--json'];

export function run(
  { lab, configFile }: Pick<NativeCluster, 'lab' | 'configFile'>,
  args: readonly string[],
  options: CliOptions = {},
): Promise<CliResult> {
  return runCli([...args, '--config', configFile], { ...options, env: { ...lab.env, ...options.env } });
}

/** An application that stays connected to log 1, and appends until it is stopped. */
export async function startWriter({ configFile }: NativeCluster) {
  const client = await connect({ config: configFile });
  const log = client.log('1');
  const acknowledged: string[] = [];
  let isRunning = true;
  const done = (async () => {
    for (let n = 0; isRunning; n += 1) {
      await log.append(`entry-${n}`).then(
        () => acknowledged.push(`entry-${n}`),
        () => {},
      );
      await sleep(100);
    }
  })();
  return {
    acknowledged,
    async progress() {
      const before = acknowledged.length;
      await until('an append', () => acknowledged.length > before + 1);
    },
    async stop() {
      if (!isRunning) return;
      isRunning = false;
      await done;
      await client.close();
    },
  };
}

/** Destroys all hosts of the MetaStore but one, and replaces them as the site would. */
export async function loseMajority(cluster: NativeCluster, survivor: Host): Promise<void> {
  const { hosts, site } = cluster.members;
  const lost = hosts.filter((host) => host !== survivor);
  await Promise.all(lost.map((host) => host.replace()));
  await Promise.all(lost.map((host) => cluster.setUp(host, site.replacement)));
  // A replacement that was started finds that it is already a member, and gives up.
  if (site.replacement === 'started')
    for (const host of lost)
      await until(`${host.name} to give up`, async () => {
        const state = await host.run(`systemctl show --property=ActiveState --value ${site.unit}`);
        return state === 'failed';
      });
  if (site.survivor === 'is stopped')
    await survivor.run(`systemctl kill --signal=KILL ${site.unit}; systemctl stop ${site.unit}`);
  if (site.survivor !== 'crashes') return;
  await survivor.crash();
  await survivor.boot();
}

/** Copies a member's data to this machine, as the manual says. Returns the flags that name the copy. */
export async function copyByHand(
  { lab, members }: Pick<NativeCluster, 'lab' | 'members'>,
  host: Host,
): Promise<string[]> {
  const { dataDir, logDir, settings } = members.site;
  const copy = join(lab.dir, 'copy');
  await cp(host.path(dataDir), copy, { recursive: true });
  const isEtcd = settings !== 'init script' && settings !== 'own unit';
  if (logDir !== undefined)
    await cp(host.path(logDir), isEtcd ? join(copy, 'member/wal') : copy, { recursive: true });
  return ['--data-dir', copy];
}

/**
 * Runs a command as an operator who only obeys. Each block that it prints for a host is pasted into bash on
 * that host, after copying the files that the block names.
 */
export function runAndPaste(
  { lab, configFile }: Pick<NativeCluster, 'lab' | 'configFile'>,
  hosts: readonly Host[],
  args: readonly string[],
  paste: (host: Host, block: string) => Promise<void> = pasteBlock,
): Promise<CliResult> {
  return runWithOperator([...args, '--config', configFile], lab.env, (name, block) =>
    paste(hosts.find((host) => host.name === name) as Host, block),
  );
}

/** Runs a command, and passes each block that it prints for a host or a pod to `paste`. */
export async function runWithOperator(
  args: readonly string[],
  env: NodeJS.ProcessEnv,
  paste: (name: string, block: string) => Promise<unknown>,
): Promise<CliResult> {
  const child = spawn(process.execPath, [BIN, ...args], { env: { ...process.env, ...env } });
  let [stderr, seen, pasted] = ['', 0, Promise.resolve()];
  child.stderr.on('data', (chunk) => {
    stderr += chunk;
    const blocks = [...stderr.matchAll(/^· (?:On the host of|For pod) (\S+) .*\n((?: {4}.*\n)+)/gm)];
    for (const [, name, block] of blocks.slice(seen)) {
      pasted = pasted.then(() => paste(name, block));
      pasted.catch(() => child.kill('SIGKILL'));
    }
    seen = blocks.length;
  });
  const [stdout, [code, signal]] = await Promise.all([text(child.stdout), once(child, 'close')]);
  await pasted;
  return { code, signal, stdout, stderr };
}

/** The files on the operator's machine that a block asks to copy to the host. */
export function listCopies(block: string): string[] {
  return block.match(/(?<=^ *# {3})\/\S+$/gm) ?? [];
}

/** `flags` are added to the command of the block. */
export async function pasteBlock(host: Host, block: string, flags = ''): Promise<void> {
  await mkdir(host.path('/root'), { recursive: true });
  for (const file of listCopies(block)) await cp(file, host.path(`/root/${basename(file)}`));
  const { code, output } = await host.shell(`${block.trimEnd()} ${flags}`, 'bash');
  if (code !== 0) throw new Error(`The commands for ${host.name} failed:\n${block}\n${output}`);
}

/** The names of the files below a directory of a host. */
export async function listFiles(host: Host, dir: string): Promise<string[]> {
  const entries = await readdir(host.path(dir), { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
}
