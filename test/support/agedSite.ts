import { ulid } from 'ulidx';
import { createNativePoint } from '../../src/engines/native/backup/createPoint.ts';
import { applyPrune, planPruneBackups } from '../../src/engines/native/backup/prune.ts';
import { GRACE_MS } from '../../src/engines/native/backup/pruneData.ts';
import { preparePointBackup } from '../../src/engines/native/backup/repairData.ts';
import { CATALOGUE_LIMITS, refreshCatalogue } from '../../src/repository/native/catalogue/refresh.ts';
import { withCatalogue } from '../../src/repository/native/catalogue/store.ts';
import { applyPeriodPrune } from '../../src/repository/native/moments/prune.ts';
import { planAllMomentsPrune } from '../../src/repository/native/moments/retention.ts';
import { toArray } from '../../src/system/concurrency.ts';
import { agedText, ageNativeArchive, runUpkeep } from './agedArchive.ts';
import { connectTo, MeteredRepository, PagedStore } from './meteredBucket.ts';
import { RestoredSite } from './restoredSite.ts';
import { VirtualClock } from './virtualClock.ts';

/** These limits give an archive of a few hours the structure that it would have after some days. */
export const SMALL_PAGES = { ...CATALOGUE_LIMITS, pageKeys: 16, idLength: 6, mostNewPages: Infinity };

/** A cluster with one log, and an archive as 0.6.0 leaves it: nothing is catalogued or merged. */
export async function startAgedSite(periods: number, { limits = SMALL_PAGES, wrap = (port) => port } = {}) {
  const clock = new VirtualClock();
  const bucket = new MeteredRepository(connectTo(new PagedStore()), clock);
  const repository = wrap(bucket);
  const site = await RestoredSite.start(3, { clock, repository });
  const { random } = site.world;
  random.ulid = () => ulid(clock.now(), () => random.below(32) / 32);
  const { archive } = site.open();
  await ageNativeArchive({ archive, clusterName: site.name, logs: [site.log()], clock, periods });
  const openView = () => archive.withRepository(withCatalogue(repository, clock));
  const planPrune = async (keepMs = Infinity) => {
    const view = openView();
    const moments = await toArray(planAllMomentsPrune(view, { now: clock.now(), keepMs }));
    const retention = { keep: 1, moments, storedBefore: clock.now() - GRACE_MS };
    return { moments, plan: await planPruneBackups(site.open().cluster, retention, view) };
  };
  return {
    site,
    clock,
    bucket,
    repository,
    archive,
    openView,
    planPrune,
    text: Array.from({ length: periods }, (_, position) => agedText(position)).join(''),
    catalogue: () => refreshCatalogue(archive, { now: clock.now(), limits }),
    upkeep: (view = repository) => runUpkeep(archive.withRepository(view), clock, { limits }),
    listKeys: async (part: string) =>
      (await toArray(repository.list(''))).filter((key) => key.includes(part)),
    async createPoint(name?: string, occasion = 'requested') {
      const deps = site.open();
      return (
        await createNativePoint({ ...deps, ...(await preparePointBackup(deps.cluster, occasion)) }, name)
      ).point;
    },
    async prune(keepMs?: number) {
      const { moments, plan } = await planPrune(keepMs);
      for (const period of moments) await applyPeriodPrune(repository, period);
      return await applyPrune(site.open().cluster, plan, openView());
    },
  };
}
