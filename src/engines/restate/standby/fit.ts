import { causeOf, DrError, isFailure } from '../../../core/errors.ts';
import { mergeSettings } from '../../../core/restate/application/applicationSettings.ts';
import { findOlderNodes } from '../../../core/restate/nodes/compatibility.ts';
import type { ArchivedRecord } from '../../../core/restate/restore/history.ts';
import type { StandbyState } from '../../../core/restate/standby/standby.ts';
import {
  APPLIED_BY_OLDER_NODES,
  type Fit,
  judgeFit,
  type Site,
} from '../../../core/restate/standby/standbyFit.ts';
import { CHAINS, type ClusterNode, NODES } from '../../../core/restate/values.ts';
import { loadSettings } from '../../../repository/restate/settings.ts';
import type { RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { decodeChains, decodeNodes } from '../format/decode.ts';
import { isWrittenBy18 } from '../format/producers.ts';
import { readNewestSet } from '../observe/intendedReplication.ts';
import { raise } from '../restore/registers.ts';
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
  const reason = recorded && Buffer.from(recorded.bytes).toString();
  // Release 0.5 stored a request to upgrade, which is wrong once the nodes have been upgraded.
  return reason?.endsWith('Upgrade them.') ? APPLIED_BY_OLDER_NODES : reason;
}

/**
 * Throws if Restate 1.8 wrote one of these records and the standby runs an earlier release. The records
 * decide, because the backups show an upgrade of production only after its first records are archived.
 */
export function assertCanApply({ nodes }: Site['nodes'], records: Iterable<readonly ArchivedRecord[]>): void {
  const workers = nodes.filter((node) => isInService(node) && node.roles.includes('worker'));
  const older = findOlderNodes({ versions: ['1.8'], features: [], hasCompactSchema: false }, workers);
  if (older === undefined || ![...records].flat().some(({ body }) => isWrittenBy18(body))) return;
  throw new DrError('E_STANDBY', {
    message: older,
    hint: 'The standby has not received these records, and catches up by itself after the upgrade.',
  });
}

function isInService({ storageState, roles }: ClusterNode): boolean {
  return storageState !== 'disabled' || !roles.includes('log-server');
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
  return { nodes: { nodes: nodes.filter(isInService), features }, replication: defaultReplication };
}
