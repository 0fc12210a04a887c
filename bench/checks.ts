import { randomBytes } from 'node:crypto';
import { ADMIN_HOST } from '../test/support/distance/network.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { MIB } from './harness/dataPeers.ts';
import { requireEtcd } from './harness/etcdPeer.ts';
import { FarSite } from './harness/farSite.ts';
import { atMost, compare } from './harness/lines.ts';
import { single } from './harness/measure.ts';

const GOAL = { downloaded: { most: 1.1 }, objectsPerRequest: 16, fixedRequests: 40 };
const ENTRY_BYTES = 4_096;

/** Counts what the commands that read a whole repository ask of the bucket. */
export const checks: Benchmark = {
  name: 'checks',
  async run(setting) {
    await requireEtcd(setting);
    return { lines: [...(await measureDownloads(setting)), ...(await measureSeries(setting))] };
  },
};

async function measureDownloads(setting: Setting): Promise<Line[]> {
  setting.say('two restores');
  const site = await FarSite.up(setting, 1);
  await site.append(((setting.quick ? 2 : 32) * MIB) / ENTRY_BYTES, () => randomBytes(ENTRY_BYTES));
  for (let restores = 0; restores < 2; restores += 1) {
    await site.near('backup');
    await (await site.saveForTotalLoss())();
    await site.restore(ADMIN_HOST);
  }
  site.s3.takeCounts();
  await site.near('backups', 'verify');
  const [downloaded, stored] = [site.s3.takeCounts().downloadedBytes, site.s3.store.sizeBytes];
  await site.sandbox('down', '--delete');
  const what = '`backups verify` after two restores: downloaded';
  return [
    compare(what, single(downloaded / MIB, 'MiB'), ['stored', single(stored / MIB, 'MiB')], GOAL.downloaded),
  ];
}

async function measureSeries(setting: Setting): Promise<Line[]> {
  const segments = setting.quick ? 8 : 80;
  setting.say(`${segments} segments`);
  const site = await FarSite.up(setting, 1);
  for (let count = 0; count < segments; count += 1) {
    await site.append(2);
    await site.reconfigure();
  }
  await site.near('backup');
  const objects = site.s3.store.page('', '', Infinity).length;
  const limit = Math.floor(objects / GOAL.objectsPerRequest) + GOAL.fixedRequests;
  const measure = async (command: string, ...args: string[]): Promise<Line> => {
    const { traffic } = await site.far(ADMIN_HOST, ...command.split(' '), ...args);
    return atMost(
      `${objects} small objects, \`${command}\``,
      single(traffic.bucketInSeries, 'in series'),
      limit,
    );
  };
  const lines = [await measure('backups verify'), await measure('keys revoke', await site.rotateKey())];
  await site.sandbox('down', '--delete');
  return lines;
}
