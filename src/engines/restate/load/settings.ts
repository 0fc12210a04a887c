import { attempt, causeOf, isPortError } from '../../../core/errors.ts';
import {
  compareSettings,
  listRequired,
  nameWorkers,
} from '../../../core/restate/application/applicationSettings.ts';
import { loadSettings } from '../../../repository/restate/settings.ts';
import type { Runtime } from '../../../system/ports.ts';
import type { RestateContext } from '../context.ts';

/** Lists the saved settings that new nodes need. Empty nodes report none, so a plan can only assume them. */
export async function readRequiredSettings(
  { backups }: RestateContext,
  fingerprint: string,
): Promise<string[]> {
  const saved = backups && (await loadSettings(backups.repository, fingerprint));
  return listRequired(saved?.settings ?? {});
}

/**
 * Compares the nodes that have joined with the saved settings of the cluster that they replace. The restore
 * continues in any case, because Restate retries the calls that fail, and a restart corrects a setting.
 */
export async function warnOfSettings(
  { cluster, backups, reporter }: RestateContext & Runtime,
  fingerprint: string,
  members: readonly { readonly id: number; readonly name: string; readonly roles: readonly string[] }[],
): Promise<void> {
  if (backups === undefined) return;
  const found = await attempt(() =>
    Promise.all([loadSettings(backups.repository, fingerprint), cluster.applicationSettings()]),
  );
  if (isPortError(found))
    return reporter.warn(`The settings of the nodes were not compared: ${causeOf(found)}`);
  const [saved, reported] = found;
  if (saved === undefined) return;
  const { missing, differing } = compareSettings(saved.settings, nameWorkers(reported, members));
  for (const warning of [...missing, ...differing]) reporter.warn(warning);
}
