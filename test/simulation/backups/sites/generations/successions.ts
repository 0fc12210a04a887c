import { includes, readAll } from '../../record.ts';
import { type Backup, check, checkStep, type Estate, Generation, listRetained, type Step } from './estate.ts';
import { ObjectStore } from './objectStore.ts';
import { Access, run } from './product.ts';
import { findDifference, nameEntries, type Order, type Request, restore, toSelector } from './restores.ts';
import { describeFailure, work } from './routine.ts';
import { BEST_HISTORY } from './rules.ts';

/** The restores that the operator really runs: after a loss, at a second site, and for a copy. */

export const NAME = 'orders';

const ORDERS: readonly Order[] = ['copy first', 'copy first', 'append first', 'unfinished'];

export interface Choice {
  readonly order?: Order;
  /** By default, the operator wants `latest` in most restores. */
  readonly to?: 'latest' | 'earliest';
}

function pickBackup(estate: Estate, { to }: Choice): Backup | undefined {
  const { world, production, former } = estate;
  const past = listRetained(estate).filter(({ cluster }) => [production, ...former].includes(cluster));
  if (to !== undefined) return to === 'earliest' ? past[0] : undefined;
  return world.rng.chance(0.3) ? world.rng.some(past, 1)[0] : undefined;
}

/** Restores production's history. If the command refuses a time, the operator names the cluster of that time. */
async function restoreProduction(
  estate: Estate,
  how: Pick<Request, 'config' | 'namesHistory' | 'asCopy'>,
  choice: Choice,
): Promise<Generation | undefined> {
  const { world, access, production, former } = estate;
  const { order = world.rng.pick(ORDERS) } = choice;
  const backup = pickBackup(estate, choice);
  const history = backup?.cluster ?? production;
  const request = { ...how, order, history, to: backup ? toSelector(backup) : 'latest' };
  const configured = how.asCopy ? undefined : [production, ...former].find(({ site }) => site === how.config);
  const namesHistory = how.namesHistory || ![production, ...production.predecessors].includes(history);
  let restored = await restore(estate, access, { ...request, namesHistory });
  if (restored.error && backup && !namesHistory)
    restored = await restore(estate, access, { ...request, namesHistory: true });
  const problem = findDifference(
    restored,
    history,
    backup ?? { at: Infinity, owed: production.listBackedUp() },
  );
  const invariant = restored.exit === 0 ? BEST_HISTORY : 'a restore of a retained backup succeeds';
  if (!checkStep(estate, invariant, problem && `for ${request.to} of ${history.label}, ${problem}`)) return;
  await world.sleep(100);
  const predecessors = [history, ...(configured ? [configured] : [])].flatMap((one) => [
    one,
    ...one.predecessors,
  ]);
  // A second site begins as a copy, so it has no say in the backups of the first.
  const replaced = predecessors.filter(
    ({ site }) => configured && [NAME, site.name].includes(how.config.name),
  );
  const cluster = new Generation(restored.site, restored.found, { predecessors, replaced });
  cluster.isUncopied = order === 'unfinished';
  world.note(`restored: ${order}`, cluster.label);
  return cluster;
}

async function replaceProduction(
  estate: Estate,
  how: Pick<Request, 'config' | 'namesHistory'>,
  choice: Choice,
) {
  const { world, production, former } = estate;
  production.site.killAll();
  const restored = await restoreProduction(estate, how, choice);
  if (restored === undefined) return;
  former.push(production);
  estate.production = restored;
  if (former.length === 2) world.note('third generation');
  // In a drawn history, a cluster may be lost again before its first moment.
  if (choice.to !== undefined || world.rng.chance(0.85)) await work(estate);
}

export function loseProduction(estate: Estate, choice: Choice = {}): Promise<void> {
  return replaceProduction(estate, { config: estate.production.site }, choice);
}

/** Production moves to a second site with another name, or from there back to the first. */
export async function changeSite(estate: Estate, choice: Choice = {}): Promise<void> {
  const { world, production, former } = estate;
  const isAway = production.site.name !== NAME;
  const home = former.findLast(({ site }) => site.name === NAME);
  const config = isAway ? home.site : { name: `standby-${former.length}` };
  await replaceProduction(estate, { config, namesHistory: true }, choice);
  world.note(isAway ? 'failback' : 'failover');
}

/** The operator shuts an earlier copy down, and leaves its backups in the repository. */
export async function makeCopy(estate: Estate, choice: Choice = {}): Promise<void> {
  const { world, production } = estate;
  estate.copy?.site.killAll();
  const config = world.rng.pick([{ name: 'staging' }, production.site]);
  estate.copy = await restoreProduction(estate, { config, namesHistory: true, asCopy: true }, choice);
  if (estate.copy !== undefined && choice.to === undefined && world.rng.chance(0.7))
    await work(estate, estate.copy);
}

/** `repair` finishes the copies of the history. The servers must then have every entry without the repository. */
export const finishCopies: Step = async (estate) => {
  const { world, access, production, copy } = estate;
  for (const cluster of [production, copy]) {
    if (!cluster?.isUncopied) continue;
    const invariant = 'a repair finishes the copy of the history';
    const repair = () => run(cluster.site, 'repair', { apply: true });
    // A repair may end by asking for another one.
    const first = await repair();
    check(estate, invariant, describeFailure('repair', first.exit === 0 ? first : await repair()));
    cluster.site.bucket = new Access(new ObjectStore(world.scheduler, false), undefined) as never;
    const found = await readAll(cluster.site);
    cluster.site.bucket = access as never;
    const missing = cluster.listReadable().filter((entry) => !includes(found, entry));
    const problem = `the servers of ${cluster.label} lack ${nameEntries(missing)}`;
    checkStep(estate, invariant, missing.length > 0 ? problem : undefined);
    cluster.isUncopied = false;
    world.note('copy of the history finished');
  }
};
