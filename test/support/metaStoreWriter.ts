import { logId } from '../../src/core/ids.ts';
import { type Chain, identityOf } from '../../src/core/native/chain.ts';
import { openFileMetaStore } from '../../src/log/metastore/file.ts';
import { aChain, extended } from './chains.ts';

/** Extends the chain of log 1 until the test kills it, and prints each version once it is installed. */
const store = await openFileMetaStore({ dir: process.argv[2] ?? '' });
const LOG = logId('1');
for (;;) {
  const current = await store.get(LOG);
  const next: Chain =
    current === undefined ? aChain() : { ...extended(aChain()), version: current.version + 1 };
  const { outcome } = await store.compareAndSet(LOG, current && identityOf(current), next);
  if (outcome === 'installed') process.stdout.write(`${next.version}\n`);
}
