import { randomUUID } from 'node:crypto';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ComposeProject } from '../../../../support/containers/compose.ts';
import { listCopies } from '../../../../support/hosts/disaster.ts';
import { describeWith } from '../../../../support/programs.ts';

const COMPOSE_FILE = new URL('../../../../../deploy/compose.yaml', import.meta.url);
const MEMBERS = ['m1', 'm2', 'm3'];
const FORCE = 'force-new-cluster --old-metastore-destroyed --apply --yes';

let site: ComposeProject;
let dr: ComposeProject;

const vlogDr = (args: string) => `docker compose run --rm --name operator vlog-dr ${args}`;
const etcdctl = (member: string, args: string) =>
  site.run(`docker compose exec -T ${member} etcdctl ${args}`);

function describeMember(name: string) {
  const flags = {
    name,
    'data-dir': '/etcd-data',
    'listen-client-urls': 'http://0.0.0.0:2379',
    'advertise-client-urls': `http://${name}:2379`,
    'listen-peer-urls': 'http://0.0.0.0:2380',
    'initial-advertise-peer-urls': `http://${name}:2380`,
    'initial-cluster': MEMBERS.map((one) => `${one}=http://${one}:2380`).join(),
  };
  const command = ['etcd', ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)];
  return { image: 'etcd', restart: 'unless-stopped', volumes: [`${name}:/etcd-data`], command };
}

const clusterId = randomUUID();
const SERVERS = ['s1', 's2', 's3'];
const locate = (id: string) => `eu/${id}/r1`;

function describeLogServer(id: string) {
  const flags = `--data-dir /var/lib/vlog-dr/data --server-id ${id} --cluster-id ${clusterId} --location ${locate(id)}`;
  const command = `serve logserver ${flags} --socket /etc/vlog-dr/${id}.sock --format --peers /etc/vlog-dr/vlog-dr.yaml`;
  return { image: 'vlog-dr', user: '0:0', volumes: [`${dr.dir}:/etc/vlog-dr`], command };
}

function configure(processControl?: object): Promise<void> {
  const members = MEMBERS.map((name) => ({
    name,
    clientUrl: `http://${name}:2379`,
    peerUrl: `http://${name}:2380`,
    dataDir: '/etcd-data',
    container: `store-${name}-1`,
  }));
  return dr.write('vlog-dr.yaml', {
    cluster: { name: 'orders', id: clusterId },
    repository: { url: 'file:///var/lib/vlog-dr/repository' },
    logServers: SERVERS.map((id) => ({ id, url: `unix:///etc/vlog-dr/${id}.sock`, location: locate(id) })),
    metaStore: {
      kind: 'etcd',
      endpoints: members.map(({ clientUrl }) => clientUrl),
      members,
      processControl,
    },
  });
}

async function loseMajority(): Promise<void> {
  await site.must('docker compose rm --stop --force m2 m3 && docker volume rm store_m2 store_m3');
  await expect
    .poll(async () => (await dr.run(vlogDr('assess'))).stdout)
    .toMatch(/METASTORE_(LOST|UNREACHABLE)/);
}

/** The data must be in the volumes, and not in the containers. */
async function expectRecovered(): Promise<void> {
  await site.must(`docker compose up -d --force-recreate ${MEMBERS.join(' ')}`);
  for (const member of MEMBERS)
    await expect
      .poll(async () => (await etcdctl(member, 'get /other --print-value-only')).stdout)
      .toBe('kept\n');
  await dr.must(vlogDr('reconfigure 1 --apply --yes'));
  await dr.must(`echo after | ${vlogDr('log append 1')}`);
  expect(await dr.must(vlogDr('log read 1'))).toMatch(/before[\s\S]*after/);
  expect(await site.must('docker ps --all --quiet')).toMatch(/^(\w+\n){6}$/);
}

describeWith('docker', 'force-new-cluster in its own image, on an etcd whose image has no shell', () => {
  beforeEach(async () => {
    site = await ComposeProject.create('store');
    dr = await ComposeProject.create('dr', { VLOG_DR_NETWORK: 'store_default', VLOG_DR_USER: '0:0' });
    await copyFile(COMPOSE_FILE, join(dr.dir, 'compose.yaml'));
    await configure();
    await site.write('compose.yaml', {
      services: Object.fromEntries([
        ...MEMBERS.map((name) => [name, describeMember(name)]),
        ...SERVERS.map((id) => [id, describeLogServer(id)]),
      ]),
      volumes: Object.fromEntries(MEMBERS.map((name) => [name, {}])),
    });
    await site.must('docker compose up -d');
    await expect.poll(async () => (await etcdctl('m1', 'put /other kept')).code).toBe(0);
    await expect
      .poll(async () => (await dr.run(vlogDr('admit --all --apply --yes'))).stderr)
      .not.toMatch(/E_/);
    await dr.must(
      `${vlogDr('log create 1')} && echo before | ${vlogDr('log append 1')} && ${vlogDr('backup')}`,
    );
  });

  afterEach(async () => {
    await dr.remove();
    await site.remove();
  });

  test('controls the containers, and takes etcd from their image', async () => {
    await configure({ kind: 'docker', automatic: true });
    await dr.must('mkdir bin && cp "$(command -v docker)" bin/');
    const access = { volumes: ['/var/run/docker.sock:/var/run/docker.sock'] };
    await dr.write('compose.override.yaml', { services: { 'vlog-dr': access } });
    expect((await dr.run(vlogDr('doctor'))).stdout).toMatch(/^ok +Programs .* from the members' image/m);
    await loseMajority();

    const plan = await dr.run(vlogDr('force-new-cluster --old-metastore-destroyed'));
    expect((plan.stdout + plan.stderr).replace(/\s+/g, ' ')).toContain('docker compose create');
    await site.must('docker compose create');
    await dr.must(vlogDr(FORCE));
    await expectRecovered();
  });

  test('prints commands that fit the containers', async () => {
    await configure({ kind: 'docker' });
    const doctor = await dr.run(vlogDr('doctor'));
    expect(doctor.stdout).toContain('replacing a lost majority of the MetaStore');
    expect(doctor.stdout).not.toContain('Ready');
    await dr.must('docker cp store-m1-1:/usr/local/bin/. bin');
    await loseMajority();
    await site.must('docker compose create');

    const pasted: Promise<string>[] = [];
    let fetching = Promise.resolve('');
    const { code, stdout, stderr } = await dr.run(vlogDr(`${FORCE} --set-aside m1`), (line) => {
      for (const file of listCopies(line))
        fetching = fetching.then(() => site.must(`docker cp operator:${file} .`));
      if (!line.trim().startsWith('sh replace-')) return;
      const pasting = fetching.then(() => site.must(line));
      pasted.push(pasting);
      fetching = pasting;
      pasting.catch(() => site.run('docker kill operator'));
    });
    expect(await Promise.all(pasted), stdout + stderr).toHaveLength(MEMBERS.length);
    expect(code, stdout + stderr).toBe(0);
    expect(stderr).not.toContain('systemctl');
    await expectRecovered();
  });
});
