import { type ClusterId, clusterId } from '../../../../../src/core/ids.ts';
import { formatTime } from '../../../../../src/core/moment.ts';
import { acknowledgedBefore, includes, type KnownEntry, readAll } from '../../record.ts';
import { Site } from '../../site.ts';
import type { Backup, Estate, Generation } from './estate.ts';
import { type Access, type Outcome, run } from './product.ts';

export type Order = 'copy first' | 'append first' | 'unfinished';

export interface Request {
  /** The configuration with which the restore is run. Without an id, it is a new one. */
  readonly config: { readonly name: string; readonly clusterId?: ClusterId };
  readonly to: string;
  /** The cluster that the operator means. `--from` names it at once, or only if the command asks. */
  readonly history: Generation;
  readonly namesHistory?: boolean;
  readonly asCopy?: boolean;
  readonly order?: Order;
  readonly acceptsLoss?: boolean;
}

export interface Restored extends Outcome {
  readonly site: Site;
  /** The entries that a reader gets. Absent unless the logs were opened. */
  readonly found?: KnownEntry[];
}

export function toSelector({ name, at }: Pick<Backup, 'name' | 'at'>): string {
  return name ?? formatTime(at);
}

/** Runs `restore --to` on empty servers. */
export async function restore(estate: Estate, access: Access, request: Request): Promise<Restored> {
  const { world, production } = estate;
  const { config, to, history, order = 'copy first' } = request;
  const id = config.clusterId ?? clusterId(world.process('init').random.uuid());
  const site = new Site(world, access as never, { clusterId: id, servers: production.site.servers });
  site.name = config.name;
  const values = {
    to,
    apply: true,
    ...(request.asCopy && { asCopy: true }),
    ...(order !== 'copy first' && { appendFirst: true }),
    ...(request.acceptsLoss && { acceptLoss: ['all'] }),
  };
  const attempt = (more = {}): Promise<Outcome> =>
    (order === 'unfinished' ? runUntilCopy : run)(site, 'restore', { ...values, ...more });
  const named = { from: history.site.clusterId };
  let outcome = await attempt(request.namesHistory ? named : {});
  if (!request.namesHistory && outcome.error?.context?.histories !== undefined)
    outcome = await attempt(named);
  return { ...outcome, site, ...(outcome.exit !== undefined && { found: await readAll(site) }) };
}

/** Kills the restore when it begins to copy the history. That counts as a success, because the logs are open. */
async function runUntilCopy(site: Site, verb: 'restore', values): Promise<Outcome> {
  const process = site.world.process(verb);
  process.beforeCall = (what) => {
    if (what.startsWith('repair')) process.kill();
  };
  const outcome = await process.whileAlive(run(site, verb, values, { process }));
  return outcome === 'died' ? { exit: 0 } : outcome;
}

/** Restores from a copy of the bucket, so that the history is not affected. */
export async function rehearse(estate: Estate, access: Access, request: Request): Promise<Restored> {
  const restored = await restore(estate, access.copy(), request);
  restored.site.killAll();
  estate.world.note('restore checked');
  return restored;
}

/** The request that depends least on the other clusters: a new configuration, and the id of the backup's cluster. */
export function requestExactly(backup: Pick<Backup, 'cluster' | 'name' | 'at'>): Request {
  const history = backup.cluster;
  return { config: { name: 'check' }, to: toSelector(backup), history, namesHistory: true, asCopy: true };
}

/** Says how a restore differs from the cluster at that time. Trimmed entries may be present or absent. */
export function findDifference(
  { exit, error, found }: Restored,
  cluster: Generation,
  { at, owed = cluster.listReadable(at) }: { readonly at: number; readonly owed?: readonly KnownEntry[] },
): string | undefined {
  if (found === undefined) return `the restore fails: ${error.message}`;
  const known = acknowledgedBefore(cluster.record.entries, at);
  const foreign = found.filter((entry) => !includes(known, entry));
  const missing = owed.filter((entry) => !includes(found, entry));
  if (missing.length > 0) return `the restore exits with ${exit}, and lacks ${nameEntries(missing)}`;
  if (foreign.length > 0) return `the restore exits with ${exit}, and adds ${nameEntries(foreign)}`;
  return exit === 0 ? undefined : `the restore exits with ${exit}`;
}

export function nameEntries(entries: readonly KnownEntry[]): string {
  const names = entries.slice(0, 3).map(({ logId, position }) => `${logId}@${position}`);
  return `${names.join(' ')}${entries.length > 3 ? ` and ${entries.length - 3} more entries` : ''}`;
}
