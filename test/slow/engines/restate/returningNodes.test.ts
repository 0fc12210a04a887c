import { readFile, rename, rm, writeFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Assessment } from '../../../../src/core/findings/assessment.ts';
import { freePorts } from '../../../../src/system/network.ts';
import { eventually, expectContinued, isDone, RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox;
beforeAll(async () => {
  sandbox = await RestateSandbox.up('builtin', '--logs', '2', '--repo', 'file:///REPO');
  await sandbox.until(sandbox.startLoad(), 20);
  await sandbox.stopLoad();
  await sandbox.settled();
});
afterAll(() => sandbox?.down());

async function assess(): Promise<Assessment> {
  return JSON.parse((await sandbox.cli.run(['assess', '--json'])).stdout);
}

test('a node that was started once without its volume returns with its own data and id', async () => {
  const { cli } = sandbox;
  const name = await sandbox.followerOnly();
  const id = (await sandbox.idsByName()).get(name);
  const [volume, unmounted] = [cli.file('data', name), cli.file('unmounted')];
  await sandbox.stop(name);
  await rename(volume, unmounted);
  await eventually(`a write without ${name}`, () => isDone(sandbox.cluster.registers.proveWritable()));
  // The node marks itself and exits, perhaps before the command has seen it listen.
  await cli.run(['sandbox', 'start', name]);
  const findMark = async () => (await assess()).findings.find(({ code }) => code === 'STORAGE_DATA_LOSS');
  await eventually(`the mark on ${name}`, async () => Boolean((await findMark())?.next));
  await cli.must(0, 'sandbox', 'kill', name);

  expect(`${(await findMark())?.next}`).toContain(`repair --rejoin ${name}`);
  const refused = await cli.must(4, 'repair', '--readmit', name, '--apply', '--yes');
  expect(refused.stderr.replace(/\s+/g, ' ')).toContain('does not hold the log-store');

  await rm(volume, { recursive: true });
  await rename(unmounted, volume);
  expect(`${(await findMark())?.next}`).toContain(`repair --readmit ${name}`);
  const readmit = ['repair', '--readmit', name];
  expect((await cli.must(3, ...readmit)).stdout).toContain(`--accept-unproven ${name} --apply`);
  const unconfirmed = await cli.json(4, ...readmit, '--apply', '--yes');
  expect(unconfirmed.error.code).toBe('E_CONSENT_MISSING');
  await cli.must(0, ...readmit, '--accept-unproven', name, '--apply', '--yes');
  const { logServers } = await assess();
  expect(logServers.find((server) => server.id === name)).toMatchObject({
    state: 'ok',
    node: { id: `N${id}`, storage: 'read-write' },
  });
});

test('nodes that all restart at new addresses are recognized, and a rebuild lets them find each other', async () => {
  const { cli, names } = sandbox;
  await sandbox.applied();
  await cli.must(0, 'backup', '--no-data');
  const truth = await sandbox.chains();
  await cli.must(0, 'sandbox', 'kill', ...names);
  const ports = await freePorts(names.length);
  const files = ['vlog-dr.yaml', 'sandbox.json', ...names.map((name) => `nodes/${name}.toml`)];
  for (const file of files.map((name) => cli.file(name))) {
    let text = await readFile(file, 'utf8');
    for (const [index, { port }] of sandbox.state.logServers.entries())
      text = text.replace(new RegExp(`(?<=:|: )${port}\\b`, 'g'), String(ports[index]));
    await writeFile(file, text);
  }
  await cli.must(0, 'sandbox', 'start', ...names);

  const { findings, logServers } = await assess();
  expect(logServers.map(({ id, state }) => [id, state])).toEqual(names.map((name) => [name, 'waiting']));
  expect(findings[0]).toMatchObject({ code: 'NODES_MOVED', servers: names });

  // A node may have sealed a log while the others were killed.
  const rebuild = ['rebuild-metastore', '--accept-unproven', 'cluster', '--apply', '--yes'];
  const rebuilt = await cli.json<{ results: object[] }>(3, ...rebuild);
  expect(rebuilt).toMatchObject({ missing: [], results: [{ writable: true }, { writable: true }] });
  // The first client knows only the old addresses.
  const moved = await RestateSandbox.open(cli);
  onTestFinished(() => moved.cluster.close());
  expectContinued(await moved.chains(), truth);
  await sandbox.check();
});
