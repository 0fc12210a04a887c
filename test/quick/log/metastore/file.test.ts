import { mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { clusterId, logId } from '../../../../src/core/ids.ts';
import { type Chain, identityOf } from '../../../../src/core/native/chain.ts';
import type { MetaStore } from '../../../../src/log/metaStore.ts';
import { openFileMetaStore } from '../../../../src/log/metastore/file.ts';
import { aChain, chainVersions, extended } from '../../../support/chains.ts';
import { collect } from '../../../support/snapshots.ts';

const LOG = logId('1');
const OTHER = clusterId('99999999-9999-4999-8999-999999999999');

describe('the file MetaStore', () => {
  let dir: string;
  let store: MetaStore;
  let files: () => Promise<string[]>;

  beforeEach(async () => {
    dir = await mkdtemp(join(tmpdir(), 'vlog-dr-metastore-'));
    store = await openFileMetaStore({ dir });
    files = async () =>
      (await readdir(join(dir, 'logs', LOG))).sort().map((name) => join(dir, 'logs', LOG, name));
    const [first, second] = chainVersions(aChain(), 2) as [Chain, Chain];
    await store.compareAndSet(LOG, undefined, first);
    await store.compareAndSet(LOG, identityOf(first), second);
  });
  afterEach(() => rm(dir, { recursive: true, force: true }));

  test('reports a corrupt newest value instead of falling back to an older one', async () => {
    const newest = (await files()).at(-1) as string;
    const text = await readFile(newest, 'utf8');
    for (const damaged of [text.replace('"trimPoint":"0"', '"trimPoint":"1"'), text.slice(0, -20), '']) {
      await writeFile(newest, damaged);
      await expect(store.get(LOG)).rejects.toMatchObject({ failure: 'corrupt' });
      const attempt = store.compareAndSet(LOG, identityOf(aChain()), extended(aChain(), 3n));
      await expect(attempt).rejects.toMatchObject({ failure: 'corrupt' });
    }
  });

  test('lets exactly one writer that expects an empty register supersede a corrupt value', async () => {
    const damaged = (await files()).at(-1) as string;
    await writeFile(damaged, 'damaged');
    await expect(store.proveWritable(LOG)).rejects.toMatchObject({ failure: 'corrupt' });
    const another = await openFileMetaStore({ dir });
    const rivals = [3n, 4n].map((trimPoint) => aChain({ trimPoint }));
    const outcomes = await Promise.all(
      rivals.map((chain, index) => (index === 0 ? store : another).compareAndSet(LOG, undefined, chain)),
    );
    const won = rivals[outcomes.findIndex(({ outcome }) => outcome === 'installed')];
    expect(outcomes).toContainEqual({ outcome: 'conflict', current: won });
    expect(await store.get(LOG)).toEqual(won);
    expect(await readFile(damaged, 'utf8')).toBe('damaged');
    expect(await collect(store.history(LOG))).toEqual([chainVersions(aChain(), 2)[0], won]);
  });

  test('rejects a chain of another cluster, and refuses to open for another cluster', async () => {
    const chain = aChain({ clusterId: OTHER, logId: logId('2') });
    const attempt = store.compareAndSet(chain.logId, undefined, chain);
    await expect(attempt).rejects.toMatchObject({ code: 'E_WRONG_CLUSTER' });
    await expect(openFileMetaStore({ dir, clusterId: OTHER })).rejects.toMatchObject({
      code: 'E_WRONG_CLUSTER',
    });
    expect(await store.list()).toEqual([LOG]);
  });

  test('reports a missing directory as unavailable, not as empty', async () => {
    await rename(dir, `${dir}-gone`);
    await expect(store.get(LOG)).rejects.toMatchObject({ failure: 'unavailable' });
    await expect(store.list()).rejects.toMatchObject({ failure: 'unavailable' });
    expect(await store.health()).toMatchObject({ health: 'lost' });
    await rename(`${dir}-gone`, dir);
    expect(await store.get(LOG)).toMatchObject({ version: 2 });
  });

  test('treats a register as new after its directory was deleted', async () => {
    await rm(join(dir, 'logs', LOG), { recursive: true });
    expect(await store.get(LOG)).toBeUndefined();
    await store.compareAndSet(LOG, undefined, aChain({ trimPoint: 0n, version: 7 }));
    expect(await store.get(LOG)).toMatchObject({ version: 7 });
  });

  test.each(['..', '../escape', '.hidden', 'a/b', ''])(
    'does not use the log name "%s" as a path',
    async (name) => {
      await expect(store.get(logId(name))).rejects.toMatchObject({ failure: 'notFound' });
    },
  );

  test('refuses to store a chain that could not be read back', async () => {
    const nonsense = { ...extended(extended(aChain())), segments: [] };
    const attempt = store.compareAndSet(LOG, identityOf(extended(aChain())), nonsense);
    await expect(attempt).rejects.toThrow(/not a chain/);
    expect(await files()).toHaveLength(2);
  });
});
