import { readdir, writeFile } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { connect } from '../../../../src/connect.ts';
import { HttpMetaStore } from '../../../../src/log/metastore/http.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { CliSandbox, startCli } from '../../../support/cli.ts';

const withoutKey = ({ keys }) => ({ keys: { ...keys, file: 'absent.pem' } });
const withoutIdentity = ({ keys }) => ({ keys: { ...keys, identity: 'absent.txt' } });
const withoutCredentials = () => ({
  url: 's3://backups/orders',
  endpoint: 'http://127.0.0.1:1',
  credentials: { envPrefix: 'ABSENT_' },
});

let sandbox: CliSandbox;

/** Starts a cluster without logs, whose repository is signed and encrypted. */
async function start(mode = 'best-effort') {
  sandbox = await CliSandbox.up('--servers', '3', '--nodeset-size', '2', '--logs', '0');
  onTestFinished(() => sandbox.down());
  let text =
    (await sandbox.text('vlog-dr.yaml')) +
    stringify({ repository: { url: `file://${sandbox.dir}.repo`, mode } });
  await writeFile(sandbox.file('vlog-dr.yaml'), text);
  for (const flags of [[], ['--encryption']]) {
    text += (await sandbox.here(0, ['keys', 'create', ...flags])).match(/^ {2}.*\n/gm).join('');
    await writeFile(sandbox.file('vlog-dr.yaml'), text);
  }
}

async function application(change = withoutKey) {
  const shared = parse(await sandbox.text('vlog-dr.yaml'));
  const config = sandbox.file('application.yaml');
  await writeFile(
    config,
    stringify({ ...shared, repository: { ...shared.repository, ...change(shared.repository) } }),
  );
  const warnings: string[] = [];
  const cluster = await connect({ config, onWarning: (message) => warnings.push(message) });
  onTestFinished(() => cluster.close());
  const run = (...args) => sandbox.run([...args, '--config', config], { stdin: 'line\n' });
  return { cluster, log: cluster.log('orders'), warnings, run };
}

async function readChain(log = 'orders') {
  const { metaStore } = parse(await sandbox.text('vlog-dr.yaml'));
  const store = new HttpMetaStore({ url: metaStore.endpoints[0], requestTimeoutMs: 30_000 });
  return await store.get(log).finally(() => store.close());
}

const listObjects = async () => (await readdir(`${sandbox.dir}.repo`, { recursive: true })).sort();
const readTexts = async (log, options?) =>
  (await toArray(log.read(options))).map(({ payload }) => Buffer.from(payload).toString());
const PATIENTLY = { timeout: 60_000, interval: 200 };

test('an application works without a key or the credentials, and the follower saves its chains', async () => {
  await start();
  const { cluster, log, warnings, run } = await application();
  await expect(cluster.createLog('orders')).rejects.toThrow('only the repository can confirm');
  await sandbox.must(0, 'log', 'create', 'orders');
  const { snapshots, segments } = await readChain();
  expect(snapshots).toEqual({ mode: 'best-effort', repositoryId: expect.any(String) });
  const objects = await listObjects();

  await log.append('before');
  await sandbox.must(0, 'sandbox', 'kill', segments[0].nodeset[0].serverId);
  expect(await run('log', 'append', 'orders')).toMatchObject({
    code: 0,
    stderr: expect.not.stringMatching(/repository|follower|absent/),
  });
  await sandbox.must(0, 'sandbox', 'start', segments[0].nodeset[0].serverId);
  expect(await readTexts(log)).toEqual(['before', 'line']);
  for (const args of [
    ['read', 'orders'],
    ['tail', 'orders'],
    ['create', 'second'],
  ])
    expect(await run('log', ...args)).toMatchObject({ code: 0, stderr: '' });
  const trimmed = await run('log', 'trim', 'orders', '--to', '1', '--apply', '--yes');
  expect(trimmed).toMatchObject({ code: 0, stderr: expect.stringContaining('without checking') });
  expect(warnings).toEqual([]);
  for (const args of [['backup'], ['assess'], ['doctor'], ['restore', '--to', 'latest']]) {
    const { code, stdout, stderr } = await run(...args);
    expect(code).not.toBe(0);
    expect(stdout + stderr).toContain('absent.pem');
  }

  for (const change of [withoutIdentity, withoutCredentials]) {
    const other = await application(change);
    await other.log.reconfigure();
    await other.log.reconfigure();
    await other.cluster.createLog(change.name);
    expect((await readChain(change.name)).snapshots).toEqual(snapshots);
    expect(other.warnings).toEqual(
      change === withoutIdentity ? [] : [expect.stringContaining('relies on the follower')],
    );
  }
  const chain = await readChain();
  expect(chain.snapshots).toEqual(snapshots);
  expect(await listObjects()).toEqual(objects);

  const follower = startCli(['backup', '--follow', '--config', sandbox.file('vlog-dr.yaml')]);
  onTestFinished(async () => {
    follower.kill('SIGKILL');
    await follower.ended;
  });
  await expect
    .poll(listObjects, PATIENTLY)
    .toContainEqual(expect.stringMatching(`logs/orders/.*/\\D*0+${chain.version}\\.`));
});

