import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { FarSite } from '../../../../bench/harness/farSite.ts';
import { HOME } from '../../../support/distance/network.ts';
import { describeWith } from '../../../support/programs.ts';

/** The longer the round trip, the less a busy machine raises the count of requests in series. */
const FAR = { serverMs: 80, bucketReadMs: 80, bucketWriteMs: 80 };

async function startSite(logs) {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-distance-'));
  // The bucket sets these.
  for (const name of ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY']) vi.stubEnv(name, process.env[name]);
  onTestFinished(() => vi.unstubAllEnvs());
  onTestFinished(() => rm(dir, { recursive: true, force: true }));
  return await FarSite.up({ dir, defer: (undo) => onTestFinished(undo) }, logs);
}

async function countInSeries(logs) {
  const site = await startSite(logs);
  const counts = {};
  for (const command of ['backup', 'restore-point create']) {
    await site.append(5);
    counts[command] = (await site.far(FAR, ...command.split(' '))).traffic.inSeries;
  }
  await (await site.saveForTotalLoss())();
  const { traffic } = await site.restore(FAR, '--append-first');
  await site.sandbox('down', '--delete');
  return { ...counts, restore: traffic.inSeries };
}

describeWith('etcd', 'over a network', () => {
  test('ten times the logs take less than twice the requests in series', async () => {
    const [few, many] = [await countInSeries(3), await countInSeries(30)];
    for (const [command, count] of Object.entries(many))
      expect(count, command).toBeLessThan(2 * few[command]);
  });

  test('the estimate of a restore allows for logs that compress differently', async () => {
    const site = await startSite(2);
    await site.append(512, (_, logId) => (logId === '1' ? Buffer.alloc(32_768) : randomBytes(4_096)));
    await site.near('restore-point', 'create');
    await (await site.saveForTotalLoss())();
    const { stdout } = await site.far(HOME, 'restore', '--to', 'latest', '--json');
    expect(JSON.parse(stdout).transferMs).toBeGreaterThan((500 * 3 * 512 * 4_096) / HOME.uplink);
  });

  test('a restore over 20 Mbit/s sends each copy once, and lists no folder again and again', async () => {
    const site = await startSite(4);
    await site.append(640, () => randomBytes(4_096));
    await site.near('restore-point', 'create');
    await (await site.saveForTotalLoss())();
    const { traffic, stdout } = await site.restore(HOME, '--json');
    const copies = 3 * 4 * 640 * 4_096;
    expect(traffic.bytesToServers).toBeLessThan(1.1 * copies);
    expect(traffic.mostRepeatedListing).toBeLessThanOrEqual(3);
    expect(JSON.parse(stdout).transferMs).toBeGreaterThan((500 * copies) / HOME.uplink);
  });
});
