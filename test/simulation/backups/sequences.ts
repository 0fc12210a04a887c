import { serverId } from '../../../src/core/ids.ts';
import { admit, repairIfCritical } from './commands.ts';
import { type Incident, loseAllAndRestoreInPlace, pickNodeset, replaceDisks, scrub } from './incidents.ts';
import { changeRepository, interruptRepair, listSafe } from './maintenance.ts';
import { requireEntries, restoreCluster } from './oracle.ts';
import { readAll } from './record.ts';
import { appendToAll, compact, takeBackup, takePoint } from './routine.ts';

/** If the damaged object is partly trimmed, the last backup can upload only the rest of it. */
const damageAfterTrim: Incident = async (history) => {
  const { world, site, points } = history;
  await appendToAll(history);
  await takeBackup(history);
  await compact(history, world.process('compact'));
  await takePoint(history);
  for (const kind of world.rng.some(['deleted', 'rotten'] as const, 2)) site.bucket.damageOne(kind);
  await scrub(history);
  await takeBackup(history);
  for (const claim of points) await restoreCluster(world, site.bucket.copy(), claim);
};

/** The restored segments may still be read from the repository that is deleted. */
const changeRepositoryAfterRestore: Incident = async (history) => {
  await takeBackup(history);
  await loseAllAndRestoreInPlace(history);
  await changeRepository(history);
};

/** Readers do not ask the servers that have the only copies, until another repair records them. */
const loseNodesetDuringItsReplacement: Incident = async (history) => {
  const { world, site } = history;
  const ids = await pickNodeset(history);
  for (const id of ids) {
    site.addServer(serverId(`${id}n`));
    await admit(site.open(), serverId(`${id}n`));
  }
  for (const logId of world.logIds) await site.client(logId).reconfigure({ exclude: ids });
  await interruptRepair(history, ids);
  await replaceDisks(site, ids);
  const owed = await listSafe(history);
  await repairIfCritical(site.open());
  requireEntries(world, 'safe positions can be read', { owed, found: await readAll(site) });
};

const SEQUENCES: Readonly<Record<number, Incident>> = {
  19: damageAfterTrim,
  22: changeRepositoryAfterRestore,
  23: loseNodesetDuringItsReplacement,
};

/** Independent draws reach these sequences only once in many hundred seeds, so some seeds consist of one. */
export function findSequence(seed: number): Incident | undefined {
  return SEQUENCES[seed % 60];
}
