import { includes, readAll } from '../../record.ts';
import { type Backup, check, type Estate, type Generation, listRetained, listRunning } from './estate.ts';
import type { Access } from './product.ts';
import { checkReports } from './reports.ts';
import {
  findDifference,
  nameEntries,
  type Request,
  rehearse,
  requestExactly,
  toSelector,
} from './restores.ts';

const RETAINED = 'no command makes a retained backup unrestorable';
const READABLE = 'no command takes entries from a running cluster';
export const BEST_HISTORY = 'a restore that succeeds returns the best history';
const STALE_KEYS = 'a restore with stale keys does not succeed with an older moment';
const EXPIRED = 'a restore to an expired time does not succeed with an older moment';
const CONSENT = 'a restore is possible with the consent that it asks for';

/** Checks the three rules with real restores from copies of the bucket. Unless it is thorough, it takes samples. */
export async function checkRules(estate: Estate, isThorough: boolean): Promise<void> {
  const { sampler } = estate;
  const retained = listRetained(estate);
  for (const backup of isThorough ? retained : sampler.some(retained, 1))
    check(estate, RETAINED, await findLoss(estate, backup));
  const running = listRunning(estate);
  for (const cluster of running) if (cluster.isUncopied) await checkReadable(estate, cluster);
  for (const cluster of isThorough ? running : sampler.some(running, 1))
    await checkReports(estate, cluster, isThorough);
  await checkChoices(estate, isThorough);
}

/** Says why a backup cannot be restored, and stops counting on it in that case. */
export async function findLoss(estate: Estate, backup: Backup): Promise<string | undefined> {
  const { access, sampler } = estate;
  // With --append-first, a restore meets damage only after it has opened the logs, and may then leave it to a repair.
  const order = !access.store.wasHarmed && sampler.chance(0.2) ? 'append first' : 'copy first';
  const restored = await rehearse(estate, access, { ...requestExactly(backup), order });
  const problem = findDifference(restored, backup.cluster, backup);
  if (problem === undefined) return undefined;
  backup.state = 'lost';
  return `for ${toSelector(backup)} of ${backup.cluster.label}, ${problem}`;
}

/**
 * The backups that an accident has destroyed are no longer retained. A restore of one must still not succeed with other
 * entries, unless the accident may have left no trace of it.
 */
export async function writeOffLosses(estate: Estate, { leavesTraces = false } = {}): Promise<void> {
  for (const backup of estate.backups) {
    const { state } = backup;
    if (state === 'lost' || (await findLoss(estate, backup)) === undefined || state === 'expired') continue;
    await checkChoice(
      estate,
      estate.access,
      BEST_HISTORY,
      requestExactly(backup),
      leavesTraces ? backup : undefined,
    );
  }
}

export async function checkReadable(estate: Estate, cluster: Generation): Promise<boolean> {
  const found = await readAll(cluster.site);
  const missing = cluster.listReadable().filter((entry) => !includes(found, entry));
  const problem =
    missing.length > 0 ? `a reader of ${cluster.label} lacks ${nameEntries(missing)}` : undefined;
  return check(estate, READABLE, problem);
}

/** The third rule. The operator has the configuration of production, and passes `--from` only if the command asks. */
async function checkChoices(estate: Estate, isThorough: boolean): Promise<void> {
  const { access, sampler, production, backups, staleKeys } = estate;
  const request = { config: production.site, history: production };
  const past = backups.filter(
    ({ cluster, state }) => state !== 'lost' && [production, ...production.predecessors].includes(cluster),
  );
  for (const backup of sampler.some(past, isThorough ? 3 : 1)) {
    const invariant = backup.state === 'expired' ? EXPIRED : BEST_HISTORY;
    await checkChoice(estate, access, invariant, { ...request, to: toSelector(backup) }, backup);
  }
  // An accident may have deleted every trace of the newest backup.
  const last = backups.findLast(({ cluster }) => cluster === production);
  if (access.store.wasHarmed && last?.state !== 'retained') return;
  const newest = { cluster: production, at: Infinity, owed: production.listBackedUp() };
  const latest = { ...request, to: 'latest' };
  if (isThorough) await checkChoice(estate, access, BEST_HISTORY, latest, newest);
  for (const keys of sampler.some(staleKeys, 1))
    await checkChoice(estate, access.copy(keys), STALE_KEYS, latest, newest);
}

/** Without `wanted`, it checks only that a consent helps. */
async function checkChoice(estate: Estate, access: Access, invariant: string, request: Request, wanted) {
  const restored = await rehearse(estate, access, request);
  const subject = `for ${request.to} of ${(wanted?.cluster ?? request.history).label}`;
  if (restored.exit === 0) {
    const problem = wanted && findDifference(restored, wanted.cluster, wanted);
    check(estate, invariant, problem && `${subject}, ${problem}`);
  } else if (restored.error?.context?.needs?.length > 0) {
    const { error } = await rehearse(estate, access, { ...request, acceptsLoss: true });
    check(estate, CONSENT, error && `${subject}, it fails: ${error.message}`);
    estate.world.note('consent asked');
  }
}
