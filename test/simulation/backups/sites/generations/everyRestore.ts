import { logId as toLogId } from '../../../../../src/core/ids.ts';
import { admit, rebuildWithLoss } from '../../commands.ts';
import { includes, type KnownEntry, readAll } from '../../record.ts';
import { Site } from '../../site.ts';
import type { Backup, Estate, Generation } from './estate.ts';
import { type Access, run } from './product.ts';
import { findDifference, nameEntries, rehearse, requestExactly, toSelector } from './restores.ts';

type Promised = Pick<Backup, 'cluster' | 'name' | 'at'>;

/**
 * Says how one of the other kinds of restore fails to return a backup: `--append-first`, `restore LOG` and
 * `restore LOG --as`. Only a running cluster can restore single logs.
 */
export async function findFailedRestore(
  estate: Estate,
  access: Access,
  backup: Promised,
): Promise<string | undefined> {
  const { cluster } = backup;
  const opened = await rehearse(estate, access, { ...requestExactly(backup), order: 'append first' });
  const problem = findDifference(opened, cluster, backup);
  if (problem !== undefined) return `with --append-first, ${problem}`;
  if (cluster !== estate.production && cluster !== estate.copy) return undefined;
  const site = await replaceDisks(cluster, access.copy());
  const failure = (await restoreLogs(site, backup)) ?? (await restorePast(estate, site, backup));
  site.killAll();
  estate.world.note('single logs restored');
  return failure ?? (await restoreAfterRebuild(cluster, access.copy(), backup));
}

/**
 * The MetaStore is lost too, so the chains come from the bucket. Every entry must return, either by `restore LOG` or by
 * the restore that its plan names. A rebuild knows only the logs that have a snapshot, and only the ends that the
 * cluster's own backups show, so it is not held to entries beyond them that only a copy has.
 */
async function restoreAfterRebuild(
  cluster: Generation,
  access: Access,
  backup: Promised,
): Promise<string | undefined> {
  const site = await replaceDisks(cluster, access, { keepsMetaStore: false });
  const backedUp = await site.open().archive.loglets();
  await rebuildWithLoss(site.open(), site.world.logIds);
  const rebuilt = await site.metaStore.registers.list();
  const sources = new Map(rebuilt.map((logId) => [logId, logId]));
  for (const logId of rebuilt) {
    const to = (await run(site, 'restore', {}, { args: [logId] })).result?.outsideChain?.to;
    await run(site, 'restore', { apply: true, acceptLoss: [logId] }, { args: [logId] });
    if (to === undefined) continue;
    const as = toLogId(`${logId}-restored`);
    sources.set(as, logId);
    await run(site, 'restore', { to, as, apply: true }, { args: [logId] });
    site.world.note('entries outside a rebuilt chain restored');
  }
  const found = (await readAll(site)).map((entry) => ({ ...entry, logId: sources.get(entry.logId) }));
  site.killAll();
  const untrimmed = cluster
    .listReadable()
    .filter(
      ({ logId, position }) =>
        rebuilt.includes(logId) && backedUp.some((one) => one.logId === logId && position < one.to),
    );
  const problem = describeMissing(
    cluster.listReadable(backup.at).filter((entry) => includes(untrimmed, entry)),
    found,
  );
  return problem && `after a rebuild, \`restore LOG\` ${problem}`;
}

/** Returns the cluster as it would be if every LogServer had a new disk. */
async function replaceDisks(
  { site: lost }: Generation,
  access: Access,
  { keepsMetaStore = true } = {},
): Promise<Site> {
  const site = new Site(lost.world, access as never, lost);
  site.name = lost.name;
  const [from, to] = [lost.metaStore.registers, site.metaStore.registers];
  if (keepsMetaStore) {
    for (const logId of await from.list()) await to.compareAndSet(logId, undefined, await from.get(logId));
    const restore = await from.getRestore();
    if (restore !== undefined) await to.compareAndSetRestore(undefined, restore);
  }
  for (const id of site.servers.keys()) await admit(site.open(), id);
  return site;
}

async function restoreLogs(site: Site, { cluster, at }: Promised): Promise<string | undefined> {
  const errors: string[] = [];
  for (const logId of site.world.logIds) {
    // The command cannot know whether the last loglet had further entries, so it always needs this consent.
    const { error } = await run(site, 'restore', { apply: true, acceptLoss: [logId] }, { args: [logId] });
    if (error !== undefined) errors.push(error.message);
  }
  const untrimmed = cluster.listReadable();
  const owed = cluster.listReadable(at).filter((entry) => includes(untrimmed, entry));
  const problem = describeMissing(owed, await readAll(site));
  return problem && `\`restore LOG\` ${problem}. ${errors.join(' ')}`;
}

async function restorePast({ sampler }: Estate, site: Site, backup: Promised): Promise<string | undefined> {
  const source = sampler.pick(site.world.logIds);
  const as = toLogId('past');
  const values = { to: toSelector(backup), as, apply: true };
  const { error } = await run(site, 'restore', values, { args: [source] });
  if (error !== undefined) return `\`restore LOG --as\` fails: ${error.message}`;
  const owed = backup.cluster.listReadable(backup.at).filter(({ logId }) => logId === source);
  const found = (await readAll(site)).filter(({ logId }) => logId === as);
  const problem = describeMissing(owed, found);
  return problem && `\`restore LOG --as\` ${problem}`;
}

function describeMissing(owed: readonly KnownEntry[], found: readonly KnownEntry[]): string | undefined {
  const missing = owed.filter((entry) => !includes(found, entry));
  return missing.length > 0 ? `lacks ${nameEntries(missing)}` : undefined;
}
