import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmod, mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ownTmpdir } from '../../../support/cli.ts';
import {
  findOpenFiles,
  findOpenListeners,
  HAS_OTHER_ACCOUNT,
  listChildren,
  listListeners,
} from '../../../support/otherAccount.ts';
import { Incident } from '../../../support/restate/incident/incident.ts';
import { AFTER_ONE_STEP, type Carts, post, SECRET, Shop } from '../../../support/restate/shop.ts';
import { eventually } from '../../../support/restate.ts';

/**
 * A bad release empties some carts, and an operator clears others by mistake. The tests build on each other.
 */

const BIN = new URL('../../../../bin/vlog-dr.js', import.meta.url).pathname;
const ODD = ["o'b\\'r\"ien\\", "x' OR '1'='1", 'a/b %2F', 'line\nbreak\u001b[31m', '日本語🛒', '=1+1'];
const TIDIED = ['alice', 'used again', 'written', 'locked', 'busy', ...ODD];
/** No URL can name these keys, so only the admin API can write to them. */
const CLEARED = ['..', ''];

const shop = await Shop.create();
let moment: string;
let badDeployment: string;
let past: Carts;
let damaged: Carts;

beforeAll(async () => {
  await shop.start();
  await shop.follow();
  for (const key of [...TIDIED, 'bystander', 'idle']) await shop.call('add', key, SECRET);
  for (const key of CLEARED) await shop.edit('cart', key, { items: `["${SECRET}"]` });
  await shop.call('attach', 'alice', { name: 'photo', hex: '00ff80' });
  await shop.call('attach', 'alice', { name: '__proto__', hex: '' });
  await shop.call('order/run', 'alice', SECRET);
  past = await shop.read();
  moment = await shop.markMoment();
  badDeployment = await shop.deploy('bad');
  for (const key of [...TIDIED, 'created']) await shop.call('tidy', key);
  for (const key of CLEARED) await shop.edit('cart', key, {});
  await shop.edit('order', 'alice', {});
  await shop.deploy('fixed');
  await shop.call('add', 'bystander', 'later');
  await shop.awaitArchived();
  // This change is only in the cluster's log.
  await shop.stopFollowing();
  await shop.call('add', 'used again', 'later');
  damaged = await shop.read();
});

afterAll(() => shop.stop());

const keysOf = (objects: readonly { key: string }[]) => objects.map(({ key }) => key).sort();
const pick = (carts: Carts, keys: readonly string[]) => keys.map((key) => carts.get(` ${key}`));

test('history show lists the calls and changes of one object, and not those of a workflow with the same key', async () => {
  const { events } = await shop.json(0, 'history', 'show', 'cart', 'alice');
  expect(events.filter(({ kind }: { kind: string }) => /set|clear|edit/.test(kind))).toMatchObject([
    { handler: 'add', name: 'items', value: { utf8: `["${SECRET}"]` } },
    { handler: 'attach', name: 'photo', value: { hex: '00ff80' } },
    { handler: 'attach', name: '__proto__', value: { utf8: '' } },
    { handler: 'tidy', kind: 'clear all', deployment: badDeployment },
    { handler: 'tidy', name: 'tidied' },
  ]);
  const { stdout } = await shop.must(0, 'history', 'show', 'cart', '..', '--from', moment);
  expect(stdout).toMatch(/^TIME.*\n\S+Z +\(admin API\) +cleared all state\n\n/);
});

test('history query prints CSV in which no key is a formula', async () => {
  const sql = "SELECT NULL AS nothing, service_key FROM state WHERE service_key LIKE '=%'";
  const { stdout } = await shop.must(0, 'history', 'query', '--at', moment, '--format', 'csv', sql);
  expect(stdout).toBe(`"nothing","service_key"\r\n,"'=1+1"\r\n`);
});

test('history query and history diff print JSON that matches their schemas', async () => {
  const sql = "SELECT DISTINCT service_key FROM state WHERE service_key = 'alice'";
  const { rows } = await shop.json(0, 'history', 'query', '--at', moment, sql);
  expect(rows).toEqual([{ service_key: 'alice' }]);
  const diff = await shop.json(0, 'history', 'diff', '--service', 'cart', '--from', moment, '--key', 'alice');
  expect(diff.objects).toMatchObject([{ key: 'alice' }]);
});

