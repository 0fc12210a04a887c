import { type ChildProcess, spawn } from 'node:child_process';
import { cp, mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { LocalNodeControl } from '../../../../src/engines/restate/nodes/local.ts';
import { freePorts } from '../../../../src/system/network.ts';
import { runCli } from '../../../support/cli.ts';
import { describeWith } from '../../../support/programs.ts';
import { realClock } from '../../../support/realClock.ts';
import { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { eventually } from '../../../support/restate.ts';
import { wrongClock } from '../../../support/wrongClock.ts';

const SERVICE = new URL('../../../../dist/bundle/restateService.js', import.meta.url).pathname;
const [fabric = '', admin = '', ingress = '', service = ''] = (await freePorts(4)).map(
  (port) => `http://127.0.0.1:${port}`,
);
const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-moments-'));
const file = join(dir, 'vlog-dr.yaml');
const node = {
  name: 'solo',
  address: fabric,
  dataDir: join(dir, 'data'),
  configFile: join(dir, 'restate.toml'),
};
const control = new LocalNodeControl([node], { runDir: join(dir, 'run'), clock: realClock });
const followers: DataFollowerProcess[] = [];
let application: ChildProcess | undefined;

afterAll(async () => {
  application?.kill();
  for (const follower of followers) await follower.stop('SIGKILL');
  await control.stop(node, 'at once');
  await rm(dir, { recursive: true });
});

async function startNode({ provisions }: { readonly provisions: boolean }): Promise<void> {
  const listen = (url: string) => `bind-address = "${new URL(url).host}"\nadvertised-address = "${url}/"`;
  await writeFile(
    node.configFile,
    `cluster-name = "moments"
node-name = "solo"
base-dir = "${node.dataDir}"
auto-provision = ${provisions}
default-num-partitions = 2
listen-mode = "tcp"
disable-telemetry = true
rocksdb-total-memory-size = "256 MiB"
${listen(fabric)}
[admin]
${listen(admin)}
[ingress]
${listen(ingress)}
[worker.invoker]
tmp-dir = "${join(dir, 'tmp')}"
`,
  );
  await control.start(node);
}

/** Retries until Restate accepts the request, and returns its reply. */
async function send(method: string, url: string, body?: object) {
  let accepted: Response | undefined;
  await eventually(`an answer from ${url}`, async () => {
    const content = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
    accepted = await fetch(url, { method, ...content }).catch(() => undefined);
    return accepted?.ok === true;
  });
  return await accepted?.json();
}

async function deploy(version: number): Promise<string> {
  const { id } = await send('POST', `${admin}/deployments`, { uri: `${service}/v${version}`, force: true });
  await eventually(
    'the new version',
    async () => (await send('POST', `${ingress}/teller/version`)) === version,
  );
  return id;
}

/** Every command runs on a machine whose clock is an hour behind. */
async function run(...args: string[]) {
  const { stdout } = await runCli([...args, '--json', '--config', file], { env: wrongClock('-1h') });
  return JSON.parse(stdout);
}

function follow(offset: string): DataFollowerProcess {
  followers.push(new DataFollowerProcess({ file, env: wrongClock(offset) }));
  return followers.at(-1) as DataFollowerProcess;
}

async function awaitRestorable(at: number): Promise<void> {
  await eventually('the moment in the archive', async () => {
    return (await run('backups', 'list')).archive?.restorable.at(-1)?.until >= at;
  });
}

describeWith('faketime', 'with wrong clocks on the machines that run vlog-dr', () => {
  test('a rollback raises an alarm, and a lost moment is restored with its own deployments and rules', async () => {
    const config = {
      driver: 'restate',
      cluster: { name: 'moments' },
      addresses: [fabric],
      metaStore: { kind: 'builtin' },
      stateDir: 'state',
      repository: { url: `file://${dir}/repository` },
    };
    await writeFile(file, stringify(config));
    application = spawn(process.execPath, [SERVICE, new URL(service).port], { stdio: 'ignore' });
    await startNode({ provisions: true });
    const first = await deploy(2);
    const ahead = follow('+2d');
    const { at: baseAt } = await ahead.until('base');
    expect(Math.abs(baseAt - Date.now())).toBeLessThan(600_000);
    await eventually('the alarm', () => ahead.seen('alarm').some(({ kind }) => kind === 'clockSkew'));
    await ahead.stop();
    expect((await run('doctor')).checks).toContainEqual(
      expect.objectContaining({ state: 'warning', detail: expect.stringMatching(/^3[56]\d\d s ahead of/) }),
    );
    await control.stop(node, 'at once');
    await cp(node.dataDir, `${node.dataDir}.image`, { recursive: true });
    await startNode({ provisions: true });

    // No follower runs while the good version, the rule and then the bad version are registered.
    await send('PUT', `${admin}/limits/rules`, [{ pattern: 'acme/*', limits: { concurrency: 7 } }]);
    const good = await deploy(3);
    const moment = Date.now();
    await realClock.sleep(5);
    await deploy(4);
    const behind = follow('-1h');
    await awaitRestorable(Date.now());

    await control.stop(node, 'at once');
    await rm(node.dataDir, { recursive: true });
    await rename(`${node.dataDir}.image`, node.dataDir);
    await startNode({ provisions: true });
    await eventually('the alarm', () => behind.seen('alarm').some(({ kind }) => kind === 'rolledBack'));
    const codes = (await run('assess')).findings.map(({ code }: { code: string }) => code);
    expect(codes).toContain('LOG_ROLLED_BACK');
    await behind.stop();

    await control.stop(node, 'at once');
    await rm(node.dataDir, { recursive: true });
    await startNode({ provisions: false });
    await eventually(
      'the empty node',
      async () => (await run('restore', '--to', String(moment))).nodes?.length > 0,
    );
    // The empty node reports the time. By the clock of the command, this moment would be an hour before the
    // first base.
    const seconds = Math.floor((Date.now() - moment) / 1_000);
    const earliest = Date.now() - (seconds + 1) * 1_000;
    const relative = ['restore', '--to', `${seconds}s ago`, '--config', file];
    const { stdout, stderr } = await runCli(relative, { env: wrongClock('-1h') });
    const [, absolute = ''] = /ago"\s+is\s+(\S+Z)/.exec(stderr) ?? [];
    expect(Date.parse(absolute)).toBeGreaterThanOrEqual(earliest - 1_000);
    expect(Date.parse(absolute)).toBeLessThanOrEqual(Date.now() - seconds * 1_000);
    expect(stdout).not.toContain(' ago');
    expect(stdout + stderr).toMatch(/vlog-dr restore --to \d{4}-/);

    const restored = await run('restore', '--to', String(moment), '--apply', '--yes');
    expect(restored).toMatchObject({ at: moment, verdict: 'proven', services: { rules: ['acme/*'] } });
    const listed: { id: string; serves: string[] }[] = restored.services.deployments;
    expect(Object.fromEntries(listed.map(({ id, serves }) => [id, serves.includes('teller')]))).toEqual({
      [first]: false,
      [good]: true,
    });
    expect(await send('POST', `${ingress}/teller/version`)).toBe(3);
    // Restate can change the restored rules only if it can read them.
    const rule = { pattern: 'acme/*', limits: { concurrency: 7 } };
    expect(await send('PUT', `${admin}/limits/rules`, [{ ...rule, pattern: 'new/*' }, rule])).toContainEqual(
      expect.objectContaining({ ...rule, version: 1 }),
    );
  });
});
