import type { Files } from '../../cli/app.ts';
import { parseMetaStore } from '../../config/normalize.ts';
import { decodeAnyRegister } from '../../core/codec/chain.ts';
import { usageError } from '../../core/errors.ts';
import type { ChainEvidence, EvidenceOptions, RejectedEvidence } from '../../core/evidence.ts';
import type { Drivers } from '../../engines/clusters/drivers.ts';
import { findSnapshot } from '../../engines/native/backup/snapshots.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import type { Connection } from '../../engines/native/connection.ts';
import type { ExtraEvidence } from '../../engines/native/observe/observe.ts';
import type { MetaStore } from '../../log/metaStore.ts';

/** `into` is the MetaStore that the plan is made against. */
export async function openEvidence(
  app: Files & Drivers,
  { cluster, config }: Connection,
  evidence: EvidenceOptions,
): Promise<{ readonly extra: ExtraEvidence; readonly into: MetaStore }> {
  const { caches, rejected } = await readCaches(app, evidence.caches);
  const metaStores = await Promise.all(
    evidence.metaStores.map(async (name) => {
      // Opening a register directory creates it, so check first: a mistyped path must not become an empty
      // MetaStore.
      if (!isAddress(name)) await app.filesAt(name);
      return { name, metaStore: await app.openMetaStore(name, config) };
    }),
  );
  const into = evidence.into === undefined ? undefined : await app.openMetaStore(evidence.into, config);
  // If the target is a different MetaStore, the contents of the configured one are evidence too.
  if (into !== undefined) metaStores.push({ name: 'the configured MetaStore', metaStore: cluster.metaStore });
  return {
    into: into ?? cluster.metaStore,
    extra: {
      useRepository: evidence.useRepository,
      dataDirs: evidence.dataDirs.map((name) => ({ name, inventory: () => app.readInventory(name) })),
      caches: [...caches, ...(await readBackups(cluster, evidence.backups))],
      rejected,
      metaStores,
    },
  };
}

function isAddress(location: string): boolean {
  const found = parseMetaStore(location);
  return found !== undefined && !('dir' in found);
}

async function readCaches(app: Files, locations: readonly string[]) {
  const caches: ChainEvidence[] = [];
  const rejected: RejectedEvidence[] = [];
  for (const location of locations) {
    for (const name of await app.filesAt(location)) {
      const decoded = decodeAnyRegister(await app.readJsonText(name));
      if (decoded.ok) caches.push({ source: 'cache', name, chain: decoded.value });
      else rejected.push({ source: 'cache', name, problem: decoded.problem });
    }
  }
  return { caches, rejected };
}

/**
 * Reads older snapshots that the operator wants compared with the other evidence. They are named as in
 * `backups list`.
 */
async function readBackups({ snapshots }: Cluster, wanted: readonly string[]): Promise<ChainEvidence[]> {
  if (wanted.length === 0) return [];
  if (snapshots === undefined)
    throw usageError('--from-backup requires a repository, but none is configured.');
  return Promise.all(
    wanted.map(async (id) => {
      const { chain } = await snapshots.read(await findSnapshot({ snapshots }, id));
      return { source: 'snapshot' as const, name: `snapshot ${id}`, chain };
    }),
  );
}
