import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { replaceFile } from '../../../../src/system/durableFile.ts';
import { Disk } from '../../../support/power/disk.ts';
import { expectRecovered, RECOVERIES } from '../../../support/power/recoveries.ts';
import { PoweredSite } from '../../../support/power/site.ts';
import { describeWith } from '../../../support/programs.ts';
import { takeTurns } from '../../../support/rotation.ts';

let site: PoweredSite | undefined;
afterEach(async () => {
  await site?.down();
  site = undefined;
});

const hasTurn = takeTurns('power cuts', 2 + RECOVERIES.length);

describeWith(['tmpfs', 'mkfs.ext4', 'etcd', 'etcdctl', 'zookeeper'], 'a power cut', () => {
  test('loses a file that was not flushed, and keeps one that was', async ({ onTestFinished }) => {
    const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-test-'));
    await mkdir(join(dir, 'disk'));
    const disk = await Disk.create(join(dir, 'image'), join(dir, 'disk'));
    onTestFinished(() => disk.remove().then(() => rm(dir, { recursive: true })));
    await replaceFile(join(disk.dir, 'flushed'), 'kept');
    await writeFile(join(disk.dir, 'unflushed'), 'kept');
    await disk.photograph();
    await disk.revert();
    expect(await readFile(join(disk.dir, 'flushed'), 'utf8')).toBe('kept');
    expect(await readFile(join(disk.dir, 'unflushed'), 'utf8').catch(() => '')).not.toBe('kept');
  });

  test.runIf(hasTurn())('under load loses no acknowledged entry, and after a backup no object', async () => {
    site = await PoweredSite.up('--metastore', 'file');
    for (const acknowledged of [200, 600, 1_000]) {
      await site.sandbox.startLoad('1').acknowledged(acknowledged);
      await site.cutAndBoot();
      await site.must('reconfigure 1 --apply --yes');
      await site.expectAcknowledged();
    }
    await site.must('backup');
    await site.cutAndBoot();
    await site.must('backups verify');
  });

  test.runIf(hasTurn())('after a seal leaves the loglet sealed', async () => {
    site = await PoweredSite.up('--metastore', 'file');
    await site.append(40);
    await site.must('seal 1 --apply --yes');
    await site.cutAndBoot();
    const { logs } = JSON.parse(await site.must('assess --json', [3]));
    expect(logs[0].segments.at(-1)).toMatchObject({ state: 'sealed' });
    await site.must('reconfigure 1 --apply --yes');
    await site.expectAcknowledged();
  });

  for (const recovery of RECOVERIES)
    test.runIf(hasTurn())(`after ${recovery.name} undoes nothing`, async () => {
      site = await PoweredSite.up(...recovery.flags);
      await site.append(40);
      await recovery.cause(site);
      await site.must(recovery.command);
      await site.cutAndBoot();
      await expectRecovered(site, recovery);
    });
});
