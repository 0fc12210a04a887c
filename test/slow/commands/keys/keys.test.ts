import { appendFile, copyFile, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Decrypter } from 'age-encryption';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { RESULT_SCHEMAS } from '../../../../src/schemas.ts';
import { CliSandbox } from '../../../support/cli.ts';

let sandbox: CliSandbox;
beforeAll(async () => {
  sandbox = await CliSandbox.up('--servers', '4', '--repo', 'file:///REPO', '--repo-mode', 'required');
  await sandbox.must(0, 'sandbox', 'load', '--entries', '30', '--reconfigure-every', '10');
  await sandbox.must(0, 'backup', '--data');
});
afterAll(() => sandbox.down());

interface Made {
  readonly key: string;
  readonly file: string;
}

interface Plan {
  readonly assumptions: readonly string[];
}

interface Assessed {
  readonly logs: readonly { readonly segments: readonly { readonly nodeset: readonly string[] }[] }[];
}

async function configure(keys: {
  readonly trusted: readonly string[];
  readonly file: string;
  readonly recipients?: readonly string[];
  readonly identity?: string;
}): Promise<void> {
  const config = parse(await sandbox.text('vlog-dr.yaml'));
  config.repository.keys = keys;
  await writeFile(sandbox.file('vlog-dr.yaml'), stringify(config));
}

async function run(code: number, name: string, ...args: string[]): Promise<Record<string, unknown>> {
  const result = await sandbox.json(code, 'keys', name, ...args);
  expect(RESULT_SCHEMAS[`keys-${name}`]?.safeParse(result).error).toBeUndefined();
  return result;
}

/** The directory of the newest generation of log 1. */
async function snapshotsDir(): Promise<string> {
  const logs = join(`${sandbox.dir}.repo`, 'clusters');
  const [cluster = ''] = await readdir(logs);
  const generations = join(logs, cluster, 'logs', '1');
  return join(generations, (await readdir(generations)).sort().at(-1) ?? '');
}

test('keeps existing backups valid when a signing key is added and rotated, and reports objects added by others', async () => {
  const unsigned = await sandbox.json<Plan>(0, 'rebuild-metastore', '--from-loglets');
  expect(unsigned.assumptions.join()).toContain('It is unsigned');
  const first = (await run(0, 'create')) as unknown as Made;
  expect((await stat(first.file)).mode & 0o777).toBe(0o600);
  await configure({ trusted: [first.key], file: first.file });
  expect(await run(3, 'list')).toMatchObject({ isSigned: true, kept: 0 });
  expect(await run(0, 'revoke', 'unsigned')).toMatchObject({ applied: false, unused: [] });
  const { kept } = await run(0, 'revoke', 'unsigned', '--apply', '--yes');
  expect(kept).toBeGreaterThan(5);
  expect(await run(0, 'list')).toMatchObject({ kept, unused: [] });
  await sandbox.must(0, 'sandbox', 'load', '--entries', '10', '--reconfigure-every', '5');

  const next = (await run(0, 'rotate')) as unknown as Made;
  await configure({ trusted: [first.key, next.key], file: next.file });
  await run(0, 'revoke', first.key, '--apply', '--yes');
  await configure({ trusted: [next.key], file: next.file });
  expect(await run(0, 'list')).toMatchObject({ keys: [{ key: next.key, role: 'writes' }], unused: [] });
  expect(await sandbox.json(0, 'backups', 'verify', '--data')).toMatchObject({ ok: true });

  const dir = await snapshotsDir();
  const [newest = ''] = (await readdir(dir)).sort().slice(-1);
  await copyFile(join(dir, newest), join(dir, newest.replace(/^\d+/, '0000000000000999')));
  expect(await sandbox.text('vlog-dr.yaml')).not.toContain(
    (await readFile(next.file, 'utf8')).split('\n')[1],
  );
  await sandbox.must(0, 'sandbox', 'lose-metastore');
  const { assumptions } = await sandbox.json<Plan>(0, 'rebuild-metastore', '--from-loglets');
  expect(assumptions.join()).toContain(
    'Objects that no trusted key has signed were not written by a client of this cluster',
  );
  expect(assumptions.join()).not.toContain('It is unsigned');
  await sandbox.must(0, 'rebuild-metastore', '--from-loglets', '--apply', '--yes');
  await sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
  expect(await run(3, 'list')).toMatchObject({ unused: [{ name: expect.stringContaining('0999.json') }] });
  expect(await sandbox.json(3, 'assess')).toMatchObject({
    findings: expect.arrayContaining([expect.objectContaining({ code: 'UNSIGNED_OBJECTS' })]),
  });
});

