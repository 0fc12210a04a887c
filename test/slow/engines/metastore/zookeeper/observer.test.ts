import { writeFile } from 'node:fs/promises';
import { afterAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import type { Assessment } from '../../../../../src/core/findings/assessment.ts';
import type { PlaceReport } from '../../../../../src/core/placement/members.ts';
import { CliSandbox } from '../../../../support/cli.ts';
import { describeWith } from '../../../../support/programs.ts';
import { ZooKeeper } from '../../../../support/zookeeper.ts';

describeWith('zookeeper', 'an ensemble of two participants and an observer', () => {
  let zookeeper: ZooKeeper;
  let sandbox: CliSandbox;
  afterAll(() => Promise.all([zookeeper?.stop(), sandbox?.down()]));

  test('is not said to survive the loss of a participant, as a MetaStore or as a store of loglets', async () => {
    zookeeper = await ZooKeeper.start({ members: 3, observer: 2 });
    sandbox = await CliSandbox.up('--servers', '3');
    const config = parse(await sandbox.text('vlog-dr.yaml'));
    const metaStore = { kind: 'zookeeper', url: zookeeper.url() };
    const ensemble = { id: 'zk', url: zookeeper.url() };
    await writeFile(sandbox.file('vlog-dr.yaml'), stringify({ ...config, metaStore }));
    await sandbox.must(0, 'rebuild-metastore', '--from-loglets', '--apply', '--yes');
    await writeFile(sandbox.file('vlog-dr.yaml'), stringify({ ...config, metaStore, zookeeper: ensemble }));
    await sandbox.must(0, 'admit', 'zk', '--apply', '--yes');

    const [participant, , observer] = zookeeper.members.map(({ port }) => `127.0.0.1:${port}`);
    const { findings } = await sandbox.json<Assessment>(3, 'assess');
    const said = (wanted: string) => findings.find(({ code }) => code === wanted)?.message;
    expect(said('METASTORE_DEGRADED')).toContain(`${observer} is an observer without a vote.`);
    expect(said('ENSEMBLE_DEGRADED')).toMatch(/2 of 3 members vote .* if one more member fails/);
    const placed = await sandbox.json<PlaceReport>(3, 'place', '--lose', `server=${participant}`);
    expect(placed.metaStore.quorum).toBe('lost');
  });

  test('needs a consent for a new ensemble, even with a copy of the observer', async () => {
    const { zookeeper: _, ...config } = parse(await sandbox.text('vlog-dr.yaml'));
    const url = zookeeper.url().replace(/,[^,/]+\//, '/');
    await writeFile(
      sandbox.file('vlog-dr.yaml'),
      stringify({ ...config, metaStore: { kind: 'zookeeper', url } }),
    );
    await zookeeper.kill(0, 1, 2);
    const { needs } = await sandbox.json(3, 'force-new-cluster', '--data-dir', zookeeper.dataDir(2));
    expect(needs).toContain('--set-aside server.3');
  });
});
