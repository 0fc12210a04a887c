import type { Files, Stores } from '../cli/app.ts';
import { type Options } from '../cli/options.ts';
import { METASTORE_FORMS, parseMetaStore } from '../config/normalize.ts';
import { describeValue } from '../config/problems.ts';
import { decodeAnyRegister } from '../core/codec/chain.ts';
import { usageError } from '../core/errors.ts';
import type { ChainEvidence, EvidenceOptions, RejectedEvidence } from '../core/evidence.ts';
import { SECOND_MS } from '../core/quantities.ts';
import { findSnapshot } from '../engines/backups.ts';
import type { Connection } from '../engines/connection.ts';
import type { Cluster } from '../engines/native/cluster.ts';
import type { ExtraEvidence } from '../engines/native/observe.ts';
import type { MetaStore } from '../log/metaStore.ts';

/**
 * The evidence that the flags name. Local paths are made absolute, so that a run can be resumed from another
 * directory.
 */
export function evidenceFrom(app: Files & Stores, options: Options<'rebuild-metastore'>): EvidenceOptions {
  const into = options.text('into');
  return {
    useRepository: options.flag('backup'),
    backups: options.texts('fromBackup'),
    caches: options.texts('fromCaches').map(app.absolute),
    metaStores: options.texts('fromMetastore').map((text) => locate(app, '--from-metastore', text)),
    dataDirs: options.texts('fromDataDir').map(app.absolute),
    ...(into !== undefined && { into: locate(app, '--into', into) }),
  };
}

/** An address is printed and saved with the plan, so it must not hold a password. */
function locate(app: Files, flag: string, text: string): string {
  const found = parseMetaStore(text);
  if (found === undefined) throw usageError(`${flag} takes ${METASTORE_FORMS}, not ${describeValue(text)}.`);
  if ('dir' in found) return app.absolute(found.dir);
  if (/\/\/[^/]*@/.test(text)) throw usageError(`${flag} takes an address without a user and password.`);
  return text;
}

/**
 * Long enough to verify all entries of a small cluster. For a large one, the operator is told that the check
 * is incomplete.
 */
const CHECK_SECONDS = 10;

/** How long each server may spend verifying its entries for a plan. */
export function parseCheckTime(
  options: Options<'rebuild-metastore' | 'force-new-cluster'>,
): Pick<ExtraEvidence, 'checkMs'> {
  const checkMs =
    options.duration('checkEntries', { bare: SECOND_MS, least: 0 }) ?? CHECK_SECONDS * SECOND_MS;
  return checkMs === 0 ? {} : { checkMs };
}

/** `into` is the MetaStore that the plan is made against. */
export async function openEvidence(
  app: Files & Stores,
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
      const decoded = decodeAnyRegister(await app.readText(name));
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
async function readBackups(
  { snapshots, metaStore, reporter }: Cluster,
  wanted: readonly string[],
): Promise<ChainEvidence[]> {
  if (wanted.length === 0) return [];
  if (snapshots === undefined)
    throw usageError('--from-backup requires a repository, but none is configured.');
  return Promise.all(
    wanted.map(async (id) => {
      const { chain } = await snapshots.read(await findSnapshot({ snapshots, metaStore, reporter }, id));
      return { source: 'snapshot' as const, name: `snapshot ${id}`, chain };
    }),
  );
}
