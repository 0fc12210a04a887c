import { mergeSettings } from '../../../core/restate/application/applicationSettings.ts';
import { saveSettings } from '../../../repository/restate/settings.ts';
import type { BackedUpRestate } from '../context.ts';

/** Returns false if no node reports its settings, as during a restart. */
export async function backUpSettings(
  { cluster, repository, clock }: Pick<BackedUpRestate, 'cluster' | 'repository' | 'clock'>,
  fingerprint: bigint,
): Promise<boolean> {
  const nodes = await cluster.applicationSettings();
  if (nodes.length === 0) return false;
  await saveSettings(repository, fingerprint, { settings: mergeSettings(nodes), now: clock.now() });
  return true;
}
