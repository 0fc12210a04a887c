import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { Etcd } from '../../support/etcd.ts';
import { runMain } from '../../support/inProcess.ts';
import { describeWith } from '../../support/programs.ts';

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
    etcd = await Etcd.start();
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

  test('is not required by init while etcd is down', async () => {
    await etcd.kill('m1', 'm2', 'm3');
    const { code, stderr } = await init('early.yaml');
    expect(code).toBe(0);
    expect(stderr).toContain('The members of etcd could not be read');
  });
});