test.each(['SIGINT', 'SIGKILL'] as const)(
  'the node of history query is private, and gone after %s',
  async (signal) => {
    const root = await ownTmpdir();
    // One of the directories is too long for a unix socket.
    const TMPDIR = join(root, signal === 'SIGINT' ? 'long'.repeat(30) : 't');
    await mkdir(TMPDIR);
    await chmod(root, 0o711);
    const args = [BIN, 'history', 'query', '--at', moment, '--json', '--config', shop.config];
    const child = spawn(process.execPath, args, {
      env: { ...process.env, TMPDIR },
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    const exited = once(child, 'exit');
    try {
      const [line] = await Promise.race([once(createInterface(child.stdout), 'line'), exited]);
      const ask = () => post(`${JSON.parse(line).adminUrl}/query`, { query: 'SELECT * FROM sys_deployment' });
      expect(await ask()).toEqual({ rows: [] });
      const listeners = await listListeners([child.pid ?? 0, ...(await listChildren(child.pid ?? 0))]);
      if (HAS_OTHER_ACCOUNT) expect(await findOpenListeners(listeners)).toEqual([]);
      if (HAS_OTHER_ACCOUNT) expect(await findOpenFiles(TMPDIR)).toEqual([]);
      // The node has a fabric and an admin socket, and the command serves the admin API and the snapshots.
      expect(listeners).toHaveLength(4);
      child.kill(signal);
      expect(await exited).toEqual(signal === 'SIGINT' ? [0, null] : [null, signal]);
      await eventually(
        'the removal',
        async () => !(await readdir(TMPDIR)).some((name) => /restore|sockets/.test(name)),
      );
      await expect(ask()).rejects.toThrow();
    } finally {
      child.kill('SIGKILL');
      await rm(root, { recursive: true, force: true });
    }
  },
);

test('a moment outside the archive is refused, without advice to restore the whole cluster', async () => {
  const { stdout } = await shop.run('restore', '--to', '2100-01-01T00:00:00Z', '--service', 'cart', '--json');
  expect(JSON.parse(stdout).error).toMatchObject({
    code: 'E_NOT_RESTORABLE',
    hint: expect.stringMatching(/^Repeat the command with \d{4}-/),
  });
});

test('history diff lists what changed, and escapes the keys for the terminal', async () => {
  const { stdout } = await shop.must(0, 'history', 'diff', '--service', 'cart', '--from', moment);
  expect(stdout).toMatch(/^bystander +items +\["sesame"\] +\["sesame","later"\]$/m);
  expect(stdout).toMatch(/^alice +photo +0x00ff80 +\(none\)$/m);
  expect(stdout).toContain('line\\nbreak\\u001b[31m');
  expect(stdout).not.toContain('idle');
});

test('a name that matches nothing ends with exit code 3 and a suggestion, and a printed key is accepted', async () => {
  const names = ['--key', 'a%2Fb%20%252F', '--key', 'alice ', '--handler', 'tidy', '--handler', 'Tidy'];
  const { objects, unresolved } = await shop.json(
    3,
    'restore',
    '--to',
    moment,
    '--service',
    'cart',
    ...names,
  );
  expect(keysOf(objects)).toEqual(['a/b %2F']);
  expect(unresolved).toEqual(
    ['alice', 'tidy'].map((name) => expect.stringContaining(`Did you mean ${name}?`)),
  );
  expect((await shop.must(3, 'history', 'show', 'cart', 'Alice')).stdout).toContain('Did you mean alice?');
  expect(await shop.json(0, 'history', 'show', 'cart', 'a%2Fb%20%252F')).toMatchObject({ key: 'a/b %2F' });
});

test('an object needs its own consent if it would be erased, or has a later change that the archive lacks', async () => {
  const args = ['restore', '--to', moment, '--service', 'cart', '--handler', 'tidy', '--apply', '--yes'];
  const { stdout, stderr } = await shop.must(4, ...args, '--json');
  expect(JSON.parse(stdout).error.context.needs).toEqual([
    '--accept-overwrite created',
    '--accept-overwrite used%20again',
  ]);
  expect(stdout + stderr).not.toContain(SECRET);
  expect(await shop.read()).toEqual(damaged);
});

test('a killed restore is resumed, reports the objects that were written meanwhile, and can be undone', async () => {
  const keys = [...TIDIED, ...CLEARED, 'created'];
  await writeFile(join(shop.dir, 'keys.json'), JSON.stringify({ objects: keys.map((key) => ({ key })) }));
  const selection = ['--to', moment, '--service', 'cart', '--keys-from', 'keys.json', '--skip-changed'];
  const plan = await shop.must(0, 'restore', ...selection, '--plan-out', 'plan.json');
  expect(plan.stdout).toMatch(/^alice +items +\["sesame"\] +\(none\)$/m);

  // The first process is killed after it has saved the values, and the second after it has written them.
  expect((await shop.spawn(['apply', 'plan.json', '--yes'], AFTER_ONE_STEP).ended).signal).toBe('SIGKILL');
  const [{ runId }] = JSON.parse((await shop.must(0, 'runs', 'list', '--json')).stdout).runs;
  await shop.call('add', 'written', 'meanwhile');
  const releases = [await shop.hold('locked'), await shop.hold('busy', 'meanwhile')];
  expect((await shop.spawn(['runs', 'resume', runId], AFTER_ONE_STEP).ended).signal).toBe('SIGKILL');
  await shop.call('add', '=1+1', 'after the write');
  for (const release of releases) await release();
  const { outcomes, savedTo, undo } = await shop.json(3, 'runs', 'resume', runId);

  const others = outcomes.filter(({ outcome }: { outcome: string }) => outcome !== 'restored');
  expect(others).toEqual(['busy', 'written'].map((key) => ({ key, outcome: 'changed' })));
  const repaired = await shop.read();
  const { error } = JSON.parse((await shop.must(4, 'apply', 'plan.json', '--yes', '--json')).stdout);
  expect(error).toMatchObject({ code: 'E_PLAN_OUT_OF_DATE', context: { runId } });
  const items = (key: string) =>
    JSON.parse(Buffer.from(repaired.get(` ${key}`)?.items ?? '', 'hex').toString());
  expect(['written', 'busy', '=1+1'].map(items)).toEqual([
    ['meanwhile'],
    ['meanwhile'],
    [SECRET, 'after the write'],
  ]);
  const restored = keys.filter((key) => !['written', 'busy', '=1+1', 'used again'].includes(key));
  expect(pick(repaired, restored)).toEqual(pick(past, restored));
  const untouched = ['used again', 'bystander', 'idle'];
  expect(pick(repaired, untouched)).toEqual(pick(damaged, untouched));

  expect((await stat(savedTo)).mode & 0o077).toBe(0);
  for (const file of ['plan.json', 'journal.jsonl'])
    expect(await readFile(join(savedTo, '..', file), 'utf8')).not.toMatch(/sesame|c2VzYW1l|meanwhile/);

  expect(undo).toBe(`vlog-dr restore --undo ${runId} --apply`);
  const undone = await shop.json(
    0,
    'restore',
    '--undo',
    runId,
    '--accept-overwrite',
    '=1+1',
    '--apply',
    '--yes',
  );
  expect(keysOf(undone.outcomes)).toEqual([...restored, '=1+1'].sort());
  expect(pick(await shop.read(), [...restored, '=1+1'])).toEqual(pick(damaged, [...restored, '=1+1']));
});

test('the state of a workflow is restored', async () => {
  await shop.must(0, 'restore', '--to', moment, '--service', 'order', '--apply', '--yes');
  expect(await shop.read('order')).toEqual(
    new Map([[' alice', { status: Buffer.from(`"${SECRET}"`).toString('hex') }]]),
  );
});

test('a seeded incident is repaired as the true history of its application requires', async () => {
  await shop.follow('started');
  await new Incident(shop, 2).run({ restoresCluster: false });
});
