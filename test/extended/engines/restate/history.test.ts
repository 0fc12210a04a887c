import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { TaskPool } from '../../../../src/system/concurrency.ts';
import { realClock } from '../../../support/realClock.ts';
import { AFTER_ONE_STEP, SECRET, Shop } from '../../../support/restate/shop.ts';

const PAGE = await readFile(new URL('../../../../docs/restate/repair-objects.md', import.meta.url), 'utf8');
/** The values in the page's worked example. */
const EXAMPLE = { key: 'alice', from: '2026-03-01T14:00:00Z' };

/**
 * Returns the page's command that begins with these words, with the values of this run in place of the
 * example's.
 */
function fromPage(start: string, values: Partial<typeof EXAMPLE>): string[] {
  const line = PAGE.split('\n').find((one) => one.startsWith(`$ vlog-dr ${start}`));
  if (line === undefined) throw new Error(`the page has no command ${start}`);
  const replacements = new Map(
    Object.entries(values).map(([name, value]) => [EXAMPLE[name as 'key'], value]),
  );
  return line
    .split(' ')
    .slice(2)
    .map((word) => replacements.get(word) ?? word);
}

async function startShop(options: Parameters<Shop['start']>[0]): Promise<Shop> {
  const shop = await Shop.create();
  onTestFinished(async () => {
    await shop.stop();
    vi.unstubAllEnvs();
  });
  await shop.start(options);
  return shop;
}

test('following the manual repairs 100 of 10,000 objects under load', async () => {
  const shop = await startShop({ partitions: 4, hasSnapshots: true });
  const keys = Array.from({ length: 10_000 }, (_, index) =>
    index % 3 === 0 ? `顧客 ${index}` : `c${index}`,
  );
  const victims = keys.filter((_, index) => index % 100 === 0);
  const others = keys.filter((_, index) => index % 100 !== 0);
  const [complainer = '', written = ''] = [victims[50], victims[7]];
  await shop.fill(keys, { items: `["${SECRET}"]` });
  await shop.follow();
  for (const key of victims) await shop.call('attach', key, { name: 'photo', hex: 'ff00c3' });
  const expected = await shop.read();
  expect(expected.size).toBe(keys.length);

  const added = new Map<string, string[]>();
  const failures: unknown[] = [];
  let isLoading = true;
  const load = (async () => {
    for (let turn = 0; isLoading; turn += 1) {
      const key = others[(turn * 37) % 500] ?? '';
      await shop.call('add', key, `item ${turn}`).catch((error) => failures.push(error));
      added.set(key, [...(added.get(key) ?? [SECRET]), `item ${turn}`]);
      await realClock.sleep(20);
    }
  })();
  onTestFinished(() => {
    isLoading = false;
  });
  const from = await shop.markMoment();
  await shop.deploy('bad');
  await TaskPool.each(victims, 4, (key) => shop.call('tidy', key));
  await shop.deploy('fixed');
  await shop.awaitArchived();

  const shown = await shop.must(0, ...fromPage('history show', { key: complainer }));
  expect(shown.stdout).toMatch(/ tidy +cleared all state/);
  const diff = await shop.must(0, ...fromPage('history diff', { from }));
  expect(diff.stdout).toContain('wrote to 100 of them');
  const restore = fromPage('restore --to', { from });
  expect((await shop.must(0, ...restore)).stdout).toContain('restore 100 objects of cart');

  // The run is killed after it has saved the values.
  const running = shop.spawn([...restore, '--apply', '--yes'], AFTER_ONE_STEP);
  expect((await running.ended).signal).toBe('SIGKILL');
  await shop.call('add', written, 'during the repair');
  const [{ runId }] = JSON.parse((await shop.must(0, 'runs', 'list', '--json')).stdout).runs;
  const { outcomes } = await shop.json(3, 'runs', 'resume', runId);
  isLoading = false;
  await load;

  expect(outcomes).toHaveLength(victims.length);
  expect(outcomes.filter(({ outcome }: { outcome: string }) => outcome !== 'restored')).toEqual([
    { key: written, outcome: 'changed' },
  ]);
  const toHex = (value: unknown) => Buffer.from(JSON.stringify(value)).toString('hex');
  for (const [key, items] of added) expected.set(` ${key}`, { items: toHex(items) });
  expected.set(` ${written}`, { items: toHex(['during the repair']), tidied: toHex(true) });
  expect(failures).toEqual([]);
  expect(added.size).toBeGreaterThan(0);
  expect(await shop.read()).toEqual(expected);
});

test('scoped objects are restored on their own, and a past state that lacks an edit is never restored', async () => {
  const shop = await startShop({ hasScopes: true });
  await shop.follow();
  for (const scope of [undefined, 'acme', 'other']) await shop.call('add', 'alice', `of ${scope}`, scope);
  await shop.call('add', 'edited', 'before the edit');
  await shop.edit('cart', 'edited', { items: '["edited"]' });
  await shop.call('attach', 'huge', { name: 'photo', hex: 'fe'.repeat(3_000_000) });
  const past = await shop.read();
  const moment = await shop.markMoment();
  await shop.deploy('bad');
  for (const scope of [undefined, 'acme', 'other']) await shop.call('tidy', 'alice', undefined, scope);
  for (const key of ['edited', 'huge']) await shop.call('tidy', key);
  const damaged = await shop.read();
  await shop.awaitArchived();

  const range = ['--service', 'cart', '--from', moment, '--to', 'latest', '--scope', 'acme'];
  const diff = await shop.json(0, 'history', 'diff', ...range);
  expect(diff.objects).toMatchObject([{ key: 'alice', scope: 'acme' }]);
  await writeFile(join(shop.dir, 'keys.json'), JSON.stringify(diff));
  const restore = ['restore', '--to', moment, '--service', 'cart', '--skip-changed', '--apply', '--yes'];
  await shop.must(0, ...restore, '--keys-from', 'keys.json');
  expect(await shop.read()).toEqual(new Map([...damaged, ['acme alice', past.get('acme alice')]]));

  // A run reports a write as pending if the handler that locks the object outlasts it.
  const release = await shop.hold('alice');
  const { objects, outcomes } = await shop.json(3, ...restore, '--wait', '1s');
  expect(outcomes).toContainEqual({ key: 'alice', outcome: 'pending' });
  await release();
  await expect.poll(async () => (await shop.read()).get(' alice')).toEqual(past.get(' alice'));
  const repaired = await shop.read();
  expect(repaired.get('other alice')).toEqual(past.get('other alice'));
  // Restate 1.7 does not replay the edit, and limits the size of a request. Later versions may do better.
  const isSkipped = objects.find(({ key }: { key: string }) => key === 'edited').action === 'skip';
  expect(repaired.get(' edited')).toEqual((isSkipped ? damaged : past).get(' edited'));
  const isRejected = outcomes.find(({ key }: { key: string }) => key === 'huge').outcome === 'rejected';
  expect(repaired.get(' huge')?.photo === past.get(' huge')?.photo).toBe(!isRejected);

  const unknown = await shop.must(2, 'restore', '--to', moment, '--service', "../cart' OR '1'='1");
  expect(unknown.stderr).toContain('These services exist: cart, order.');
});
