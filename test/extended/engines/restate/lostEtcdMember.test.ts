import { resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { skipWrites } from '../../../support/etcdSkippedWrites.ts';
import { assessSandbox, replaceLostMember } from '../../../support/lostMember.ts';
import { expectContinued, RestateSandbox } from '../../../support/restate.ts';
import {
  applyAsAdvised,
  compareStoppedMembers,
  openOtherApplication,
  PATIENTLY,
} from '../../../support/sharedEtcd.ts';

test("the playbook replaces one member of Restate's etcd, and rewrites no register", async () => {
  const sandbox = await RestateSandbox.up('etcd');
  onTestFinished(() => sandbox.down());
  const readVersion = async () => (await assessSandbox(sandbox.cli)).metaStore.registers?.nodes_config;
  const before = await readVersion();
  await replaceLostMember(sandbox.cli);
  expect(before).toBeGreaterThan(0);
  expect(await readVersion()).toBe(before);
  await sandbox.reconfigure(0);
});

test("names and replaces a member of Restate's etcd that has skipped writes", async () => {
  const sandbox = await RestateSandbox.up('etcd');
  onTestFinished(() => sandbox.down());
  const { cli } = sandbox;
  const [m1, m2] = parse(await cli.text('vlog-dr.yaml')).metaStore.members;
  const listFindings = async () =>
    (await assessSandbox(cli)).findings.filter(({ code }) => code.startsWith('METASTORE'));
  await cli.killMember(m1.name);
  await sandbox.reconfigure(0);
  await cli.must(0, 'reconfigure', '1', '--plan-out', cli.file('plan.json'));
  const truth = await sandbox.chains();
  await skipWrites(resolve(cli.dir, m1.dataDir), m2.clientUrl);
  await cli.must(0, 'sandbox', 'start', m1.name);
  const next = expect.stringContaining(`force-new-cluster --replace ${m1.name}`);
  await expect.poll(listFindings, { timeout: 60_000 }).toMatchObject([{ code: 'METASTORE_DIVERGED', next }]);
  expect((await cli.run(['doctor'])).stdout).toMatch(/FAILED +Metadata store/);
  for (const command of [['rebuild-metastore'], ['apply', cli.file('plan.json'), '--yes']])
    expect((await cli.must(4, ...command)).stderr).toContain('E_METASTORE_DIVERGED');
  // m1 is the first address, and would report an outdated version of the chains.
  const { stdout } = await cli.run(['force-new-cluster', '--replace', m1.name, '--json']);
  const chains = JSON.parse(stdout).registers.find(({ key }) => key === 'bifrost_config');
  expect(chains.action).not.toBe('write');
  await cli.must(0, 'force-new-cluster', '--replace', m1.name, '--apply', '--yes');
  expectContinued(await sandbox.chains(), truth);
  expect(await listFindings()).toEqual([]);
  await sandbox.reconfigure(0);
});

test("the advice of `assess` recovers Restate's etcd if its members differ and no majority agrees", async () => {
  const sandbox = await RestateSandbox.up('etcd');
  onTestFinished(() => sandbox.down());
  const { cli } = sandbox;
  const [m1, m2, m3] = parse(await cli.text('vlog-dr.yaml')).metaStore.members;
  const other = await openOtherApplication(cli);
  const load = sandbox.startLoad();
  await sandbox.until(load, 30);
  await other.flush(m1.name);
  await cli.killMember(m1.name);
  await other.put(m2.name, '/route', 'new');
  await sandbox.reconfigure(0);
  const truth = await sandbox.chains();
  await skipWrites(resolve(cli.dir, m1.dataDir), m2.clientUrl);
  await cli.must(0, 'sandbox', 'start', m1.name);
  await cli.must(0, 'sandbox', 'wipe', m3.name);
  const assess = async () => (await cli.run(['assess'])).stdout.replaceAll(/\s+/g, ' ');
  await expect.poll(assess, PATIENTLY).toContain('no majority');
  await applyAsAdvised(cli, await compareStoppedMembers(cli, await assess()));
  expectContinued(await sandbox.chains(), truth);
  expect(await other.get(m1.name, '/route')).toBe('new');
  await sandbox.reconfigureAll();
  await sandbox.until(load, 30);
  await sandbox.stopLoad();
  await sandbox.check();
});
