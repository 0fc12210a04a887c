import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { copyFile, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parseAllDocuments, stringify } from 'yaml';
import { describeWith, requireProgram } from '../../support/programs.ts';
import { ControlPlane } from '../../support/remote/controlPlane.ts';
import { output } from '../../support/remote/processes.ts';

const ROOT = new URL('../../../', import.meta.url).pathname;
const DEPLOY = join(ROOT, 'deploy');

let plane: ControlPlane;
let dir: string;

/** Each loader passes a file to its real program, or to that program's validator. The chart is one unit. */
const LOADERS: Readonly<Record<string, (path: string) => Promise<void>>> = {
  Containerfile: runImage,
  'compose.yaml': loadCompose,
  'backup-follow.service': verifyUnit,
  'vlog-dr-format.service': verifyUnit,
  'vlog-dr-logserver.service': verifyUnit,
  'vlog-dr-metastore.service': verifyUnit,
  'vlog-dr-standby.service': verifyUnit,
  'backup-alerts.yaml': checkRules,
  'standby-alerts.yaml': checkRules,
  'grafana.json': checkQueries,
  'backup-follow.yaml': admit,
  chart: renderChart,
};

/** `.ci/with-docker` has built the image from the Containerfile. */
async function runImage(): Promise<void> {
  const { version } = JSON.parse(await readFile(join(ROOT, 'package.json'), 'utf8'));
  const run = (...args: string[]) =>
    output('docker', ['run', '--rm', '--network', 'none', 'vlog-dr', ...args]);
  expect(await run('--version')).toContain(version);
  const drill = JSON.parse(await run('drill', 'run', 'lost-metastore', '--json'));
  expect(drill).toMatchObject({ ok: true, verdict: 'proven', lostEntries: 0 });
}

async function loadCompose(path: string): Promise<void> {
  const listNetworks = async (VLOG_DR_NETWORK?: string) => {
    const args = ['compose', '--file', path, '--profile', '*', 'config', '--format', 'json'];
    const { services, networks } = JSON.parse(await runQuietly('docker', args, { VLOG_DR_NETWORK }));
    return ['follow', 'vlog-dr'].flatMap((service) =>
      Object.keys(services[service].networks).map((key) => networks[key].name),
    );
  };
  expect(await listNetworks()).toEqual(['deploy_default', 'deploy_default']);
  expect(await listNetworks('shop_default')).toEqual(['shop_default', 'shop_default']);
}

/** systemd requires the unit's program to exist, so the unit is verified in a root that has the programs. */
async function verifyUnit(path: string): Promise<void> {
  const root = await mkdtemp(join(dir, 'root-'));
  const units = join(root, 'etc/systemd/system');
  for (const folder of [units, join(root, 'bin'), join(root, 'usr/bin')])
    await mkdir(folder, { recursive: true });
  await copyFile('/bin/sh', join(root, 'bin/sh'));
  await copyFile(join(ROOT, 'bin/vlog-dr.js'), join(root, 'usr/bin/vlog-dr'));
  await writeFile(join(units, 'sysinit.target'), '[Unit]\n');
  await copyFile(path, join(units, 'tested.service'));
  expect(await runQuietly('systemd-analyze', ['verify', `--root=${root}`, 'tested.service'])).toBe('');
}

async function checkRules(path: string): Promise<void> {
  const args = ['check', 'rules', '--lint-fatal', path];
  expect(await runQuietly(requireProgram('promtool') ?? '', args)).toMatch(/SUCCESS: [1-9]\d* rules found/);
}

/** promtool parses expressions only in rules, so each query of the dashboard becomes a recording rule. */
async function checkQueries(path: string): Promise<void> {
  const rules: object[] = [];
  JSON.parse(await readFile(path, 'utf8'), (key, value) => {
    if (key === 'expr') rules.push({ record: `query_${rules.length}`, expr: value });
    return value;
  });
  const file = join(dir, 'dashboard.yaml');
  await writeFile(file, stringify({ groups: [{ name: 'dashboard', rules }] }));
  await checkRules(file);
}

async function admit(path: string): Promise<void> {
  const flags = ['--dry-run=server', '--validate=strict', '--warnings-as-errors', '-o', 'name'];
  const admitted = await plane.kubectl('apply', '-f', path, ...flags);
  const objects = parseAllDocuments(await readFile(path, 'utf8')).filter((one) => one.toJS() !== null);
  expect(admitted.trim().split('\n')).toHaveLength(objects.length);
}

/** Together, these values make every template produce an object. */
const CHART_VALUES = [
  'data=true',
  'standby.enabled=true',
  'rbac.recovery=true,networkPolicy.enabled=true,persistence.existingClaim=runs,filesSecret=keys,credentialsSecret=bucket',
  'testRestore.interval=1d,testRestore.check=sh check.sh,testRestore.restateImage=restate',
];

async function renderChart(path: string): Promise<void> {
  const [config, manifest] = [join(dir, 'vlog-dr.yaml'), join(dir, 'chart.yaml')];
  await writeFile(config, stringify({ processControl: { kind: 'kubernetes', namespace: 'default' } }));
  const rendered = new Set<string>();
  for (const values of CHART_VALUES) {
    const flags = ['--set-file', `config=${config}`, '--set', values];
    await plane.helm('lint', '--strict', path, ...flags);
    const text = await plane.helm('template', 'orders', path, ...flags);
    for (const [, name] of text.matchAll(/^# Source: vlog-dr\/templates\/(.+)$/gm)) rendered.add(name ?? '');
    await writeFile(manifest, text);
    await admit(manifest);
  }
  const templates = readdirSync(join(path, 'templates')).filter((name) => !name.startsWith('_'));
  expect([...rendered].sort()).toEqual(templates.sort());
}

/** Fails on a warning, because these programs report an unknown key that way and still exit with 0. */
async function runQuietly(program: string, args: string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)(program, args, { env: { ...process.env, ...env } });
  expect(stderr).toBe('');
  return stdout;
}

test('every file in deploy/ has a loader', () => {
  const files = readdirSync(DEPLOY).filter((name) => name !== 'README.md');
  expect(Object.keys(LOADERS).sort()).toEqual(files.sort());
});

describeWith(['docker', 'remote', 'etcd', 'systemd-analyze', 'promtool'], 'the files in deploy/', () => {
  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'vlog-dr-deploy-'));
    plane = await ControlPlane.start();
  });

  afterAll(async () => {
    await plane?.stop();
    await rm(dir, { recursive: true, force: true });
  });

  for (const [name, load] of Object.entries(LOADERS))
    test(`its program accepts ${name}`, () => load(join(DEPLOY, name)));
});