test('the mode `required` refuses an application without keys before anything is sealed', async () => {
  await start('required');
  await sandbox.must(0, 'log', 'create', 'orders');
  await expect(application()).rejects.toThrow("every client needs the repository's keys");
  await expect((await application(withoutCredentials)).log.reconfigure()).rejects.toThrow(
    'Nothing was sealed',
  );
  const { log } = await application((shared) => ({ ...withoutKey(shared), mode: 'best-effort' }));
  await expect(log.reconfigure()).rejects.toThrow(/mode `required`.*absent\.pem.*Nothing was sealed/);
  expect(await log.append('still open')).toBe(0n);
  expect((await readChain()).version).toBe(1);
});

test('a reader without keys waits until restored entries are on the servers', async () => {
  await start();
  await sandbox.must(0, 'log', 'create', 'orders');
  const writer = await application();
  await writer.log.append('old');
  await writer.log.reconfigure();
  await sandbox.must(0, 'backup', '--data');
  const lost = (await readChain()).segments[0].nodeset.map(({ serverId }) => serverId);
  for (const id of lost) {
    await writer.log.reconfigure({ exclude: [id] });
    for (const verb of ['wipe', 'start']) await sandbox.must(0, 'sandbox', verb, id);
    await sandbox.must(0, 'admit', id, '--apply', '--yes');
  }
  await sandbox.must(0, 'restore', 'orders', '--apply', '--yes');

  const { log, warnings, run } = await application();
  await expect(readTexts(log)).rejects.toMatchObject({ code: 'E_REPOSITORY_UNAVAILABLE' });
  expect((await run('log', 'read', 'orders')).code).toBe(5);
  const first = log.follow()[Symbol.asyncIterator]().next();
  await expect.poll(() => warnings, PATIENTLY).toHaveLength(1);
  await sandbox.run(['repair', '--apply', '--yes']);
  expect(Buffer.from((await first).value.payload).toString()).toBe('old');
  expect(warnings).toEqual([expect.stringContaining('The reader waits')]);
});

test('a reader without keys continues after a restore only if its entries have survived', async () => {
  await start();
  await sandbox.must(0, 'log', 'create', 'orders');
  const before = await application();
  await before.log.append('first');
  await before.log.reconfigure();
  await before.log.append('second');
  await sandbox.must(0, 'restore-point', 'create');
  await before.log.append('lost');
  const [first, , lost] = await toArray(before.log.read());
  await sandbox.must(0, 'sandbox', 'lose-metastore');
  for (const verb of ['wipe', 'start']) await sandbox.must(0, 'sandbox', verb, 's1', 's2', 's3');
  await sandbox.must(0, 'restore', '--to', 'latest', '--apply', '--yes');

  const { log } = await application();
  await log.append('new');
  expect(await readTexts(log, { after: first.cursor })).toEqual(['second', 'new']);
  await expect(readTexts(log, { after: lost.cursor })).rejects.toMatchObject({
    code: 'E_READER_DIVERGED',
    context: { position: '2', isExact: true },
  });

  await sandbox.must(0, 'sandbox', 'lose-metastore');
  await sandbox.must(0, 'rebuild-metastore', '--from-loglets', '--apply', '--yes');
  await expect(readTexts((await application()).log, { after: first.cursor })).rejects.toMatchObject({
    code: 'E_READER_DIVERGED',
    message: expect.stringContaining('absent.pem'),
    context: { isExact: false },
  });
});
