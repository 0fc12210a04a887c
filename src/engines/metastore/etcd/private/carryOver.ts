import { listOf, plural } from '../../../../core/text.ts';
import { bytesText } from '../../../../system/progress.ts';
import { nameKeys } from '../../privateRestore.ts';
import type { DatabaseSummary } from './database.ts';
import { compareVersions, type MemberVersion, minorVersion } from './programs.ts';

export const DEFAULT_QUOTA_BYTES: number = 2 * 1024 ** 3;

/** The state of a survivor, apart from its v3 keys. */
export interface SurvivorState extends DatabaseSummary {
  readonly alarms: readonly string[];
  /** The top-level keys and directories of the v2 API. */
  readonly v2Keys: readonly string[];
  /** Only the database file was read, because etcd cannot start from a learner's directory. */
  readonly isLearner?: boolean;
}

export interface RestoreSite {
  /** The user in the configuration. */
  readonly user: string | undefined;
  /** The release of the private etcd. */
  readonly localVersion: string;
  readonly versions: readonly MemberVersion[];
  readonly hosts: readonly { readonly name: string; readonly quotaBytes?: number }[];
}

/** Says what a new cluster would lack, or why its members might not accept it. */
export function describeLosses(survivor: SurvivorState | undefined, site: RestoreSite): string[] {
  if (survivor === undefined) return listOf(describeLogin(site, "etcd's users and roles are lost"));
  const { requiresLogin, v2Keys, alarms, isLearner } = survivor;
  return listOf(
    !requiresLogin && describeLogin(site, 'The surviving data has authentication disabled'),
    v2Keys.length > 0 &&
      `The keys of etcd's v2 API (under ${nameKeys(v2Keys)}) are not restored, because a snapshot cannot hold them. ` +
        "They remain in the survivor's old data directory, and their applications must write them again.",
    isLearner === true &&
      'The survivor was a learner, so only its database file is restored. That file lacks any keys of the v2 API, ' +
        'and may lack the last writes that the member received.',
    alarms.includes('CORRUPT') &&
      'The old cluster had a CORRUPT alarm, which the recovery clears. Its members disagreed about their data, ' +
        'so the keys of other applications may be wrong.',
    alarms.includes('NOSPACE') &&
      'The old cluster was full. The recovery discards the history of its keys and clears the NOSPACE alarm, ' +
        'which returns if the current values alone exceed the quota.',
    describeQuota(survivor, site),
    describeUpgrade(survivor, site),
  );
}

/** Says how every recovery affects the other clients of a shared etcd. */
export function describeClients({ leases }: SurvivorState): string {
  return listOf(
    'etcd cancels the watches of other applications, so restart any that does not then read its keys again.',
    leases > 0 &&
      `The recovery keeps ${plural(leases, 'lease')}; a lease expires unless its owner renews it.`,
  ).join(' ');
}

function describeLogin({ user }: RestoreSite, cause: string): string | undefined {
  if (user === undefined) return undefined;
  return (
    `${cause}. The new cluster requires a login, and gives ${user} the configured password and the role root. ` +
    `Clients that use another account are refused until you log in as ${user} and create it again.`
  );
}

function describeQuota({ sizeBytes }: SurvivorState, { hosts }: RestoreSite): string | undefined {
  const small = hosts.filter(({ quotaBytes = DEFAULT_QUOTA_BYTES }) => quotaBytes <= sizeBytes);
  if (small.length === 0) return undefined;
  const quotas = small.map(({ name, quotaBytes }) =>
    quotaBytes === undefined ? `${name} (unknown, 2 GiB by default)` : `${name} (${bytesText(quotaBytes)})`,
  );
  return (
    `The database has ${bytesText(sizeBytes)}, which may exceed the quota of ${quotas.join(', ')}. ` +
    'Make sure that `quota-backend-bytes` is higher on each host, or the new cluster refuses writes.'
  );
}

function describeUpgrade({ version }: SurvivorState, site: RestoreSite): string | undefined {
  if (version === undefined || site.versions.length > 0) return undefined;
  if (compareVersions(site.localVersion, version) <= 0) return undefined;
  const local = minorVersion(site.localVersion);
  return (
    `The data is from etcd ${minorVersion(version)}, and this machine's etcd upgrades it to ${local}. ` +
    `If the members run an older release than ${local}, add their release to PATH and plan again.`
  );
}
