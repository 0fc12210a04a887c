import { causeOf, isFailure } from '../../../core/errors.ts';
import { mergeSettings } from '../../../core/restate/application/applicationSettings.ts';
import type { StandbyState } from '../../../core/restate/standby/standby.ts';
import { type Fit, judgeFit, type Site } from '../../../core/restate/standby/standbyFit.ts';
import { CHAINS, NODES } from '../../../core/restate/values.ts';
import { loadSettings } from '../../../repository/restate/settings.ts';
import type { RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { decodeChains, decodeNodes } from '../format/decode.ts';
import { raise } from '../load/registers.ts';
import { readNewestSet } from './intendedReplication.ts';
import { readRegister } from './state.ts';

/** Compares a standby's version, features, settings and replication with those of production. */

type Production = Parameters<typeof judgeFit>[0];

/**
 * Holds the reason why the standby's state is in doubt. Upgrading its nodes afterwards does not undo the way in
 * which they applied production's records, so the reason must outlast the difference in versions.
 */
const OUTGROWN = 'vlog_dr_standby_outgrown';

/** Uses production's newest backups, so production need not be reachable. */
export async function observeFit(
  { cluster, backups }: Pick<RestateContext, 'cluster' | 'backups'>,
  { source }: StandbyState,
): Promise<Fit> {
  const readSaved = async (): Promise<Production | string> => {
    if (backups === undefined) return 'The repository was not read.';
    try {
      const [set, saved] = await Promise.all([
        readNewestSet(backups, BigInt(source.fingerprint)),
        loadSettings(backups.repository, source.fingerprint),
      ]);
      if (set?.nodes === undefined) return 'The repository has no backup of its registers.';
      return { nodes: set.nodes, replication: set.chains?.defaultReplication, settings: saved?.settings };
    } catch (error) {
      if (!isFailure(error)) throw error;
      return causeOf(error);
    }
  };
  return await compare(cluster, await readSaved());
}

/** Asks production itself, whose newest backups may be a few seconds old. */
export async function observeLiveFit(standby: RestateCluster, production: RestateCluster): Promise<Fit> {
  const [site, reported] = await Promise.all([readSite(production), production.applicationSettings()]);
  return await compare(standby, {
    ...site,
    settings: reported.length > 0 ? mergeSettings(reported) : undefined,
  });
}

export function recordOutgrown(context: RestateContext, reason: string): Promise<void> {
  return raise(context, OUTGROWN, { version: 1, bytes: Buffer.from(reason) });
}

export async function readOutgrown({ registers }: RestateCluster): Promise<string | undefined> {
  const recorded = await registers.get(OUTGROWN);
  return recorded && Buffer.from(recorded.bytes).toString();
}

async function compare(standby: RestateCluster, production: Production | string): Promise<Fit> {
  const [site, settings, recorded] = await Promise.all([
    readSite(standby),
    standby.applicationSettings(),
    readOutgrown(standby),
  ]);
  const fit =
    typeof production === 'string'
      ? { problems: [], differences: [`Production’s version and settings are unknown. ${production}`] }
      : judgeFit(production, { ...site, settings });
  return { ...fit, ...(recorded !== undefined && { outgrown: recorded }) };
}

async function readSite(cluster: RestateCluster): Promise<Site> {
  const [{ nodes, features }, { defaultReplication }] = await Promise.all([
    readRegister(cluster, NODES, decodeNodes),
    readRegister(cluster, CHAINS, decodeChains),
  ]);
  const inService = nodes.filter(
    ({ storageState, roles }) => storageState !== 'disabled' || !roles.includes('log-server'),
  );
  return { nodes: { nodes: inService, features }, replication: defaultReplication };
}
