import { ADMIN_HOST, HOME } from '../test/support/distance/network.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { FarMachine, type FarRun } from './harness/farMachine.ts';
import { atLeast, compare } from './harness/lines.ts';
import { single } from './harness/measure.ts';
import { vlogDr } from './harness/programs.ts';
import { awaitState, fillPartitions, type Lab, markState, startLab, wipe } from './harness/restateLab.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = { growth: { most: 2 }, busyPercent: 80 };
const APPLY = ['--apply', '--yes'];
const FEW = 3;

/** Checks, restores and rebuilds a Restate node through a network with real latencies, with few and with many partitions. */
export const restateDistance: Benchmark = {
  name: 'restate-distance',
  async run(setting) {
    if (s3Missing().length > 0) return { lines: [], missing: s3Missing() };
    const partitions = setting.quick ? 4 : 24;
    const few = await withLab(setting, FEW, recover);
    const many = await withLab(setting, partitions, recover);
    const lines = [...many].flatMap(([command, run]) => {
      const toLine = (unit: string, read: (run: FarRun) => number, limit?: typeof GOAL.growth): Line =>
        compare(
          `${partitions} partitions, \`${command}\`${unit === 's' ? ': time' : ''}`,
          single(read(run), unit),
          [`${FEW} partitions`, single(read(few.get(command) as FarRun), unit)],
          limit,
        );
      return [
        toLine('in series', ({ traffic }) => traffic.inSeries, GOAL.growth),
        toLine('s', ({ ms }) => ms / 1_000),
      ];
    });
    const mebibytes = setting.quick ? 2 : 100;
    return { lines: [...lines, await withLab(setting, FEW, (...site) => restoreSlowly(mebibytes, ...site))] };
  },
};

async function withLab<T>(
  setting: Setting,
  partitions: number,
  measure: (lab: Lab, machine: FarMachine) => Promise<T>,
): Promise<T> {
  setting.say(`${partitions} partitions`);
  const s3 = await startS3(setting);
  const lab = await startLab(setting, s3, partitions);
  const ports = [lab.address, lab.admin, lab.ingress];
  const result = await measure(lab, await FarMachine.start(setting, s3.endpoint, ports));
  await lab.sandbox('down', '--delete');
  return result;
}

async function recover(lab: Lab, machine: FarMachine): Promise<Map<string, FarRun>> {
  const config = ['--config', lab.configFile];
  await markState(lab);
  await vlogDr(['restore-point', 'create', ...config]);
  const verified = await machine.run(ADMIN_HOST, ['backups', 'verify', ...config]);
  await lab.sandbox('lose-metastore');
  const consents = ['--old-metastore-destroyed', '--accept-unproven', 'all'];
  const rebuild = ['rebuild-metastore', '--from-loglets', ...consents, ...APPLY, ...config];
  // The ends of the logs are unproven, so the exit code is 3. The state shows whether the rebuild has worked.
  const rebuilt = await machine.run(ADMIN_HOST, rebuild, { mayFail: true });
  if (![0, 3].includes(rebuilt.code)) throw new Error(rebuilt.stderr);
  await awaitState(lab);
  await wipe(lab);
  const restored = await machine.run(ADMIN_HOST, ['restore', '--to', 'latest', ...APPLY, ...config]);
  await awaitState(lab);
  return new Map([
    ['backups verify', verified],
    ['rebuild-metastore', rebuilt],
    ['restore', restored],
  ]);
}

/** The point reuses the empty snapshots of the first one, so the restore sends all data as records. */
async function restoreSlowly(mebibytes: number, lab: Lab, machine: FarMachine): Promise<Line> {
  const config = ['--config', lab.configFile];
  await vlogDr(['restore-point', 'create', ...config]);
  await markState(lab);
  await fillPartitions(lab.ingress, mebibytes);
  await vlogDr(['restore-point', 'create', ...config]);
  await wipe(lab);
  const { traffic } = await machine.run(HOME, ['restore', '--to', 'latest', ...APPLY, ...config]);
  await awaitState(lab);
  const { bytes, ms } = traffic.copy;
  const busy = single((100 * bytes) / ((HOME.uplink * ms) / 1_000), '%');
  return atLeast(
    `${mebibytes} MiB of records over 20 Mbit/s, \`restore\`: the link is busy`,
    busy,
    GOAL.busyPercent,
  );
}
