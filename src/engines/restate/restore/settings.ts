import { attempt, causeOf, DrError, isPortError } from '../../../core/errors.ts';
import {
  type ApplicationSettings,
  compareSettings,
  nameWorkers,
} from '../../../core/restate/application/applicationSettings.ts';
import {
  type Candidate,
  DOWNGRADE_OPTION,
  isDowngradeFrom18,
  type Requirements,
} from '../../../core/restate/nodes/compatibility.ts';
import { loadSettings } from '../../../repository/restate/settings.ts';
import type { Runtime } from '../../../system/ports.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';
import { RETRYING } from '../registers/patch.ts';

export async function readSavedSettings(
  { backups }: RestateContext,
  fingerprint: string,
): Promise<ApplicationSettings | undefined> {
  return backups && (await loadSettings(backups.repository, fingerprint))?.settings;
}

/** Empty nodes report no settings, so this can be checked only after they have joined. */
export async function assertReadyForDowngrade(
  { cluster, clock }: RestateContext,
  needed: Requirements,
  members: readonly (Candidate & { readonly id: number })[],
): Promise<void> {
  const older = members.filter((node) => isDowngradeFrom18(needed, node));
  if (older.length === 0) return;
  const reported = await pollUntil(
    clock,
    RETRYING,
    async () => new Map((await cluster.applicationSettings()).map(({ nodeId, values }) => [nodeId, values])),
    (found) => older.every(({ id }) => found.has(id)),
  );
  const lacking = older.filter(({ id }) => reported.get(id)?.[DOWNGRADE_OPTION] !== 'true');
  if (lacking.length === 0) return;
  throw new DrError('E_CONFIG', {
    message:
      `Restate 1.7 needs \`${DOWNGRADE_OPTION}\` for the data of Restate 1.8, and these nodes do not report ` +
      `it: ${lacking.map(({ name }) => name).join(', ')}. They hold no data yet.`,
    hint: `Set \`${DOWNGRADE_OPTION} = true\` in Restate’s configuration, restart the nodes, and resume the run.`,
  });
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
