import type { App } from '../commands/shared/app.ts';
import type { AnyConfig } from '../config/config.ts';
import { causeOf, isFailure } from '../core/errors.ts';
import type { Assessment } from '../core/findings/assessment.ts';
import { readState } from '../engines/restate/standby/state.ts';

/**
 * Returns the configuration file of a lost cluster's standby, if that standby answers and follows this
 * cluster.
 */
export async function findStandbyConfig(
  app: App,
  config: AnyConfig,
  { verdict, findings }: Assessment,
): Promise<string | undefined> {
  const isLost = verdict === 'unreachable' || findings.some(({ code }) => code === 'CLUSTER_LOST');
  if (!isLost || config.driver !== 'restate' || config.standby === undefined) return undefined;
  try {
    const state = await readState((await app.connectRestateTo(config.standby)).cluster);
    if (
      state?.source.fingerprint === String(config.cluster.fingerprint) &&
      !['seeding', 'promoted'].includes(state.phase)
    )
      return config.standby;
    app.reporter.warn(`The nodes in ${config.standby} are not, or no longer, a standby of this cluster.`);
  } catch (error) {
    if (!isFailure(error)) throw error;
    app.reporter.warn(`The standby in ${config.standby} cannot be examined: ${causeOf(error)}`);
  }
  return undefined;
}
