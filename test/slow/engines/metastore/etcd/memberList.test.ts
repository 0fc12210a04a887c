import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { parse, stringify } from 'yaml';
import type { DoctorResult } from '../../../../../src/engines/doctor/result.ts';
import { base64, Etcd } from '../../../../support/etcd.ts';
import { runMain, validated } from '../../../../support/inProcess.ts';
import { describeWith } from '../../../../support/programs.ts';

describeWith(['etcd', 'etcdctl'], "etcd's member list", () => {
  let etcd: Etcd;
  let members: object[];
  const run = (line: string) =>
    runMain(line.split(' '), { cwd: etcd.dir, env: { XDG_STATE_HOME: etcd.dir } });
  const read = async (file: string) => parse(await readFile(join(etcd.dir, file), 'utf8'));
  const init = (file: string) =>
    run(
      `init --new --name orders --server s1=http://127.0.0.1:1 --metastore etcd+${etcd.endpointOf('m2')} ` +
        `--repository file://${etcd.dir}/repository --out ${file}`,
    );
  const configure = async (settings: object) => {
    const metaStore = { kind: 'etcd', endpoints: etcd.endpoints, ...settings };
    await writeFile(join(etcd.dir, 'vlog-dr.yaml'), stringify({ ...(await read('new.yaml')), metaStore }));
  };

  beforeAll(async () => {
    etcd = await Etcd.start({ flags: ['--bcrypt-cost', '4'] });
    members = ['m1', 'm2', 'm3'].map((name) => ({
      name,
      clientUrl: etcd.endpointOf(name),
      peerUrl: etcd.peerOf(name),
    }));
  });
  afterAll(() => etcd?.stop());

  test('is read by init from a single endpoint', async () => {
    await init('new.yaml');
    expect((await read('new.yaml')).metaStore.members).toEqual(members);
  });

  test('is recorded by a backup if the configuration lacks it', async () => {
    await configure({});
    expect(JSON.parse((await run('backup --json')).stdout)).toMatchObject({ config: 'saved' });
    expect(JSON.parse((await run('backup --json')).stdout)).toMatchObject({ config: 'there' });
    await run(`init --from-repository file://${etcd.dir}/repository --out recovered.yaml --yes`);
    expect((await read('recovered.yaml')).metaStore.members).toEqual(members);
  });

  const listPrevented = async () => {
    const { checks } = validated<DoctorResult>('doctor', (await run('doctor --json')).stdout);
    return checks.flatMap(({ prevents = [] }) => prevents);
  };
  const pasteMembers = (screen: string) => configure(parse(/`(members: [^`]*)`/.exec(screen)?.[1] ?? ''));
  const BOTH = ['lost-majority', 'lost-member'];

  test('is printed by doctor as a line that makes the recoveries possible', async () => {
    const { stdout } = await run('doctor');
    expect(stdout).toMatch(/could not run from this machine:\s+- replacing a lost majority/);
    await pasteMembers(stdout);
    expect(await listPrevented()).toEqual([]);
  });

  test('shows doctor a missing member, and a wrong peer or client address', async () => {
    const [first, ...others] = members;
    const mistakes = [
      { peerUrl: 'http://127.0.0.1:1' },
      { clientUrl: 'http://127.0.0.1:1' },
      { clientUrl: etcd.endpointOf('m2') },
    ];
    for (const wrong of [others, ...mistakes.map((mistake) => [{ ...first, ...mistake }, ...others])]) {
      await configure({ members: wrong });
      expect(await listPrevented()).toEqual(BOTH);
    }
  });

  test("does not satisfy doctor on a machine without etcd's programs", async () => {
    await configure({ members });
    vi.stubEnv('PATH', etcd.dir);
    expect(await listPrevented().finally(() => vi.unstubAllEnvs())).toEqual(['lost-majority']);
  });

  test('does not satisfy doctor unless the user has the role root', async () => {
    await writeFile(join(etcd.dir, 'password'), 'example', { mode: 0o600 });
    for (const name of ['root', 'logs']) {
      await etcd.call('/v3/auth/user/add', { name, password: 'example' });
      await etcd.call('/v3/auth/role/add', { name });
      await etcd.call('/v3/auth/user/grant', { user: name, role: name });
    }
    const perm = { permType: 'READWRITE', key: base64('/vlog-dr/'), range_end: base64('/vlog-dr0') };
    await etcd.call('/v3/auth/role/grant', { name: 'logs', perm });
    await etcd.call('/v3/auth/enable', {});
    await configure({ members, username: 'root', passwordFile: 'password' });
    expect(await listPrevented()).toEqual([]);
    await configure({ members, username: 'logs', passwordFile: 'password' });
    expect((await run('doctor')).stdout).toMatch(/FAILED +etcd user logs: it may neither/);
  });

  test('identifies a dead member whose endpoint is not the address that it advertised', async () => {
    await etcd.kill('m3');
    const clientUrl = etcd.endpointOf('m3').replace('127.0.0.1', 'localhost');
    await configure({
      endpoints: etcd.endpoints.with(2, clientUrl),
      members: members.with(2, { ...members[2], clientUrl }),
      username: 'root',
      passwordFile: 'password',
    });
    const listIds = async () =>
      JSON.parse((await run('assess --json')).stdout).metaStore.members.map(({ id }) => id);
    // The others accept no login until they have a leader.
    await expect.poll(listIds, { timeout: 60_000 }).toEqual(['m1', 'm2', 'm3']);
  });

  test('is taken from the backup by a recovery after the loss of every member', async () => {
    await etcd.kill('m1', 'm2', 'm3');
    await configure({});
    await pasteMembers((await run('force-new-cluster')).stderr);
    expect((await read('vlog-dr.yaml')).metaStore.members).toEqual(members);
  });

  test('is not required by init while etcd is down', async () => {
    const { code, stderr } = await init('early.yaml');
    expect(code).toBe(0);
    expect(stderr).toContain('The members of etcd could not be read');
  });
});
