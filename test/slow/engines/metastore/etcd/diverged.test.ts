import { resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { logId } from '../../../../../src/core/ids.ts';
import { haveDiverged } from '../../../../../src/engines/metastore/compareSurvivors.ts';
import {
  databaseFile,
  readWriteHistory,
} from '../../../../../src/engines/metastore/etcd/private/database.ts';
import type { MetaStoreHealth } from '../../../../../src/log/metaStore.ts';
import { EtcdRegisterStore } from '../../../../../src/log/metastore/etcd/etcdRegisterStore.ts';
import { aChain } from '../../../../support/chains.ts';
import { CliSandbox } from '../../../../support/cli.ts';
import { base64, Etcd } from '../../../../support/etcd.ts';
import { skipWrites } from '../../../../support/etcdSkippedWrites.ts';
import { assessSandbox } from '../../../../support/lostMember.ts';
import { describeWith } from '../../../../support/programs.ts';

const COMPARING = { comparesMembers: true };
const PATIENTLY = { timeout: 60_000, interval: 200 };

const listDiffering = ({ members }: Pick<MetaStoreHealth, 'members'>) =>
  members.flatMap(({ id, differsFrom }) => (differsFrom ? `${id} from ${differsFrom}` : []));

describeWith(['etcd', 'etcdctl'], 'an etcd member that has skipped writes', () => {
  test('is named to both engines, and to a user who may read only the prefix', async () => {
    const etcd = await Etcd.start();
    const registers = new EtcdRegisterStore({ endpoints: etcd.endpoints, requestTimeoutMs: 5_000 });
    onTestFinished(() => registers.close().then(() => etcd.stop()));
    const store = etcd.store({ prefix: '/dr' });
    await store.proveWritable(logId('1'));
    await etcd.call('/v3/kv/compaction', { revision: '2', physical: true });
    expect(listDiffering(await store.health(COMPARING))).toEqual([]);

    // A defragmentation writes the member's database to its disk.
    await etcd.call('/v3/maintenance/defragment', {}, etcd.endpointOf('m3'));
    await etcd.kill('m3');
    const create = () => store.compareAndSet(logId('1'), undefined, aChain()).catch(() => undefined);
    await expect.poll(create, PATIENTLY).toBeDefined();
    await skipWrites(etcd.dataDirOf('m3'), etcd.endpointOf('m1'));
    await etcd.begin('m3');
    expect(listDiffering(await registers.health(COMPARING))).toEqual(['m3 from majority']);

    const user = { name: 'dr', password: 'a secret' };
    const perm = { permType: 'READ', key: base64('/dr/'), range_end: base64('/dr0') };
    for (const { name, password } of [user, { name: 'root', password: 'root' }]) {
      await etcd.call('/v3/auth/user/add', { name, password });
      await etcd.call('/v3/auth/role/add', { name });
      await etcd.call('/v3/auth/user/grant', { user: name, role: name });
    }
    await etcd.call('/v3/auth/role/grant', { name: 'dr', perm });
    await etcd.call('/v3/auth/enable', {});
    const limited = etcd.store({ prefix: '/dr', user });
    const compare = async () => listDiffering(await limited.health(COMPARING));
    await expect.poll(compare, PATIENTLY).toEqual(['m3 from majority']);
    await etcd.kill('m2');
    await expect.poll(compare, PATIENTLY).toEqual(['m1 from others', 'm3 from others']);
  }, 180_000);

  test('has a history that differs from the others, unlike a member that only lags', async () => {
    const etcd = await Etcd.start();
    onTestFinished(() => etcd.stop());
    // If the killed member was the leader, etcd answers with an error until it has elected another.
    const call = (path: string, key: string, name: string) =>
      expect
        .poll(() => etcd.call(path, { key: base64(key) }, etcd.endpointOf(name)), PATIENTLY)
        .toHaveProperty('header');
    const put = (key: string) => call('/v3/kv/put', key, 'm1');
    const stop = async (name: string) => {
      // This read waits for the member to catch up, and the defragmentation writes its database to its disk.
      await call('/v3/kv/range', '/a', name);
      await etcd.call('/v3/maintenance/defragment', {}, etcd.endpointOf(name));
      await etcd.kill(name);
      return await readWriteHistory(databaseFile(etcd.dataDirOf(name)));
    };
    await put('/a');
    const lagging = await stop('m3');
    await put('/skipped');
    await skipWrites(etcd.dataDirOf('m3'), etcd.endpointOf('m1'));
    await etcd.begin('m3');
    await put('/b');
    const diverged = await stop('m3');
    const correct = await stop('m1');
    expect([haveDiverged(correct, lagging), haveDiverged(correct, diverged)]).toEqual([false, true]);
  }, 180_000);

  test('is replaced by the command that `assess` proposes, but only while a majority agrees', async () => {
    const sandbox = await CliSandbox.up('--servers', '3', '--metastore', 'etcd');
    onTestFinished(() => sandbox.down());
    const [m1, m2, m3] = parse(await sandbox.text('vlog-dr.yaml')).metaStore.members;
    const assess = () => assessSandbox(sandbox);
    const listCodes = async () =>
      (await assess()).findings.map(({ code }) => code).filter((code) => code.startsWith('METASTORE'));
    await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '20');
    await sandbox.killMember(m1.name);
    await expect.poll(listCodes, PATIENTLY).toEqual(['METASTORE_DEGRADED']);
    await sandbox.must(0, 'reconfigure', '1', '--apply', '--yes');
    await sandbox.must(0, 'reconfigure', '1', '--plan-out', sandbox.file('plan.json'));
    await skipWrites(resolve(sandbox.dir, m1.dataDir), m2.clientUrl);
    await sandbox.must(0, 'sandbox', 'start', m1.name);
    await expect.poll(listCodes, PATIENTLY).toEqual(['METASTORE_DIVERGED']);

    const outdated = await sandbox.must(4, 'log', 'read', '1', '--state-dir', sandbox.file('new client'));
    expect(outdated.stderr).toContain('E_STALE_REGISTER');
    expect(await sandbox.json(3, 'guide')).toMatchObject({ proposals: [], next: expect.anything() });

    await sandbox.killMember(m3.name);
    const listMembers = async () => listDiffering((await assess()).metaStore);
    await expect.poll(listMembers, PATIENTLY).toEqual([`${m1.name} from others`, `${m2.name} from others`]);
    const refused = await sandbox.must(4, 'force-new-cluster', '--replace', m3.name, '--apply', '--yes');
    expect(refused.stderr).toContain('no majority');
    expect((await assess()).next).toBeNull();
    await sandbox.must(0, 'sandbox', 'start', m3.name);
    await expect.poll(listMembers, PATIENTLY).toEqual([`${m1.name} from majority`]);

    const before = await assess();
    // m1 is the first address. A write that is conditional on its data would take effect only on m1.
    for (const command of [
      ['rebuild-metastore', '--from-loglets'],
      ['rebuild-metastore', '--from-loglets', '--apply', '--yes'],
      ['apply', sandbox.file('plan.json'), '--yes'],
    ]) {
      const { stderr } = await sandbox.must(4, ...command);
      expect(stderr).toContain('E_METASTORE_DIVERGED');
      expect(stderr).toContain(`vlog-dr force-new-cluster --replace ${m1.name} `);
    }
    await sandbox.must(0, 'rebuild-metastore', '--from-loglets', '--into', sandbox.file('elsewhere'));
    const { stdout } = await sandbox.must(3, 'assess');
    expect(stdout).toContain(`Next: \`vlog-dr force-new-cluster --replace ${m1.name} `);
    const { problems } = await sandbox.json<{ problems: string[] }>(3, 'force-new-cluster');
    expect(problems).toContainEqual(expect.stringContaining(`${m1.name} holds different data`));
    await sandbox.must(0, 'force-new-cluster', '--replace', m1.name, '--apply', '--yes');
    expect(await listCodes()).toEqual([]);
    expect((await assess()).cluster).toEqual(before.cluster);
    await sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
  }, 300_000);
});
