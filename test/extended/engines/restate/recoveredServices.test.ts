import { cp, stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { shellWords } from '../../../../src/core/commandLine.ts';
import { RULES, SCHEMA } from '../../../../src/core/restate/values.ts';
import { emptySchema, SERVICE_CODECS } from '../../../../src/engines/restate/format/schemaRegister.ts';
import { readChains } from '../../../../src/lab/sandbox/restate/settle.ts';
import { validated } from '../../../support/inProcess.ts';
import { describeWith } from '../../../support/programs.ts';
import { Library } from '../../../support/restate/differential/library.ts';
import { expectTwoAtOnce } from '../../../support/restate/differential/settings.ts';
import { loseMetadata, REBUILD, upOneNode } from '../../../support/restate/differential/sites.ts';
import type { Site } from '../../../support/restate/twoSites.ts';
import { eventually, expectContinued } from '../../../support/restate.ts';

const REMEDY = ['rebuild-metastore', '--apply', '--yes'];

async function upWithLoan() {
  const site = await upOneNode();
  const library = await Library.start(site.state);
  await library.release('first');
  await library.limit('desk', 1);
  await library.limit('other', 1);
  return { site, library, loan: await library.leave('suspended', 'loan/waiting/run/send') };
}

/** Trims the records with the deployments and rules, as Restate does some time after a snapshot. */
async function trimLogs({ cluster, state }: Site): Promise<void> {
  const address = `http://127.0.0.1:${state.logServers[0].port}`;
  for (const [logId, segments] of (await readChains(cluster)).logs) {
    const { base, logletId } = segments.at(-1);
    const last = (await cluster.findTail(logId)).lsn - 1n;
    await expect.poll(() => cluster.snapshotPartition(logId, last)).toBeUndefined();
    await eventually(`the trim of log ${logId}`, async () => {
      await cluster.trim(logId, last);
      return (await cluster.copies(address, [logletId]))[0].trimPoint > last - base;
    });
  }
}

/** Leaves the registers as a rebuild of release 0.5 did: empty, and below the partitions' versions. */
async function restartRegisters(site: Site): Promise<void> {
  const { registers } = site.cluster;
  for (const [key, contents] of [
    [SCHEMA, emptySchema(1)],
    [RULES, { version: 1n }],
  ] as const) {
    const value = { version: 1, bytes: SERVICE_CODECS[key].encode(contents) };
    await registers.compareAndSet(key, (await registers.get(key))?.version, value);
  }
  await site.nodes('kill');
  await site.nodes('start');
  await eventually(
    'the leaders',
    async () => (await site.cluster.replicas())?.filter(({ leads }) => leads).length === 3,
  );
}

/** Makes the node's directory inaccessible to vlog-dr, as if the node ran on another host. */
function hideDirectory(site: Site): Promise<void> {
  return site.configure({ nodes: undefined, localRunDir: undefined });
}

async function listServiceFindings(site: Site): Promise<string[]> {
  const { findings } = await site.ask('assess');
  return findings.map(({ code }) => code).filter((code) => code.startsWith('SERVICES_'));
}

async function rebuild({ cli }: Site, code: number, ...command: string[]) {
  return validated('rebuild-metastore', (await cli.must(code, ...command, '--json')).stdout);
}

/** Copies the directory of the running node, and runs the last command of the output. */
async function followAdvice(site: Site, output: string, dataDir: string) {
  const [, copy, command] = /Next: .* to \.\/(\S+) .* `vlog-dr (.+)`/.exec(output.replaceAll(/\s+/g, ' '));
  const filter = async (path: string) => !(await stat(path)).isSocket();
  await cp(resolve(site.cli.dir, dataDir), site.cli.file(copy), { recursive: true, filter });
  const result = await site.cli.run([...shellWords(command), '--yes', '--json'], { cwd: site.cli.dir });
  expect(result.code, result.stdout + result.stderr).toBe(3);
  return validated('rebuild-metastore', result.stdout);
}

const both = (outcome: string, detail: RegExp) =>
  [SCHEMA, RULES].map((key) => ({ key, outcome, detail: expect.stringMatching(detail) }));

describeWith('s3', 'the deployments and rules of the partitions', () => {
  test('are recovered from the directory of the node if the logs were trimmed', async () => {
    const { site, library } = await upWithLoan();
    await trimLogs(site);
    const truth = await readChains(site.cluster);
    await loseMetadata(site);
    expect(await rebuild(site, 3, ...REBUILD)).toMatchObject({
      services: both('recovered', /\/db$/),
      stuckInvocations: [],
    });
    expectContinued(await readChains(site.cluster), truth);
    await library.expectReturn('waiting', 'first');
  });

  test('stay in the partitions if no source has them, and are saved by the printed command', async () => {
    const { site, library } = await upWithLoan();
    await site.cli.must(0, 'backup', '--no-data');
    await library.release('second');
    await library.limit('desk', 2);
    await trimLogs(site);
    await loseMetadata(site);
    const { dataDir } = parse(await site.cli.text('vlog-dr.yaml')).nodes[0];
    await hideDirectory(site);
    await site.configure({ partitionSnapshots: undefined });
    const { stdout } = await site.cli.must(3, ...REMEDY);
    expect(stdout).toContain('NOT RECOVERED YET: the deployments');
    await expect(library.call('catalogue/release')).rejects.toThrow(/answered 404/);
    expect(await listServiceFindings(site)).toEqual(['SERVICES_MISSING']);
    expect(await followAdvice(site, stdout, dataDir)).toMatchObject({
      services: both('recovered', /node-copy/),
    });
    expect(await library.call('catalogue/release')).toBe('second');
    await library.expectReturn('waiting', 'first');
  });

  test('are not discarded while the snapshots are unreadable, and are then recovered from them', async () => {
    const { site, library } = await upWithLoan();
    await trimLogs(site);
    await restartRegisters(site);
    await hideDirectory(site);
    const { partitionSnapshots } = parse(await site.cli.text('vlog-dr.yaml'));
    await site.configure({
      partitionSnapshots: { ...partitionSnapshots, url: 's3://no-such-bucket/partitions' },
    });
    expect(await rebuild(site, 3, ...REMEDY)).toMatchObject({ services: both('unchecked', /bucket/) });
    await site.configure({ partitionSnapshots });
    expect(await listServiceFindings(site)).toEqual(['SERVICES_MISSING']);
    expect(await rebuild(site, 0, ...REMEDY)).toMatchObject({ services: both('recovered', /snapshot/) });
    await library.expectReturn('waiting', 'first');
  });

  test('are lost only with a consent if no source has them, and a waiting invocation survives the advice', async () => {
    const { site, library, loan } = await upWithLoan();
    await trimLogs(site);
    await restartRegisters(site);
    await hideDirectory(site);
    await site.configure({ partitionSnapshots: undefined });
    const refused = await site.cli.must(4, ...REMEDY, '--accept-loss', 'all');
    expect(refused.stderr).toContain('--from-data-dir node-copy --apply');
    expect(refused.stderr).toContain('--accept-loss deployments --accept-loss rules');
    expect(await rebuild(site, 3, ...REMEDY, '--accept-loss', 'deployments', 'rules')).toMatchObject({
      services: both('lost', /no log/),
      stuckInvocations: [{ command: `restate invocations resume ${loan} --deployment latest` }],
    });
    expect(await listServiceFindings(site)).toEqual(['SERVICES_NONE']);
    await library.release('again');
    await library.change('PATCH', `/invocations/${loan}/resume?deployment=latest`);
    await library.expectReturn('waiting', 'again');
  });

  test('are merged with the changes that the partitions have ignored', async () => {
    const { site, library } = await upWithLoan();
    await library.limit('third', 1);
    await restartRegisters(site);
    await library.release('again');
    await library.limit('desk', 2);
    await hideDirectory(site);
    expect(await listServiceFindings(site)).toEqual(['SERVICES_MISSING']);
    expect(await rebuild(site, 0, ...REMEDY)).toMatchObject({
      services: both('merged', /^log/),
      stuckInvocations: [],
    });
    expect(await library.call('catalogue/release')).toBe('again');
    await library.expectReturn('waiting', 'first');
    await library
      .expectRows('SELECT concurrency FROM sys_rules ORDER BY pattern')
      .toEqual([2, 1, 1].map((concurrency) => ({ concurrency })));
    await expectTwoAtOnce(library, 'desk');
    expect(await listServiceFindings(site)).toEqual([]);
    expect(await site.ask('rebuild-metastore')).toMatchObject({ decision: 'nothing to do' });
  });
});
