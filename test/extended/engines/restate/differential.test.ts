import { expect, onTestFinished, test, vi } from 'vitest';
import { readChains } from '../../../../src/lab/sandbox/restate/settle.ts';
import { describeWith } from '../../../support/programs.ts';
import type { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import {
  type Description,
  describeApplication,
  type Ignored,
} from '../../../support/restate/differential/description.ts';
import { Library } from '../../../support/restate/differential/library.ts';
import { changeEverySetting, furnish, hasVqueues } from '../../../support/restate/differential/settings.ts';
import {
  awaitArchived,
  loseMetadata,
  REBUILD,
  upOneNode,
} from '../../../support/restate/differential/sites.ts';
import { type Site, upTwoSites } from '../../../support/restate/twoSites.ts';
import { eventually, expectContinued } from '../../../support/restate.ts';

/**
 * Compares everything that the admin API reports before and after each kind of recovery. It then changes every
 * kind of setting, and compares again across a backup and a restore of the recovered cluster.
 */

const APPLY = ['--apply', '--yes'];

/** The comparison of any other table would prove nothing if it were empty. */
const EMPTY_TABLES = {
  sys_inbox: 'The vqueues replace it.',
  sys_invocation_state: 'It lists running attempts, and the application is idle.',
  sys_user_limits: 'It counts running attempts, and the application is idle.',
};

async function describeIdle(library: Library, ignored?: Ignored): Promise<Description> {
  await library.expectRows("SELECT target FROM sys_invocation_status WHERE status = 'invoked'").toEqual([]);
  const description = await describeApplication(library.admin, ignored);
  const empty = Object.keys(description).filter((name) => description[name]?.length === 0);
  if (await hasVqueues(library)) expect(empty.filter((name) => !(name in EMPTY_TABLES))).toEqual([]);
  return description;
}

/** Nodes poll the metadata store, so they may take a moment to show a register. */
async function expectDescribed(library: Library, expected: Description, ignored?: Ignored): Promise<void> {
  await expect
    .poll(() => describeApplication(library.admin, ignored), { interval: 10_000 })
    .toEqual(expected);
}

/** The base precedes all later changes, so a restore must find those in the archive. */
async function startArchive(site: Site): Promise<DataFollowerProcess> {
  const archiver = site.archive();
  await awaitArchived(site);
  return archiver;
}

async function loseAndRestore(site: Site, archiver: DataFollowerProcess): Promise<void> {
  await awaitArchived(site);
  await archiver.stop('SIGKILL');
  await site.nodes('wipe');
  if (site.state.metaStore.kind === 'etcd') await site.cli.must(0, 'sandbox', 'lose-metastore');
  await site.nodes('start');
  await eventually(
    'the empty node',
    async () => (await site.cluster.observe())[0]?.answer.kind === 'answered',
  );
  await site.cli.must(0, 'restore', '--to', 'latest', ...APPLY);
}

interface Recovery {
  readonly afterReleases?: () => Promise<unknown>;
  readonly ignored?: Ignored;
  /** The site that serves afterwards, if it is another one. */
  readonly successor?: Site;
  run(): Promise<unknown>;
}

async function compareAcross(
  site: Site,
  { afterReleases, ignored, successor = site, run }: Recovery,
): Promise<void> {
  const library = await Library.start(site.state);
  const furnished = await furnish(library, afterReleases);
  const before = await describeIdle(library, ignored);
  await run();
  library.site = successor.state;
  await expectDescribed(library, before, ignored);

  // A cut is proven only if the archive has a message from each partition that precedes the base.
  await Promise.all([...'abcdefghijklmnop'].map((key) => library.call(`shelf/${key}/inquire`)));
  const archiver = await startArchive(successor);
  await changeEverySetting(furnished);
  const changed = await describeIdle(library);
  await loseAndRestore(successor, archiver);
  await expectDescribed(library, changed);
}

async function upWithStandby() {
  const sites = await upTwoSites(1);
  await sites.sandbox.finishJobs();
  sites.gate.isReadOnly = false;
  const archiver = sites.east.archive();
  await sites.west.follow().until('following');
  return { ...sites, archiver };
}

/** The JSON schemas of handlers, and the fields that Restate derives from them. */
const JSON_SCHEMAS: Ignored = Object.fromEntries(
  [
    'input_json_schema',
    'output_json_schema',
    'input_description',
    'output_description',
    'searchRequest',
    'searchResponse',
    'schema',
  ].map((field) => [field, 'Restate 1.8 keeps JSON schemas only in the metadata store, which is lost.']),
);

describeWith('s3', 'the admin API describes the application as before', () => {
  test.each(['default', 'compact'])('after a restore, with the %s encoding', async (encoding) => {
    onTestFinished(() => void vi.unstubAllEnvs());
    if (encoding === 'compact') vi.stubEnv('RESTATE_EXPERIMENTAL_ENABLE_SCHEMA_BILROST_ENCODING', 'true');
    const site = await upOneNode();
    const archiver = await startArchive(site);
    await compareAcross(site, { run: () => loseAndRestore(site, archiver) });
  });

  test('after a failover', async () => {
    const { east, west, archiver } = await upWithStandby();
    await compareAcross(east, {
      successor: west,
      async run() {
        await west.caughtUp();
        await Promise.all([archiver.stop('SIGKILL'), east.nodes('kill')]);
        await west.apply('promote');
      },
    });
  });

  test('after a switchover', async () => {
    const { east, west, archiver } = await upWithStandby();
    await compareAcross(east, {
      successor: west,
      async run() {
        await west.caughtUp();
        await west.apply('switchover', '--production', east.config);
        await Promise.all([archiver.stop('SIGKILL'), east.nodes('kill')]);
      },
    });
  });

  test('after a rebuild with a backup that lacks the latest changes', async () => {
    const site = await upOneNode();
    await compareAcross(site, {
      afterReleases: () => site.cli.must(0, 'backup', '--no-data'),
      async run() {
        const truth = await readChains(site.cluster);
        await loseMetadata(site);
        await site.cli.must(3, 'rebuild-metastore', '--accept-unproven', 'all', 'cluster', ...APPLY);
        expectContinued(await readChains(site.cluster), truth);
      },
    });
  });

  test('after a rebuild without a backup', async () => {
    const site = await upOneNode();
    await compareAcross(site, {
      ignored: JSON_SCHEMAS,
      async run() {
        const truth = await readChains(site.cluster);
        await loseMetadata(site);
        await site.cli.must(3, ...REBUILD);
        expectContinued(await readChains(site.cluster), truth);
      },
    });
  });

  test('after force-new-cluster', async () => {
    const site = await upOneNode('etcd');
    await compareAcross(site, {
      async run() {
        const truth = await readChains(site.cluster);
        await site.nodes('wipe', 'm2', 'm3');
        await site.cli.must(0, 'force-new-cluster', '--request-timeout', '20000', ...APPLY);
        expectContinued(await readChains(site.cluster), truth);
      },
    });
  });
});
