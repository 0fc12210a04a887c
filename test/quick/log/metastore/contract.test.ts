import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openFileMetaStore } from '../../../../src/log/metastore/file.ts';
import { metaStoreContract } from '../../../support/contract/metaStore.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';

metaStoreContract('memory', async () => {
  const store = new MemoryMetaStore();
  return { store, another: async () => store, stop: async () => {} };
});

metaStoreContract('file', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-metastore-'));
  return {
    store: await openFileMetaStore({ dir }),
    another: () => openFileMetaStore({ dir }),
    stop: () => rm(dir, { recursive: true }),
  };
});
