import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { describeWith } from '../../../support/programs.ts';
import { StandbyFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { canIngest, ingest } from '../../../support/restate/ingestion.ts';
import { readItems, startShop } from '../../../support/restate/subscribedShop.ts';
import { eventually } from '../../../support/restate.ts';

const APPLY = ['--apply', '--yes'];
const items = (producer: string, count: number) =>
  Array.from({ length: count }, (_, offset) => `${producer} ${offset}`);

describeWith('s3', 'a restore', () => {
  test('finds a producer that only the snapshots show, and one that began later', async ({ skip }) => {
    onTestFinished(() => void vi.unstubAllEnvs());
    vi.stubEnv('RESTATE_WORKER__DURABILITY_MODE', 'balanced');
    const shop = await startShop({ hasSnapshots: true });
    skip(!(await canIngest(shop)));
    await ingest(shop, 'idle', 0, 2);
    await shop.must(0, 'restore-point', 'create');
    const fromSnapshots = await shop.json(3, 'restore', '--to', 'latest', '--from', 'repository');
    expect(fromSnapshots.producers).toEqual([{ id: expect.any(String), offset: '3' }]);

    await shop.follow();
    const moment = await shop.markMoment();
    await ingest(shop, 'late', 0, 1);
    await shop.awaitArchived();
    await shop.stopFollowing();
    await ingest(shop, 'idle', 3, 4);
    await shop.loseDisk();
    const restore = ['restore', '--to', moment, ...APPLY];
    expect((await shop.must(4, ...restore)).stderr).toContain('--producers-stopped');
    const { producers } = await shop.json(3, ...restore, '--producers-stopped');
    expect(producers.toSorted((a, b) => a.offset - b.offset)).toMatchObject([
      { topic: 'late', target: 'cart/add', offset: '0' },
      fromSnapshots.producers[0],
    ]);
    await ingest(shop, 'idle', 3, 5);
    await ingest(shop, 'late', 0, 2);
    expect(await readItems(shop)).toEqual([...items('idle', 6), ...items('late', 3)]);
  });
});

test('a failover needs its producers stopped, even without the repository', async ({ skip }) => {
  const shop = await startShop();
  skip(!(await canIngest(shop)));
  await shop.follow();
  const standby = await startShop({ standbyOf: shop });
  const follower = new StandbyFollowerProcess(standby.config);
  onTestFinished(async () => void (await follower.stop('SIGKILL')));
  await follower.until('following');
  await ingest(shop, 'orders', 0, 2);
  const sentAt = Date.now();
  await eventually(
    'the standby',
    async () => JSON.parse((await standby.run('standby', 'status', '--json')).stdout).at > sentAt,
  );
  await shop.stopFollowing();
  await ingest(shop, 'orders', 3, 4);
  await shop.crash();
  await follower.stop();

  const promote = ['standby', 'promote', '--production-fenced'];
  const repository = join(shop.dir, 'repository');
  await rename(join(repository, 'restate-records'), `${repository}.away`);
  expect((await standby.must(3, ...promote)).stdout).toMatch(/Any unlisted client.*--producers-stopped/s);
  await rename(`${repository}.away`, join(repository, 'restate-records'));
  await standby.must(4, ...promote, ...APPLY);
  const { stdout } = await standby.must(3, ...promote, '--producers-stopped', ...APPLY);
  expect(stdout).toContain('topic orders, to cart/add: offset 3');
  await ingest(standby, 'orders', 3, 5);
  expect(await readItems(standby)).toEqual(items('orders', 6));
});
