import { statSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFailed, onTestFinished } from 'vitest';
import type { CliResult } from '../cli.ts';
import { REMOTE_BIN } from '../remote/processes.ts';
import { parseSeeds } from '../seeds.ts';
import { copyByHand, FORCE, listFiles, loseMajority, run, runAndPaste, startWriter } from './disaster.ts';
import { type Host, until } from './host.ts';
import { Lab } from './lab.ts';
import type { Site } from './members.ts';
import { NativeCluster, type Product } from './nativeCluster.ts';

export type Recover = (cluster: NativeCluster, survivor: Host) => Promise<CliResult>;

/** `HOST_SEEDS=1-20` or `HOST_SEEDS=3,7` replaces the seeds that a test runs by default. */
export function chooseSeeds(...usual: number[]): number[] {
  return parseSeeds(process.env.HOST_SEEDS) ?? usual;
}

/** A sweep of seeds also checks that a plan whose decision is `apply` is not refused later. That takes a second process. */
export const withDriver: Recover = async (cluster) => {
  if (!process.env.HOST_SEEDS) return await run(cluster, FORCE);
  const file = join(cluster.lab.dir, 'plan.json');
  const { stdout } = await run(cluster, [...FORCE.filter((word) => word !== '--apply'), '--plan-out', file]);
  expect(JSON.parse(stdout), stdout).toMatchObject({ decision: 'apply' });
  return await run(cluster, ['apply', file, '--yes', '--json']);
};

export const withPastedCommands: Recover = async (cluster, survivor) => {
  await cluster.configure('printed');
  const { site, hosts } = cluster.members;
  const isEtcd = !['init script', 'own unit'].includes(site.settings);
  const servesSnapshot = isEtcd && site.survivor === 'runs';
  // A restarted etcd keeps logging elections, so its host would not recognise the copy. ZooKeeper would drop its data.
  if (!servesSnapshot) await survivor.run(`systemctl stop ${site.unit}`);
  const flags = servesSnapshot ? ['--set-aside', survivor.name] : await copyByHand(cluster, survivor);
  return await runAndPaste(cluster, hosts, [...FORCE, ...flags]);
};

/**
 * Kills the command at the `calls`-th ssh call after its plan, which may be in the middle of a step and
 * while other hosts are being changed. Then it resumes the run, or repeats the command.
 */
export function killedAfter(calls: number, then: 'resume' | 'repeat'): Recover {
  return async (cluster) => {
    const { dir, env } = cluster.lab;
    const script = `#!/bin/sh
      if grep -rqs force-new-cluster ${dir}/state/runs; then
        echo >>${dir}/calls; [ $(wc -l <${dir}/calls) -lt ${calls} ] || kill -9 $PPID
      fi
      exec ${REMOTE_BIN}/ssh "$@"`;
    await mkdir(join(dir, 'bin'));
    await writeFile(join(dir, 'bin/ssh'), script, { mode: 0o755 });
    const killed = await run(cluster, FORCE, { env: { PATH: `${dir}/bin:${env.PATH}` } });
    expect(killed.signal, killed.stderr).toBe('SIGKILL');
    const [{ runId }] = JSON.parse(await cluster.must('runs', 'list', '--json')).runs.filter(
      ({ command }) => command === 'force-new-cluster',
    );
    return await run(cluster, then === 'resume' ? ['runs', 'resume', runId, '--json'] : FORCE);
  };
}

/**
 * Destroys two of the MetaStore's three hosts while an application appends, and recovers. The recovery is
 * judged after a reboot of every host, by what the application and the MetaStore's other users find.
 */
export async function checkRecovery(product: Product, seed: number, recover: Recover, fixed?: Partial<Site>) {
  const lab = await Lab.create();
  onTestFinished(() => lab.destroy());
  const cluster = await NativeCluster.start(lab, product, seed, fixed);
  const { members } = cluster;
  const { hosts, site } = members;
  onTestFailed(() => console.log(`${product}, seed ${seed}:`, site));
  const writer = await startWriter(cluster);
  onTestFinished(() => writer.stop());
  const survivor = hosts[seed % hosts.length];
  await writer.progress();
  await cluster.must('reconfigure', '1', '--apply', '--yes');
  await members.put(survivor, '/other', `value ${seed}`);
  await writer.progress();

  await loseMajority(cluster, survivor);
  await until('the loss of the majority', async () => !(await members.serves(survivor)));
  const dirs = [site.dataDir, site.logDir ?? []].flat();
  const listInodes = async () => {
    const files = (await Promise.all(dirs.map((dir) => listFiles(survivor, dir)))).flat();
    // etcd deletes its own temporary files, and ZooKeeper rewrites its epochs if it joins a new leader.
    return files.filter((file) => !/(\.tmp|Epoch)$/.test(file)).map((file) => statSync(file).ino);
  };
  const oldFiles = await listInodes();
  const { code, stdout, stderr } = await recover(cluster, survivor);
  expect(code, stdout + stderr).toBe(0);
  const result = JSON.parse(stdout);
  for (const host of hosts) expect(await members.serves(host), host.name).toBe(true);
  expect(await listInodes()).toEqual(expect.arrayContaining(oldFiles));
  await writer.progress();
  await writer.stop();

  await Promise.all([...hosts, ...cluster.servers].map((host) => host.reboot()));
  await cluster.untilServing();
  await cluster.must('reconfigure', '1', '--apply', '--yes');
  const entries = (await cluster.must('log', 'read', '1')).match(/entry-\d+/g) ?? [];
  expect(writer.acknowledged.filter((entry) => !entries.includes(entry))).toEqual([]);
  for (const host of hosts) expect(await members.get(host, '/other')).toBe(`value ${seed}`);
  return result;
}
