import { cp, rename } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { CliSandbox } from '../../../../support/cli.ts';
import { skipWrites } from '../../../../support/etcdSkippedWrites.ts';
import { assessSandbox } from '../../../../support/lostMember.ts';
import { describeWith } from '../../../../support/programs.ts';
import {
  applyAsAdvised,
  compareStoppedMembers,
  openOtherApplication,
  PATIENTLY,
} from '../../../../support/sharedEtcd.ts';

const MEMBERS = ['m1', 'm2', 'm3'];
const APPLY = ['--apply', '--yes'];

async function startSite() {
  const sandbox = await CliSandbox.up('--servers', '3', '--metastore', 'etcd');
  onTestFinished(() => sandbox.down());
  const other = await openOtherApplication(sandbox);
  await other.put('m1', '/route', 'old');
  await other.put('m1', '/owner', 'old');
  await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '20');
  for (const name of MEMBERS) await other.flush(name);
  return { sandbox, other };
}

/** The member `name` misses a reconfiguration and a write of the other application. */
async function diverge({ sandbox, other }, name: string) {
  const { members } = parse(await sandbox.text('vlog-dr.yaml')).metaStore;
  const peer = members.find((member) => member.name !== name);
  await sandbox.killMember(name);
  await other.put(peer.name, '/route', 'new');
  await sandbox.must(0, 'reconfigure', '1', ...APPLY);
  await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '20');
  await other.flush(peer.name);
  await skipWrites(sandbox.file('metastore', name), peer.clientUrl);
  await sandbox.must(0, 'sandbox', 'start', name);
}

async function expectRecovered({ sandbox, other }) {
  for (const name of MEMBERS) expect(await other.get(name, '/route')).toBe('new');
  await sandbox.must(0, 'reconfigure', '1', ...APPLY);
  await sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
}

describeWith(['etcd', 'etcdctl'], 'etcd members with different data', () => {
  test('are recovered by the advice of `assess` if no majority agrees', async () => {
    const site = await startSite();
    const { sandbox } = site;
    await diverge(site, 'm1');
    await sandbox.must(0, 'sandbox', 'wipe', 'm3');
    const findDiverged = async () => (await assessSandbox(sandbox)).findings[0]?.message;
    await expect.poll(findDiverged, PATIENTLY).toContain('no majority');
    const { stdout } = await sandbox.must(3, 'assess');
    await applyAsAdvised(sandbox, await compareStoppedMembers(sandbox, stdout));
    await expectRecovered(site);
  }, 300_000);

  test('are recovered by the hint of `--replace` if the majority has missed the writes', async () => {
    const site = await startSite();
    const { sandbox, other } = site;
    await diverge(site, 'm2');
    await other.flush('m2');
    await sandbox.must(0, 'sandbox', 'kill', 'm2', 'm3');
    const database = (name: string) => sandbox.file('metastore', name, 'member', 'snap', 'db');
    await cp(database('m2'), database('m3'));
    await sandbox.must(0, 'sandbox', 'start', 'm2', 'm3');
    const advise = async () => String((await assessSandbox(sandbox)).next?.command);
    await expect.poll(advise, PATIENTLY).toContain('force-new-cluster --replace m1');
    const { stderr } = await sandbox.must(5, 'force-new-cluster', '--replace', 'm1', ...APPLY);
    expect(stderr).toContain('the others may be the ones that have missed writes');
    // m1 is killed before it has recorded its promotion, so etcd cannot start from its directory.
    const refused = await compareStoppedMembers(sandbox, stderr);
    expect(refused).toContain('name the others with --replace');
    expect(refused).toContain('Requires: --set-aside m1');
    await applyAsAdvised(sandbox, await compareStoppedMembers(sandbox, stderr, '--replace', 'm2,m3'));
    await expectRecovered(site);
  }, 300_000);

  test.each([
    ['a newer value', (other) => other.put('m2', '/route', 'new'), ['--set-aside m2', '--set-aside m3']],
    ['a deletion', (other) => other.delete('m2', '/route'), ['--set-aside m2', '--set-aside m3']],
    ['no further write', async () => {}, []],
  ])(
    'need a consent only for what would be lost: old members return with %s',
    async (_, write, needs) => {
      const { sandbox, other } = await startSite();
      await sandbox.killMember('m1');
      await write(other);
      for (const name of ['m2', 'm3']) await other.flush(name);
      await sandbox.must(0, 'sandbox', 'kill', 'm2', 'm3');
      for (const name of ['m2', 'm3']) await rename(sandbox.file('metastore', name), sandbox.file(name));
      await sandbox.must(0, 'force-new-cluster', '--grow-to', '1', ...APPLY);
      expect(await other.get('m1', '/route')).toBe('old');

      for (const name of ['m2', 'm3']) await rename(sandbox.file(name), sandbox.file('metastore', name));
      const { stdout } = await sandbox.run(['force-new-cluster', '--grow-to', '3', '--json']);
      expect(JSON.parse(stdout).needs).toEqual(needs);
      await sandbox.must(needs.length === 0 ? 0 : 4, 'force-new-cluster', '--grow-to', '3', ...APPLY);
    },
    300_000,
  );
});
