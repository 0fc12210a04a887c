import { copyFile, readFile, writeFile } from 'node:fs/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { parse, stringify } from 'yaml';
import { openS3Repository } from '../../../../src/repository/backends/s3/s3.ts';
import { validated } from '../../../support/inProcess.ts';
import { describeWith } from '../../../support/programs.ts';
import { realClock } from '../../../support/realClock.ts';
import { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { replaceAllNodes, upWithSnapshots } from '../../../support/restate/newNodes.ts';
import { keepSnapshotsInS3 } from '../../../support/restate/partitionSnapshots.ts';
import { recordEffects } from '../../../support/restate/production.ts';
import { eventually, RestateSandbox } from '../../../support/restate.ts';
import { keysWith } from '../../../support/restateRecords.ts';
import { FaultProxy } from '../../../support/s3/faultProxy.ts';

const cleanUps: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
  vi.unstubAllEnvs();
});

interface Config {
  readonly cluster: { readonly fingerprint: string };
  readonly repository: { readonly endpoint: string };
  readonly partitionSnapshots: { readonly url: string };
}

async function readConfig({ cli }: RestateSandbox): Promise<Config> {
  return parse(await readFile(cli.file('vlog-dr.yaml'), 'utf8'));
}

async function changeConfig(sandbox: RestateSandbox, changes: object): Promise<void> {
  await writeFile(
    sandbox.cli.file('vlog-dr.yaml'),
    stringify({ ...(await readConfig(sandbox)), ...changes }),
  );
}

describeWith('s3', 'with the records archived in a bucket', () => {
  test('a moment is restored as a copy while the cluster runs, and with read-only keys after it is lost', async () => {
    const production = await upWithSnapshots({ inBucket: true, hasCache: true });
    cleanUps.push(() => production.down());
    const { cli, bank } = production;
    const { cluster, repository, partitionSnapshots } = await readConfig(production);
    // The follower has its own configuration, as it would on another machine.
    const followed = cli.file('follower.yaml');
    await copyFile(cli.file('vlog-dr.yaml'), followed);
    const follower = new DataFollowerProcess(followed);
    cleanUps.push(() => follower.stop('SIGKILL'));
    const listBackups = async () => JSON.parse((await cli.run(['backups', 'list', '--json'])).stdout);
    const isRestorable = async (at: number): Promise<boolean> => {
      await realClock.sleep(250);
      return (await listBackups()).archive?.restorable.at(-1)?.until >= at;
    };
    await eventually('the first restorable moment', () => isRestorable(0));
    const cache = await openS3Repository(`${partitionSnapshots.url}-cache`, partitionSnapshots);
    cleanUps.push(() => cache.close());
    await expect.poll(() => keysWith(cache, '.sst')).not.toEqual([]);
    const load = production.startLoad({ isPaced: false });
    await production.until(load, 20);
    await production.startJobs();
    const at = Date.now();
    await production.until(load, 10);
    await production.stopLoad();
    await eventually('the moment in the archive', () => isRestorable(at));
    const restore = [
      'restore',
      '--to',
      new Date(at).toISOString(),
      '--accept-unproven',
      'cluster',
      '--apply',
      '--yes',
      '--json',
    ];
    const gate = await FaultProxy.start(repository.endpoint, 1);
    cleanUps.push(() => gate.stop());
    gate.isReadOnly = true;
    const readOnly = { ...repository, endpoint: gate.endpoint };

    const url = await keepSnapshotsInS3();
    const staging = await RestateSandbox.up('builtin');
    cleanUps.push(() => staging.down());
    await replaceAllNodes(staging, ['copy']);
    const refuse = async (...flags: string[]): Promise<string> =>
      JSON.parse((await staging.cli.must(4, ...restore, ...flags)).stdout).error.message;
    await changeConfig(staging, { cluster, repository: readOnly, partitionSnapshots });
    expect(await refuse('--as-copy')).toContain('which is not a copy');
    await changeConfig(staging, { partitionSnapshots: { ...partitionSnapshots, url } });
    expect(await refuse()).toContain('is still running: a node answers');

    const [from, to] = [production, staging].map(
      ({ state }) => `http://127.0.0.1:${state.restate?.counters.port}`,
    );
    const mappings = ['', '/v2'].flatMap((path) => ['--map-deployment', `${from}${path}=${to}${path}`]);
    await cli.must(0, 'sandbox', 'kill', ...production.names);
    const effects = await recordEffects(production, async () => {
      const { stdout } = await staging.cli.must(0, ...restore, '--as-copy', ...mappings);
      expect(validated('restore', stdout)).toMatchObject({ at, configUpdated: false, backedUp: false });
      Object.assign(staging.bank.ledger, structuredClone(bank.ledger), { session: bank.ledger.session + 1 });
      await staging.check({ restorePoint: { at, until: Date.now() } });
    });
    expect([effects, gate.writes]).toEqual([{ deploymentConnections: 0, changedSnapshotKeys: [] }, 0]);
    // The configuration of the copy still names production.
    const { findings } = JSON.parse((await staging.cli.run(['assess', '--json'])).stdout);
    expect(findings.filter(({ severity }) => severity === 'critical')).toEqual([]);
    expect(findings.map(({ message }) => message).join()).toContain('are a staging copy of cluster');
    await staging.cli.must(0, 'sandbox', 'kill', 'copy');

    vi.stubEnv('RESTATE_WORKER__SNAPSHOTS__DESTINATION', partitionSnapshots.url);
    await replaceAllNodes(production, ['x1']);
    await changeConfig(production, { repository: readOnly });
    const until = Date.now();
    const restored = validated('restore', (await cli.must(0, ...restore)).stdout);
    expect(restored).toMatchObject({ at, configUpdated: true, backedUp: false });
    await production.check({ restorePoint: { at, until } });

    const listCodes = async (): Promise<string[]> =>
      JSON.parse((await cli.run(['assess', '--json'])).stdout).findings.map(({ code }) => code);
    expect(await listCodes()).toContain('ARCHIVE_MISSING');
    const { cluster: replacement } = await readConfig(production);
    await changeConfig(production, { cluster, repository });
    expect(await listCodes()).toEqual(['CLUSTER_REPLACED']);
    expect((await cli.must(3, 'empty-nodes', '--json')).stdout).toContain('was restored from this one');

    // The follower's first backup links the new cluster to the earlier moments.
    await changeConfig(production, { cluster: replacement });
    await copyFile(cli.file('vlog-dr.yaml'), followed);
    await eventually('the first moment of the new cluster', () => isRestorable(until));
    await follower.stop();
    await changeConfig(production, { partitionSnapshots: undefined, snapshotCache: undefined });
    const tested = await cli.must(
      0,
      'backups',
      'test-restore',
      '--point',
      new Date(at).toISOString(),
      '--json',
    );
    expect(JSON.parse(tested.stdout)).toMatchObject({ ok: true, at });
  });
});
