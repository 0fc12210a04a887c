import { copyFile } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { Lab } from '../../../support/hosts/lab.ts';
import { describeWith } from '../../../support/programs.ts';
import { buildPackage, prepareDebian } from '../../../support/site/debian.ts';

describeWith(['hosts', 'dpkg-deb'], 'the Debian package', () => {
  test('installs on a new host, and passes the drill as an ordinary user', async () => {
    const lab = await Lab.create();
    onTestFinished(() => lab.destroy());
    const [host] = await lab.add('server');
    await prepareDebian(host, [host]);
    await copyFile(await buildPackage(), host.path('/root/vlog-dr.deb'));
    await host.boot();
    await host.run('dpkg --install /root/vlog-dr.deb');

    await host.run("runuser --login ops -c '/usr/bin/vlog-dr drill run lost-metastore --json' > drill.json");

    const drill = JSON.parse(await host.run('cat drill.json'));
    expect(drill).toMatchObject({ ok: true, verdict: 'proven', lostEntries: 0 });
  });
});