test('restores the configuration from a signed repository only with the right key', async () => {
  const { file } = parse(await sandbox.text('vlog-dr.yaml')).repository.keys;
  await sandbox.must(0, 'backup');
  const from = [
    'init',
    '--from-repository',
    `file://${sandbox.dir}.repo`,
    '--out',
    sandbox.file('back.yaml'),
  ];
  const others = await sandbox.run([...from, '--repo-key', `ed25519:${'A'.repeat(43)}`]);
  expect(others.code).toBe(2);
  const unconfirmed = await sandbox.run([...from, '--repo-key', file, '--no-input']);
  expect(unconfirmed.stderr).toMatch(/E_NO_INPUT.*These addresses.*MetaStore .*--yes/s);
  await sandbox.must(0, ...from, '--repo-key', file, '--yes');
  expect(await sandbox.text('back.yaml')).toBe(await sandbox.text('vlog-dr.yaml'));
});

test('encrypts backups for the configured recipients, and recovers from them with a matching identity', async () => {
  const { trusted, file } = parse(await sandbox.text('vlog-dr.yaml')).repository.keys;
  const mine = (await run(0, 'create', '--encryption')) as unknown as Made;
  expect((await stat(mine.file)).mode & 0o777).toBe(0o600);
  await configure({ trusted, file, recipients: [mine.key], identity: mine.file });
  await sandbox.must(0, 'sandbox', 'load', '--entries', '20', '--reconfigure-every', '10');
  await sandbox.must(0, 'backup', '--data');
  await sandbox.must(0, 'restore-point', 'create');
  expect(await sandbox.json(0, 'backups', 'verify', '--data')).toMatchObject({ ok: true });

  // The standard age library can decrypt the snapshot. It contains the document, followed by a signature
  // line.
  const dir = await snapshotsDir();
  const newest = (await readdir(dir)).filter((name) => !name.startsWith('0000000000000999')).sort();
  const age = new Decrypter();
  age.addIdentity((await readFile(mine.file, 'utf8')).split('\n')[1] ?? '');
  const [document = '', signature] = (
    await age.decrypt(await readFile(join(dir, newest.at(-1) ?? '')), 'text')
  ).split('\n');
  expect(JSON.parse(document)).toMatchObject({ kind: 'snapshot', logId: '1' });
  expect(signature).toMatch(/^signed /);

  const next = (await run(0, 'rotate', '--encryption', '--out', sandbox.file('next.txt'))) as unknown as Made;
  await configure({ trusted, file, recipients: [next.key], identity: next.file });
  const wrong = await sandbox.run(['backup']);
  await configure({ trusted, file });
  const missing = await sandbox.run(['backup']);
  expect([wrong.code, missing.code]).not.toContain(0);
  expect(wrong.stderr).toMatch(
    /not encrypted for this machine's identity.*Copy `recipients`.*vlog-dr backups verify/,
  );
  expect(missing.stderr).toMatch(/has no identity.*Copy `recipients`/);
  await appendFile(mine.file, await readFile(next.file));
  await configure({ trusted, file, recipients: [next.key], identity: mine.file });
  await sandbox.must(0, 'backup');

  const to = ['--out', sandbox.file('encrypted.yaml'), '--repo-key', file, '--yes'];
  const from = ['init', '--from-repository', `file://${sandbox.dir}.repo`, ...to];
  await sandbox.must(0, ...from, '--repo-identity', mine.file);
  expect(await sandbox.text('encrypted.yaml')).toBe(await sandbox.text('vlog-dr.yaml'));
  await sandbox.must(0, 'sandbox', 'lose-metastore');
  await sandbox.must(0, 'rebuild-metastore', '--from-loglets', '--apply', '--yes');
  await sandbox.must(0, 'backups', 'test-restore', '--point', 'latest');
  const { logs } = await sandbox.json<Assessed>(3, 'assess');
  await sandbox.must(0, 'sandbox', 'wipe', ...(logs[0]?.segments[0]?.nodeset ?? []));
  // Too few servers are left to continue the log, so its last segment must wait.
  const restored = await sandbox.must(3, 'restore', '1', '--apply', '--yes');
  expect(restored.stdout).toContain('The last segment is not restored yet.');
  const { stdout } = await sandbox.must(0, 'log', 'read', '1', '--from', '0', '--to', '10');
  expect(stdout.trim().split('\n')).toHaveLength(10);
});

test('rejects a private key that is not among the trusted keys', async () => {
  const made = (await run(0, 'rotate', '--out', sandbox.file('open.pem'))) as unknown as Made;
  const { trusted } = parse(await sandbox.text('vlog-dr.yaml')).repository.keys;
  await configure({ trusted, file: made.file });
  expect((await sandbox.run(['keys', 'list'])).stderr).toContain('which is not in `repository.keys.trusted`');
});
