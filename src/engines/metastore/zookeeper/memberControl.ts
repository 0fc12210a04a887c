import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { ZooKeeperMemberConfig } from '../../../config/zookeeperMetaStore.ts';
import { PortError } from '../../../core/errors.ts';
import { exists, makeDirectory, orMissing, replaceFile } from '../../../system/durableFile.ts';
import { readText } from '../../../system/input.ts';
import type { LocalProcesses } from '../../../system/localProcesses.ts';
import type { Wait } from '../../hosts/wait.ts';
import type { MemberHosts } from '../hosts/memberHosts.ts';
import { clearMember, type Run } from '../workDir.ts';
import { createVersionDir, listStateFiles, nameFallback, VERSION_DIR } from './dataDirectory.ts';
import { parseZooConfig, toNewData } from './onHost.ts';
import { findZooKeeper, javaArguments } from './server.ts';

/** The data directory with which every member of the run's new ensemble starts. */
export function seedDir({ dir }: Run): string {
  return join(dir, 'recovered');
}

/** Starts and stops members, on this machine or on their own hosts. */
export interface MemberControl {
  /** How to wait for `replace` to take effect. */
  patience(member: ZooKeeperMemberConfig): Pick<Wait, 'forMs' | 'diagnose' | 'advice'>;
  /** Whether the member's process is known to have exited. */
  hasEnded(member: ZooKeeperMemberConfig): Promise<boolean>;
  /**
   * Stops the member, moves its data aside, and starts it with the run's seed. Returns the old data's new
   * location, if it is known. It is idempotent within a run. A run that found a serving ensemble has no seed,
   * and the member then starts empty, which is safe only if a majority serves.
   */
  replace(member: ZooKeeperMemberConfig, run: Run, majorityServes: boolean): Promise<string | undefined>;
}

export class LocalControl implements MemberControl {
  readonly #processes: LocalProcesses;
  readonly #maxBufferBytes: number | undefined;

  constructor(processes: LocalProcesses, maxBufferBytes: number | undefined) {
    this.#processes = processes;
    this.#maxBufferBytes = maxBufferBytes;
  }

  patience({ name }: ZooKeeperMemberConfig): ReturnType<MemberControl['patience']> {
    return { forMs: 120_000, advice: `Its output is in ${this.#processes.output(name)}.` };
  }

  async hasEnded({ name }: ZooKeeperMemberConfig): Promise<boolean> {
    return (await this.#processes.state(name)) === 'gone';
  }

  async replace(
    member: ZooKeeperMemberConfig,
    run: Run,
    majorityServes: boolean,
  ): Promise<string | undefined> {
    const { name, dataDir, myid } = member;
    if (dataDir === undefined) throw new Error(`no data directory is configured for ${name}`);
    const current = join(dataDir, VERSION_DIR);
    const seed = seedDir(run);
    await Promise.all([makeDirectory(dataDir), makeDirectory(run.dir)]);
    const stop = () => this.#processes.stop(name);
    const old = await clearMember(run, { name, data: current, stop });
    const logDir = await findLocalLogDir(member);
    if (logDir !== undefined)
      await clearMember(run, { name: `${name}.log`, data: join(logDir, VERSION_DIR), stop });
    const startsEmpty = majorityServes && !(await exists(seed));
    if (!startsEmpty && !(await exists(current))) {
      const names = await readdir(join(seed, VERSION_DIR));
      const files = names.map((file) => ({ name: file, path: join(seed, VERSION_DIR, file) }));
      const fallbacks = (await listStateFiles(seed)).map((one) => ({ ...one, name: nameFallback(one) }));
      await createVersionDir(dataDir, [...files, ...fallbacks]);
    }
    // A power cut may have left the file of an earlier release empty.
    const idFile = join(dataDir, 'myid');
    if (!/^\s*\d+\s*$/.test((await readText(idFile).catch(orMissing)) ?? ''))
      await replaceFile(idFile, `${myid}\n`);
    if (await this.hasEnded(member)) await this.#start(member);
    return old;
  }

  async #start({ name, configFile = '' }: ZooKeeperMemberConfig): Promise<void> {
    const installed = await findZooKeeper();
    const args = javaArguments(installed, configFile, { maxBufferBytes: this.#maxBufferBytes });
    if (await this.#processes.start(name, installed.java, args)) return;
    throw new PortError('unavailable', {
      subject: `ZooKeeper ${name}`,
      message: `the process exited during startup. Its output is in ${this.#processes.output(name)}`,
    });
  }
}

/** Gives members on other machines the run's seed. */
export class RemoteControl implements MemberControl {
  readonly #hosts: MemberHosts;
  /** A member does not serve until a majority has been replaced, and must not be replaced again meanwhile. */
  readonly #replaced = new Set<string>();

  constructor(hosts: MemberHosts) {
    this.#hosts = hosts;
  }

  patience({ name }: ZooKeeperMemberConfig): ReturnType<MemberControl['patience']> {
    return this.#hosts.patience(name);
  }

  /** A stopped service proves nothing, because its host may have replaced one that still runs. */
  async hasEnded(): Promise<boolean> {
    return false;
  }

  async replace(
    member: ZooKeeperMemberConfig,
    run: Run,
    majorityServes: boolean,
  ): Promise<string | undefined> {
    if (this.#replaced.has(member.name)) return undefined;
    const [snapshot] = await listStateFiles(seedDir(run));
    if (snapshot === undefined && !majorityServes)
      throw new PortError('notFound', { subject: 'the new data', message: `not found in ${seedDir(run)}` });
    const movedTo = await this.#hosts.replace(member.name, toNewData(member, snapshot), run);
    this.#replaced.add(member.name);
    return movedTo;
  }
}

/** The separate directory of the transaction logs of a member on this machine, if it has one. */
export async function findLocalLogDir(member: ZooKeeperMemberConfig): Promise<string | undefined> {
  const text = await readText(member.configFile ?? '').catch(() => '');
  const logDir = member.dataLogDir ?? parseZooConfig(text).get('dataLogDir');
  return logDir === member.dataDir ? undefined : logDir;
}
