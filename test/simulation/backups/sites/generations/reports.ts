import { includes } from '../../record.ts';
import { check, type Estate, type Generation, listRetained } from './estate.ts';
import { findFailedRestore } from './everyRestore.ts';
import { type Access, assess, run } from './product.ts';
import { findDifference, rehearse, requestExactly, toSelector } from './restores.ts';

/** The first rule: every moment or point that a report calls restorable restores, with the stated loss. */

const RESTORABLE = 'what a report calls restorable restores';
const STATED_LOSS = 'a total loss costs no more than assess states';
const NO_FALSE_DAMAGE = 'a report finds no damage in an unharmed bucket';
const NO_FALSE_REJECTION = 'a report does not reject a point that restores';

type Report = (estate: Estate, cluster: Generation, access: Access) => Promise<void>;

/** Runs `assess`, and all or one of the other reports. Each gets a copy of the bucket, because it may record damage. */
export async function checkReports(estate: Estate, cluster: Generation, isThorough: boolean): Promise<void> {
  const others = [checkVerify, checkPointVerify];
  for (const report of [checkAssess, ...estate.sampler.some(others, isThorough ? others.length : 1)]) {
    const access = estate.access.copy();
    cluster.site.bucket = access as never;
    await report(estate, cluster, access);
    cluster.site.bucket = estate.access as never;
  }
}

const checkAssess: Report = async (estate, cluster, access) => {
  const { ifAllLost, archive, restorePoint, findings } = await assess(cluster.site);
  const loss = access.store.wasHarmed ? undefined : findings.find(({ code }) => code === 'SEGMENT_LOST');
  check(estate, NO_FALSE_DAMAGE, loss && `assess of ${cluster.label} says: ${loss.message}`);
  // A listing cannot show that an object has rotted.
  if (access.store.hasUnseenRot) return;
  if (ifAllLost !== undefined && ifAllLost.restorableAt !== null) {
    // If assess reports that the later moments are damaged, its loss is that of the time which it names.
    const isEarlier = findings.some(({ code }) => code === 'ARCHIVE_DAMAGED');
    const to = isEarlier ? toSelector({ at: ifAllLost.restorableAt }) : 'latest';
    const restored = await rehearse(estate, access, { config: cluster.site, to, history: cluster });
    const lost = cluster.listReadable().filter((entry) => !includes(restored.found ?? [], entry)).length;
    const problem =
      findDifference(restored, cluster, { at: Infinity, owed: [] }) ??
      (lost > ifAllLost.lostEntries ? `the restore loses ${lost}` : undefined);
    const claim = `assess of ${cluster.label} states a loss of ${ifAllLost.lostEntries} entries`;
    check(estate, STATED_LOSS, problem && `${claim}, but ${problem}`);
  }
  const point = estate.backups.find(({ name }) => name !== undefined && name === restorePoint?.name);
  const claims = [...listEnds(cluster, archive), ...(point && !restorePoint.problems?.length ? [point] : [])];
  await checkClaims(estate, access, 'assess', claims);
};

const checkVerify: Report = async (estate, cluster, access) => {
  const data = estate.sampler.chance(0.6);
  const { exit, result, error } = await run(cluster.site, 'backups verify', { data });
  const verb = `backups verify${data ? ' --data' : ''}`;
  const hasBackups = estate.backups.some((backup) => backup.cluster === cluster);
  if (hasBackups && !access.store.wasHarmed && exit !== 0) {
    const parts = [result, ...(result?.sources ?? [])].flatMap((one) => [...(one?.logs ?? []), one?.archive]);
    const [first = error] = parts.flatMap((part) => part?.problems ?? []);
    const message = `${verb} of ${cluster.label} finds fault with an unharmed bucket`;
    check(
      estate,
      NO_FALSE_DAMAGE,
      `${message}: ${first?.message ?? first?.problem ?? 'it sees no snapshot'}`,
    );
  }
  if (result === undefined || (!data && access.store.hasUnseenRot)) return;
  const ofSources = (result.sources ?? []).flatMap(({ clusterId, archive }) => {
    const source = estate.former.find(({ site }) => site.clusterId === clusterId);
    return source === undefined ? [] : listEnds(source, archive);
  });
  await checkClaims(estate, access, verb, [...listEnds(cluster, result.archive), ...ofSources]);
};

const checkPointVerify: Report = async (estate, cluster, access) => {
  const points = estate.backups.filter(({ name }) => name !== undefined);
  const [point] = estate.sampler.some(points, 1);
  if (point === undefined) return;
  const { exit, result } = await run(cluster.site, 'restore-point verify', {}, { args: [point.name] });
  if (exit === 0) return await checkClaims(estate, access, 'restore-point verify', [point]);
  if (result === undefined) return;
  const restored = await rehearse(estate, access, requestExactly(point));
  if (findDifference(restored, point.cluster, point) === undefined)
    check(
      estate,
      NO_FALSE_REJECTION,
      `restore-point verify rejects ${point.name}: ${result.points[0]?.problems}`,
    );
};

/** The clients know the entries of a time only if it is a moment, and both ends of a range are moments. */
function listEnds(cluster: Generation, archive: { readonly restorable } | undefined) {
  return (archive?.restorable ?? []).flatMap(({ from, until }) =>
    [from, until].map((at) => ({ cluster, at })),
  );
}

async function checkClaims(estate: Estate, access: Access, verb: string, claims): Promise<void> {
  // While every backup is retained, the second rule already restores most of these times.
  const samples = listRetained(estate).length < estate.backups.length ? 2 : 1;
  for (const claim of estate.sampler.some(claims, samples)) {
    const restored = await rehearse(estate, access, requestExactly(claim));
    const problem =
      findDifference(restored, claim.cluster, claim) ??
      (estate.triesEveryRestore ? await findFailedRestore(estate, access, claim) : undefined);
    const subject = `${toSelector(claim)} of ${claim.cluster.label}`;
    check(estate, RESTORABLE, problem && `${verb} offers ${subject}, but ${problem}`);
  }
}
