import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SCHEMA, WITHHELD_SCHEMA } from '../../../../src/core/restate/values.ts';
import { urlOf } from '../../../../src/lab/sandbox/layout.ts';
import { describeWith } from '../../../support/programs.ts';
import { realClock } from '../../../support/realClock.ts';
import { Library } from '../../../support/restate/differential/library.ts';
import { loseMetadata, upOneNode } from '../../../support/restate/differential/sites.ts';
import type { Site } from '../../../support/restate/twoSites.ts';
import { RestateSandbox } from '../../../support/restate.ts';

const APPLY = ['--apply', '--yes', '--json'];

async function upWithRelease(metaStore?: 'etcd') {
  const site = await upOneNode(metaStore);
  const library = await Library.start(site.state);
  await library.release('first');
  await library.leave('suspended', 'loan/waiting/run/send');
  return { site, library };
}

/** Calls the application throughout a recovery, and returns the releases that have answered. */
async function recoverUnderCalls(site: Site, library: Library, ...command: string[]) {
  const releases = new Set<string>();
  let isDone = false;
  const keepCalling = async () => {
    for (; !isDone; await realClock.sleep(50))
      await library.call('catalogue/release').then((name) => releases.add(name), String);
  };
  const recovery = site.cli.must(3, ...command, ...APPLY).finally(() => {
    isDone = true;
  });
  const [{ stdout }] = await Promise.all([recovery, keepCalling()]);
  const { services, needs } = JSON.parse(stdout);
  releases.add(await library.call('catalogue/release'));
  expect(await site.cluster.registers.get(WITHHELD_SCHEMA)).toBeUndefined();
  return { releases: [...releases], needs, deployments: services.find(({ key }) => key === SCHEMA).outcome };
}

describeWith('s3', 'during a recovery', () => {
  test('no call reaches the release of an old backup', async () => {
    const { site, library } = await upWithRelease();
    await site.cli.must(0, 'backup', '--no-data');
    await library.release('second');
    await loseMetadata(site);
    expect(await recoverUnderCalls(site, library, 'rebuild-metastore')).toEqual({
      releases: ['second'],
      needs: [],
      deployments: 'recovered',
    });
    await library.expectReturn('waiting', 'first');
  });

  test('no call reaches the release of an old etcd snapshot', async () => {
    const { site, library } = await upWithRelease('etcd');
    const { members } = site.state.metaStore;
    const snapshot = site.cli.file('old.db');
    await promisify(execFile)('etcdctl', [
      '--endpoints',
      urlOf(members[0].port),
      'snapshot',
      'save',
      snapshot,
    ]);
    await library.release('second');
    await site.nodes('kill');
    await site.cli.must(0, 'sandbox', 'wipe', ...members.map(({ id }) => id));
    await site.cli.must(0, 'sandbox', 'start', ...members.map(({ id }) => id));
    await site.nodes('start');
    const command = ['force-new-cluster', '--snapshot', snapshot, '--old-metastore-destroyed'];
    expect(await recoverUnderCalls(site, library, ...command)).toMatchObject({
      releases: ['second'],
      deployments: 'recovered',
    });
    await library.expectReturn('waiting', 'first');
  });

  test('the deployments of a current backup return without a consent', async () => {
    // The nodes must load the deployments promptly even if they poll the store as rarely as by default.
    vi.stubEnv('RESTATE_METADATA_UPDATE_INTERVAL', '10s');
    const { site, library } = await upWithRelease();
    await site.cli.must(0, 'backup', '--no-data');
    await loseMetadata(site);
    expect(await recoverUnderCalls(site, library, 'rebuild-metastore')).toEqual({
      releases: ['first'],
      needs: [],
      deployments: 'current',
    });
    await library.expectReturn('waiting', 'first');
  });
});

test('deployments stay withheld while no partition runs, and return with the next rebuild', async () => {
  const sandbox = await RestateSandbox.up('builtin', '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  const { cli, cluster } = sandbox;
  const rebuild = async (...flags: string[]) => {
    const { needs } = await cli.json(3, 'rebuild-metastore', ...flags);
    const consents = needs.flatMap((consent) => consent.split(' '));
    const { stdout } = await cli.must(3, 'rebuild-metastore', ...flags, ...consents, ...APPLY);
    return JSON.parse(stdout).services[0];
  };
  await sandbox.settled();
  await cli.must(0, 'backup', '--no-data');
  await cli.must(0, 'sandbox', 'kill', 'n1', 'n2', 'n3');
  await cli.must(0, 'sandbox', 'wipe', 'n2', 'n3');
  await cli.must(0, 'sandbox', 'start', 'n1');
  await sandbox.answers(1);
  expect(await rebuild()).toMatchObject({ outcome: 'unchecked', isWithheld: true });
  // The newest backup now has only the withheld register.
  await cli.must(0, 'backup', '--no-data');
  expect((await cli.json(3, 'assess')).next.command).toContain('--without-silent');
  expect(await rebuild('--without-silent')).toMatchObject({ outcome: 'current' });
  expect(await cluster.registers.get(WITHHELD_SCHEMA)).toBeUndefined();
  expect(await cluster.queryApplication('SELECT id FROM sys_deployment')).not.toEqual([]);
});
