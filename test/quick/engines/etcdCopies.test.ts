import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { EtcdAdmin } from '../../../src/engines/metastore/etcd/etcdAdmin.ts';
import type { Closable } from '../../../src/engines/metastore/etcd/options.ts';

let dir = '';
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-copies-'));
  await mkdir(join(dir, 'old'));
});
afterAll(() => rm(dir, { recursive: true, force: true }));

const open = async (place: string) => ({ place, close: async () => {} });

/** An `EtcdAdmin` for a fake file MetaStore whose content is the text of one file. */
function adminOf(openFile: (place: string) => Promise<Closable & { readonly place: string }>) {
  const engine = {
    openFile,
    read: async ({ place }: { place: string }) => ({
      held: { text: await readFile(join(place, 'metastore.json'), 'utf8') },
      problems: [],
    }),
  };
  const options = {
    members: [],
    credentials: {},
    workDir: join(dir, 'work'),
    clock: { now: Date.now, sleep: async () => {} },
  };
  return new EtcdAdmin(options as never, engine as never, 'file');
}

const survivor = () => ({ origin: 'data directory', name: join(dir, 'old') }) as const;

test('reads the current data of the survivor, not a stale copy that a killed run left', async () => {
  await writeFile(join(dir, 'old', 'metastore.json'), 'before');
  await new Promise<void>((copied) => {
    const killed = adminOf(() => {
      copied();
      return new Promise(() => {});
    });
    void killed.read(survivor());
  });
  await writeFile(join(dir, 'old', 'metastore.json'), 'now');
  expect(await adminOf(open).read(survivor())).toMatchObject({ text: 'now' });
});

test('calls the plan out of date if its survivor is no longer a configured member', async () => {
  await expect(adminOf(open).read({ origin: 'member', name: 'm9' })).rejects.toMatchObject({
    code: 'E_PLAN_OUT_OF_DATE',
  });
});

test('tolerates a truncated record that a killed run left', async () => {
  await mkdir(join(dir, 'work', 'run'), { recursive: true });
  await writeFile(join(dir, 'work', 'run', 'isolated.running.json'), '{"etcd":');
  expect(await adminOf(open).read(survivor())).toMatchObject({ text: 'now' });
});
